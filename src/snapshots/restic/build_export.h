#pragma once

#include <deque>

#include "engine/docker/image_archive.h"
#include "probes/image_lookups.h"
#include "snapshots/restic/restic.h"

namespace kith {

/// Saves a local build, from whichever host has it, as a file in a volume of this host. The file
/// stays, so that restic skips it in later snapshots.
class BuildExport {
 public:
  /// kNotFound: no reachable host can export the image. It may destroy the export.
  using Done = std::function<void(const Status&)>;

  /// `job` has a name, and mounts the volume above `file`.
  BuildExport(Loop& loop, Cluster& cluster, Repository repository, ResticJob job, ImagePin pin,
              const std::string& file, Done done);

 private:
  void receive();
  void search();
  void save(const NodeView& host, const std::string& id);
  void written(const Result<std::string>& outcome);
  void end(const Status& status);

  Loop& loop_;
  Cluster& cluster_;
  Repository repository_;
  ResticJob job_;
  ImagePin pin_;
  std::string file_;  ///< as a word of the shell
  Done done_;
  ImageLookups lookups_;
  std::deque<std::pair<NodeEntry, std::string>> places_;  ///< still to look at
  bool wanted_ = false;
  int64_t sent_ = 0;
  ImageArchive contents_;
  std::string fault_;  ///< of the first host that has the image
  HttpCall call_;
  ResticRun run_;
};

}  // namespace kith
