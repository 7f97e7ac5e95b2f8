#pragma once

// Restore points, the earlier instants that a standby keeps: src/copier/points/README.md.

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "state/data_jobs.h"

namespace kith {

/// Times are in milliseconds since 1970, by the clock of the host that has the point.
struct Point {
  int64_t at = 0;      ///< its last change had arrived by then. It names the point on that host.
  int64_t sealed = 0;  ///< when its copy was promoted; 0: rounds have followed it
  int64_t stays = 0;   ///< it does not expire before this
  uint32_t items = 0;  ///< how many have this point. It is of no use unless all still do.
  int64_t note = 0;    ///< PointNote::id
  int64_t first = 0;   ///< where its pages begin in the item's file of old pages
  int64_t bytes = 0;
};

/// Whether the others of an item's points, which are in order, can do without that one.
[[nodiscard]] bool can_drop(const std::vector<Point>& points, size_t index);
/// One stays for each minute of the last hour, and for each hour of the last day. Gives the index
/// of the first that is to go, or the size.
[[nodiscard]] size_t first_expired(const std::vector<Point>& points, int64_t now);

/// A project's definitions from some time on.
struct PointNote {
  int64_t id = 0;
  int64_t since = 0;
  std::string project = {};
  std::set<std::string> images = {};  ///< ImagePin::key
  std::string encrypted = {};         ///< Definitions::json, as in a backup
};

struct PointRef {
  NodeId host;
  int64_t at = 0;
  bool operator==(const PointRef&) const = default;
};

/// One host's points of items that are copied at one instant.
struct PointSeries {
  NodeId host = {};
  std::string project = {};
  std::vector<StorageItem> items = {};
  std::vector<int64_t> times = {};  ///< in order
};

/// What an agent asks of its copier.
struct PointOrder {
  enum class Step : uint8_t {
    kNote,  ///< `note` is the latest of the `items`
    kList,
    /// Gives the note and the trees of this host's one point. With `trees`: only of those, and the
    /// size of their `below`.
    kDescribe,
    kFill,    ///< the stages of `trees`. Another call adds what a review has removed.
    kExport,  ///< `trees`, each to its relative `path` in the empty `folder`
    kTake,    ///< one now, of the first of `items` and all that are copied with it. It stays for a
              ///< day.
  };
  Step step = Step::kList;
  std::vector<PointRef> points = {};
  std::vector<DataTree> trees = {};
  std::string folder = {};
  std::vector<StorageItem> items = {};
  PointNote note = {};
};

struct PointAnswer {
  std::vector<PointSeries> series = {};
  PointNote note = {};
  std::vector<DataTree> trees = {};
  std::string journal = {};            ///< of an SQLite database at `below`
  std::vector<std::string> lost = {};  ///< as in StageOrder
};

}  // namespace kith
