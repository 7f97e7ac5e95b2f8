#pragma once

#include <cstddef>
#include <span>

#include "io/handover.h"

namespace kith {

/// Descriptors that wait in a socket. Another process keeps them all open by having that socket,
/// and takes no part when they change.
class Parcel {
 public:
  Parcel();

  /// One that is in both the old and the new content stays open throughout. False: some are
  /// missing.
  [[nodiscard]] bool replace(std::span<const int> descriptors);
  [[nodiscard]] int descriptor() const { return inside_.fd(); }

 private:
  BoundSocket inside_;
  BoundSocket opening_;
  size_t packets_ = 0;
};

}  // namespace kith
