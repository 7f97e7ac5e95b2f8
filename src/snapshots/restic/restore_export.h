#pragma once

#include "snapshots/restic/restore_job.h"

namespace kith {

/// Writes a snapshot, or the path of its record, to an empty folder of this host, which becomes
/// private. The answer has `losses` if files are missing or lack an attribute. After a failure the
/// folder is empty again.
class RestoreExport : public RestoreWork {
 public:
  RestoreExport(OpenSnapshot snapshot, std::string folder);

 private:
  void add_part(size_t part, ResticJob& job);
  void clean_up(const Status& fetched);
  [[nodiscard]] std::string target_of(size_t part) const;

  std::string folder_;
  std::set<std::string> written_;  ///< what it may create, in the container
};

}  // namespace kith
