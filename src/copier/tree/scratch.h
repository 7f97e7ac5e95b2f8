#pragma once

#include <cstddef>
#include <memory>
#include <span>

namespace kith::copier {

/// A buffer for one call. It is not initialised, so only the pages in use take memory. A host has a
/// thread for each project, and a buffer that each of those kept would cost megabytes.
template <class T>
class Scratch {
 public:
  explicit Scratch(size_t size) : data_(std::make_unique_for_overwrite<T[]>(size)), size_(size) {}

  [[nodiscard]] std::span<T> span() const { return {data_.get(), size_}; }

 private:
  std::unique_ptr<T[]> data_;  // NOLINT(*-avoid-c-arrays)
  size_t size_;
};

}  // namespace kith::copier
