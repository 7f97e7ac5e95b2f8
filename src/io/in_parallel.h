#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <thread>
#include <vector>

namespace kith {

/// Calls `work` with each number below `count`, in about that order, on this thread and others.
/// The default suits work that mostly waits.
inline void in_parallel(size_t count, const std::function<void(size_t)>& work,
                        size_t most_threads = 16) {
  std::atomic<size_t> next = 0;
  const auto take = [&] {
    for (size_t i = next++; i < count; i = next++) work(i);
  };
  std::vector<std::jthread> helpers;
  while (helpers.size() + 1 < std::min(count, most_threads)) helpers.emplace_back(take);
  take();
}

}  // namespace kith
