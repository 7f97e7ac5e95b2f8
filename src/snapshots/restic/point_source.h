#pragma once

// The steps of a restore that read restore points, where the others run restic.

#include <functional>
#include <list>
#include <string>

#include "snapshots/restic/restore_job.h"

namespace kith {

/// Asks the hosts that have them about points. Destroying it cancels it.
class PointQuestions {
 public:
  using Done = std::function<void(const Result<std::vector<PointAnswer>>&)>;

  /// `trees`: as for PointOrder::Step::kDescribe. The answers are in the order of the points.
  PointQuestions(Loop& loop, Cluster& cluster, const std::vector<PointRef>& points,
                 const std::vector<DataTree>& trees, Done done);

 private:
  void answered(size_t index, Result<PointAnswer> answer);

  Done done_;
  std::vector<PointAnswer> answers_;
  size_t open_;
  std::list<HttpCall> calls_;
  CallbackGuard guard_;
};

/// Those of all parts, in order.
[[nodiscard]] std::vector<PointRef> points_of(const RestoreRecord& record);
/// What restic would print of a snapshot: the definitions, and each part's contents. `answers`: for
/// `points_of` the record.
[[nodiscard]] Result<std::string> source_text_of(const Cluster& cluster,
                                                 const RestoreRecord& record,
                                                 const std::vector<PointAnswer>& answers);
/// Names the files of PointAnswer::lost.
[[nodiscard]] std::string lost_files_text(const std::vector<std::string>& locations);

/// As PathSearch.
class PointPathSearch : public RestoreWork {
 public:
  explicit PointPathSearch(OpenSnapshot snapshot);

 private:
  std::optional<PointQuestions> questions_;
};

/// As RestoreExport.
class PointExport : public RestoreWork {
 public:
  PointExport(OpenSnapshot snapshot, std::string folder);
};

}  // namespace kith
