#include "overlay/bpf/shortcut_ends.h"

#include <algorithm>
#include <compare>
#include <map>
#include <tuple>

namespace kith {
namespace {

/// As it is known beyond the tunnel: there both directions have the same ends.
using Ends = std::tuple<uint32_t, uint32_t, uint16_t, uint16_t>;

Ends beyond(const ShortcutEntry& entry) {
  const auto& [key, value] = entry;
  if (key.way == SHORTCUT_IN) return {key.own, key.peer, key.own_port, key.peer_port};
  return {key.own, value.peer, value.own_port, key.peer_port};
}

struct Connection {
  const ShortcutEntry* ways[2] = {};

  [[nodiscard]] bool every(uint32_t flag) const {
    return std::ranges::all_of(
        ways, [&](const auto* way) { return way != nullptr && (way->value.flags & flag) != 0; });
  }
  [[nodiscard]] bool any(uint32_t flag) const {
    return std::ranges::any_of(
        ways, [&](const auto* way) { return way != nullptr && (way->value.flags & flag) != 0; });
  }
  [[nodiscard]] std::chrono::nanoseconds seen() const {
    uint64_t last = 0;
    for (const auto* way : ways)
      if (way != nullptr) last = std::max<uint64_t>(last, way->value.seen);
    return std::chrono::nanoseconds(last);
  }
};

}  // namespace

std::vector<shortcut_key> ended_shortcuts(const std::vector<ShortcutEntry>& all,
                                          const std::set<uint32_t>& devices,
                                          std::chrono::nanoseconds now,
                                          std::chrono::nanoseconds idle) {
  std::map<Ends, Connection> connections;
  for (const ShortcutEntry& entry : all)
    connections[beyond(entry)].ways[entry.key.way == SHORTCUT_IN] = &entry;
  std::vector<shortcut_key> out;
  for (const auto& [ends, connection] : connections) {
    const bool over = connection.every(SHORTCUT_FIN) || connection.any(SHORTCUT_RST) ||
                      !connection.any(SHORTCUT_ANSWERED);
    const bool here = std::ranges::all_of(connection.ways, [&](const auto* way) {
      return way == nullptr || devices.contains(way->value.container);
    });
    if (here && now - connection.seen() < (over ? kEndedShortcut : idle)) continue;
    for (const auto* way : connection.ways)
      if (way != nullptr) out.push_back(way->key);
  }
  return out;
}

}  // namespace kith
