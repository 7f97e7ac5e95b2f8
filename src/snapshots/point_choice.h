#pragma once

// Which restore points a command means: src/copier/points/README.md. Pure functions.

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "failover/storage.h"
#include "state/points.h"

namespace kith {

/// What a user can name: a stack, a protected host, or one project of that.
struct PointSubject {
  std::string project;      ///< as in RestoreRecord
  std::string member = {};  ///< likewise
  bool of_host = false;
  /// The items that it has now, with their primary and the hosts whose points that can read.
  struct Data {
    std::vector<StorageItem> items;
    NodeId primary;
    std::set<NodeId> holders;
  };
  std::vector<Data> data = {};
};

/// The stack or host's project of that name, which was removed or is no longer protected, and still
/// has points. They go to the primary of its host's other projects, or else stay where they are.
[[nodiscard]] std::optional<PointSubject> former_subject(const std::string& name,
                                                         const std::vector<PointSubject>& present,
                                                         const std::vector<PointSeries>& all);

/// The series that the subject's primaries can read, and that have any of its data.
[[nodiscard]] std::vector<PointSeries> series_of(const PointSubject& subject,
                                                 const std::vector<PointSeries>& all);

struct PointRange {
  int64_t oldest = 0;  ///< from which on it can be restored
  int64_t newest = 0;
  size_t count = 0;  ///< of the item that has most
};
/// `series`: from `series_of`.
[[nodiscard]] PointRange range_of(const PointSubject& subject,
                                  const std::vector<PointSeries>& series);

struct PointChoice {
  struct Part {
    NodeId primary;
    std::vector<PointRef> points;
  };
  int64_t at = 0;  ///< of the newest
  std::vector<Part> parts =
      {};  ///< the first point of the first has the definitions; none: no choice
  std::vector<StorageItem> items = {};
};
/// The newest point of each item that is not after `time`. `for_path`: some of the data may have
/// none, and a project of a host also gets what it only reads.
[[nodiscard]] PointChoice choose_points(const PointSubject& subject,
                                        const std::vector<PointSeries>& series, int64_t time,
                                        bool for_path);

}  // namespace kith
