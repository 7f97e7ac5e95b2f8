#pragma once

// `kith alerts mute`: src/alerts/README.md.

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "report/fault.h"
#include "state/action_record.h"

namespace kith::alerts {

/// Followed by the kind, a slash and the name.
constexpr std::string_view kMuteAction = "alerts/mute/";
constexpr Duration kLongestMute = std::chrono::days(30);
constexpr size_t kMaxMutes = 64;  ///< in force

constexpr const char* kOfHost = "host";
constexpr const char* kOfProject = "project";  ///< or of a service outside any project

struct Mute {
  std::string kind = {};  ///< kOfHost or kOfProject
  std::string name = {};
  WallTime from = {};
  WallTime until = {};
  uint32_t number = 0;  ///< above that of every record of its subject that the writer knew

  [[nodiscard]] std::string text() const { return kind + " " + name; }
};

/// From 1s to kLongestMute, as in `90m` or `1d12h`.
[[nodiscard]] Result<Duration> parse_mute_time(const std::string& text);

/// Hosts first, and then by name. `records`: those of kMuteAction. An unreadable one mutes nothing.
[[nodiscard]] std::vector<Mute> mutes_in_force(std::span<const ActionRecord> records, WallTime now);
/// The record of `self` that replaces every known mute of that subject. One without a length only
/// ends them.
[[nodiscard]] Result<ActionRecord> mute_record(Mute mute, const NodeId& self,
                                               std::span<const ActionRecord> records, WallTime now);
/// Those whose removal changes nothing, because every mute of their subject has run out.
[[nodiscard]] std::vector<ActionRecord> spent_mutes(std::span<const ActionRecord> records,
                                                    WallTime now);

/// The names that the mutes in force stand for.
struct Muted {
  std::set<std::string> hosts = {};
  std::set<std::string> projects = {};
  std::set<std::string> services = {};

  /// A muted host is its cause, or all that it concerns is muted.
  [[nodiscard]] bool covers(const Fault& fault) const;
};

}  // namespace kith::alerts
