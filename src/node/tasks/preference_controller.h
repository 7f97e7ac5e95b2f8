#pragma once

#include <chrono>
#include <map>

#include "node/controller.h"

namespace kith {

/// Moves a copy set whose primary this host is to the host that its services prefer. It is a
/// planned move, which loses no write.
class PreferenceController final : public Controller {
 public:
  /// The record of a host that has just returned may be from before it went down.
  static constexpr Duration kPatience = std::chrono::seconds(5);

  explicit PreferenceController(Context& ctx) : ctx_(ctx) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;

 private:
  struct Watch {
    NodeId to;
    Instant due = kNever;
    uint32_t attempts = 0;  ///< each makes the next one wait longer
    Instant not_before = Instant::min();
  };

  Context& ctx_;
  std::map<SlotKey, Watch> watches_;
};

}  // namespace kith
