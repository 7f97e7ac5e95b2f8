#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "base/instant.h"
#include "base/result.h"
#include "copier/output/output_map.h"

namespace kith::copier {

/// One output_slot, which the kernel and another process change meanwhile. It keeps its map.
class Slot {
 public:
  static constexpr uint32_t kCount = 256;

  /// The first slot of the map with that descriptor.
  [[nodiscard]] static Result<Slot> map(int slots);
  /// Of the first slot.
  [[nodiscard]] Slot at(uint32_t number) const;

  [[nodiscard]] uint64_t commits() const { return word(&output_slot::commits); }
  [[nodiscard]] uint64_t covered() const { return word(&output_slot::covered); }
  [[nodiscard]] Instant holds_until() const { return instant(&output_slot::holds_until); }
  /// kNever if no packet waits.
  [[nodiscard]] Instant waiting_since() const;

  /// Nothing is held, and one commit stands for all that were not counted.
  void reset() const;
  void set_covered(uint64_t commits) const { word(&output_slot::covered) = commits; }
  void hold_until(Instant until) const { word(&output_slot::holds_until) = ticks(until); }
  void stop_holding() const { word(&output_slot::holds_until) = 0; }
  void set_waiting_since(Instant since) const;

 private:
  using Field = __u64 output_slot::*;

  explicit Slot(std::shared_ptr<output_slot> slot) : slot_(std::move(slot)) {}
  [[nodiscard]] std::atomic_ref<__u64> word(Field field) const {
    return std::atomic_ref((*slot_).*field);
  }
  [[nodiscard]] Instant instant(Field field) const { return Instant(Duration(word(field))); }
  [[nodiscard]] static __u64 ticks(Instant at) { return at.time_since_epoch().count(); }

  std::shared_ptr<output_slot> slot_;
};

}  // namespace kith::copier
