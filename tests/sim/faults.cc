#include "faults.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "base/rng.h"

namespace kith::sim {
namespace {

constexpr std::array<std::string_view, kFaultKinds> kNames = {
    "edit",      "kill",    "crash",    "freeze",   "stall",    "partition", "oneway",    "loss",
    "reorder",   "link",    "clock",    "full",     "losedisk", "clone",     "exit",      "vanish",
    "unhealthy", "engine",  "slowpull", "badstart", "flood",    "drain",     "leave",     "noderm",
    "rotate",    "storage", "wipe",     "copier",   "blackout", "worn",      "operation", "owner",
    "past",      "life",    "commits",  "priority"};

constexpr size_t kHostsOfOnePace = 10;  ///< more hosts, more faults at a time
constexpr size_t kMaxPace = 4;
constexpr size_t kFirstEdits = 4;
constexpr uint64_t kScheduleSalt = 0x5c4ed01e;
constexpr size_t kBurst = 5;  ///< faults and edits

Duration below(Duration most, Rng& rng) {
  return Duration(rng.below(static_cast<uint64_t>(most.count())));
}

/// Few faults among many hosts would hardly ever meet: they are made to, in time and place.
void make_meet(Fault& fault, const Fault& before, Rng& rng) {
  if (rng.chance(1, 3)) fault.host = before.host;
  if (rng.chance(1, 4)) fault.lasts *= 8;
}

}  // namespace

std::string_view name_of(FaultKind kind) {
  return kNames[static_cast<size_t>(kind)];
}

std::optional<FaultKind> fault_kind(std::string_view name) {
  const auto at = std::find(kNames.begin(), kNames.end(), name);
  if (at == kNames.end()) return std::nullopt;
  return static_cast<FaultKind>(at - kNames.begin());
}

std::vector<FaultKind> usual_faults() {
  std::vector<FaultKind> kinds;
  for (size_t i = 0; i < kFaultKinds; ++i) {
    const auto kind = static_cast<FaultKind>(i);
    if (kind != FaultKind::kEdit && kind != FaultKind::kClone && kind != FaultKind::kRotate &&
        kind < FaultKind::kCopier)
      kinds.push_back(kind);
  }
  return kinds;
}

std::vector<Fault> draw_steps(uint64_t seed, size_t count) {
  Rng rng(seed ^ kScheduleSalt);
  std::vector<Fault> all;
  while (all.size() < count)
    all.push_back({.number = all.size(), .kind = FaultKind::kLife, .draw = rng.next()});
  return all;
}

std::vector<Fault> draw_schedule(const ScheduleShape& shape) {
  Rng rng(shape.seed ^ kScheduleSalt);
  std::vector<Fault> all;
  Duration at{};
  const size_t pace = std::clamp<size_t>(shape.hosts / kHostsOfOnePace, 1, kMaxPace);
  while (true) {
    Fault fault;
    fault.number = all.size();
    const bool first = fault.number < kFirstEdits;
    const auto gap = std::chrono::microseconds((200'000 + rng.below(4'000'000)) / pace);
    if (!first) at += gap;
    const bool bursts = !first && shape.lull > Duration{};
    if (bursts && (fault.number - kFirstEdits) % kBurst == 0) at += below(2 * shape.lull, rng);
    if (at >= shape.length) return all;
    fault.at = at;
    const bool edit = rng.chance(1, 3) || first;
    const uint64_t kind = rng.below(std::max<size_t>(shape.kinds.size(), 1));
    fault.kind = edit || shape.kinds.empty() ? FaultKind::kEdit : shape.kinds[kind];
    fault.host = rng.below(shape.hosts);
    fault.other = rng.below(shape.hosts);
    fault.lasts = std::chrono::milliseconds(100 + rng.below(30'000));
    fault.draw = rng.next();
    if (bursts) make_meet(fault, all.back(), rng);
    all.push_back(fault);
  }
}

}  // namespace kith::sim
