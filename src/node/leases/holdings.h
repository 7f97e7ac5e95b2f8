#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lease/leases.h"
#include "node/controller.h"
#include "node/leases/lease_choice.h"

namespace kith {

/// The leases that this host wants, and what they allow its tasks. The slots of one copy set have
/// one kind of lease, and freeze, thaw and end together.
class Holdings {
 public:
  using Groups = std::map<uint64_t, Leases>;
  using Wants = std::map<uint64_t, std::map<LeaseKey, LeaseWant>>;  ///< by group of voters

  Holdings(const Context& ctx, const Groups& groups) : ctx_(ctx), groups_(groups) {}

  /// `longest`: every lease is to be as long as any can be.
  [[nodiscard]] Wants plan(const std::vector<LeaseWish>& wishes, const LeaseFacts& facts,
                           bool longest);
  /// For each slot of the last plan's wishes.
  [[nodiscard]] std::vector<LocalTasks::Lease> deadlines();
  /// See LocalLeases.
  [[nodiscard]] bool waived(const CopySet& set) const;
  [[nodiscard]] bool was_synchronous(const CopySet& set, uint64_t sender) const;
  /// From now on each plan keeps these leases. Gives what each group of voters is to be told.
  [[nodiscard]] std::map<uint64_t, LeaseAnnouncement> announce(const Announcer::Senders& senders);
  /// Null unless the last plan has that lease.
  [[nodiscard]] const Leases* leases_of(const SlotKey& slot) const;
  /// A container that runs now would be frozen before `when`.
  [[nodiscard]] bool freezes_before(Instant when) const;

 private:
  struct Slot {
    SlotKey key;
    uint64_t group = 0;
    LeaseWant want = {};
    bool wished = true;  ///< else only a takeover needs it
    LeaseKey hash = key.hash();
  };
  /// A copy set, or a slot that is in none.
  struct LeaseGroup {
    std::vector<Slot> slots;
    LeaseKind kind;
    bool takes_over = false;
    Instant ends = kNever;  ///< of an unfit host, whose tasks have to stop
    /// Of a set that was started alone: the deadline that this host has given itself.
    std::optional<Instant> waiver;
  };

  [[nodiscard]] uint64_t group_of(const SlotKey& slot) const;
  void add_members(const CopySet& set, LeaseGroup& unit) const;
  [[nodiscard]] Instant least_granted(const LeaseGroup& unit) const;
  [[nodiscard]] Instant common_deadline(const LeaseGroup& unit) const;

  const Context& ctx_;
  const Groups& groups_;
  std::map<SlotKey, LeaseGroup> units_;
  std::map<SlotKey, uint64_t> group_by_slot_;
  std::map<SlotKey, Slot> announcing_;
};

}  // namespace kith
