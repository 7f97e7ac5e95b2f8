#pragma once

#include <chrono>
#include <cstdint>
#include <set>
#include <vector>

#include "overlay/bpf/shortcut_map.h"

namespace kith {

/// One line of the map `connections`.
struct ShortcutEntry {
  shortcut_key key{};
  shortcut_value value{};
};

/// From the last packet of a connection that both ends closed, or that one reset, or that nobody
/// ever answered, to when it is forgotten: as conntrack has it.
constexpr std::chrono::nanoseconds kEndedShortcut = std::chrono::minutes(2);

/// Keys of the connections that are over: those too whose container has gone, being none of
/// `devices`, and those without a packet for `idle`. Both directions of each, or neither. `now` is
/// of the monotonic clock.
[[nodiscard]] std::vector<shortcut_key> ended_shortcuts(const std::vector<ShortcutEntry>& all,
                                                        const std::set<uint32_t>& devices,
                                                        std::chrono::nanoseconds now,
                                                        std::chrono::nanoseconds idle);

}  // namespace kith
