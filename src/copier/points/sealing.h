#pragma once

// A point is the standby copy without the changes since. Containers save nothing before they write,
// so a promotion gives the points files of their own: README.md.

#include <functional>

#include "copier/points/point_store.h"
#include "copier/tree/manifest.h"

namespace kith::copier {

/// How many more bytes the store may use. Negative: it must stop.
using SpareBytes = std::function<int64_t()>;

struct Sealing {
  PointStore& store;
  const Root& root;
  Point point;
  const PointNote* note;  ///< as for PointStore::add
  SpareBytes spare;
  int64_t copied = 0;

  /// Those that a container is likeliest to change. It takes the store's mutex, like the others.
  [[nodiscard]] Status copy_recent(Manifest& manifest);
  /// Adds the point, with all names of the tree.
  [[nodiscard]] Status list(Manifest& manifest);
  /// As far as there is room. Containers may run meanwhile: a reader checks each file.
  [[nodiscard]] Status copy_rest();
};

/// Between two rounds. Does a little of the work, and says whether there is more.
[[nodiscard]] Result<bool> refresh_mirrors(PointStore& store, int root, const SpareBytes& spare);
[[nodiscard]] int64_t mirrored_bytes(const PointStore& store);

}  // namespace kith::copier
