#pragma once

#include <algorithm>
#include <map>
#include <tuple>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"

namespace kith::witness {

/// Chooses the one side of a partition for which the witness counts: the larger one, and of two
/// equal ones that with more primaries.
class Sides {
 public:
  static constexpr Duration kSilence = std::chrono::seconds(3);

  /// Notes a member's poll. False if the witness counts for another side.
  [[nodiscard]] bool counts_for(const NodeId& member, std::vector<uint64_t> reaches,
                                uint32_t primaries, Instant now) {
    reports_[member] = {std::move(reaches), primaries, now};
    std::erase_if(reports_, [&](const auto& one) { return now > one.second.heard + kSilence; });
    for (const auto& [node, report] : reports_)
      if (!reports_.contains(favourite_) || report.rank() > reports_.at(favourite_).rank())
        favourite_ = node;
    // The last report of a favourite that has just failed still lists its standby.
    return member == favourite_ ||
           std::ranges::count(reports_.at(favourite_).reaches, member.short_id()) != 0;
  }

 private:
  struct Report {
    std::vector<uint64_t> reaches;
    uint32_t primaries = 0;
    Instant heard;
    [[nodiscard]] std::tuple<size_t, uint32_t> rank() const { return {reaches.size(), primaries}; }
  };

  std::map<NodeId, Report> reports_;
  NodeId favourite_;
};

}  // namespace kith::witness
