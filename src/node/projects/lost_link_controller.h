#pragma once

#include <chrono>
#include <map>
#include <set>
#include <string>

#include "node/controller.h"

namespace kith {

/// Moves a copy set to its standby when this host has lost the link of the set's floating address,
/// and still reaches the standby over another one. It is a planned move, which loses no write.
class LostLinkController final : public Controller {
 public:
  /// For this long without a break, this host must lack the link and a standby be fit. The ports of
  /// a switch that reboots come back within that time of each other.
  static constexpr Duration kPatience = std::chrono::seconds(20);

  explicit LostLinkController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;

 private:
  struct Watch {
    bool had_link = false;  ///< since this host has been the primary
    NodeId refuge;
    std::set<std::string> leaves;
    Instant due = kNever;
  };

  [[nodiscard]] bool has_to_leave(const CopySet& set, bool had_link) const;

  Context& ctx_;
  std::map<SlotKey, Watch> watches_;  ///< of the sets whose primary this host is
};

}  // namespace kith
