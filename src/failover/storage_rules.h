#pragma once

#include <optional>
#include <span>
#include <string>

#include "failover/storage_groups.h"

namespace kith {

/// The rules for one group: where its data is, and whether a member may start on a host.
class StorageRules {
 public:
  using Set = StorageHosts::Set;

  /// Where a group that has not run yet belongs.
  struct Location {
    Set best;
    bool by_data = false;  ///< the data is on `best`; otherwise any of them can make it
    Reason waits = {};
    std::string reason = {};
  };
  /// What a unit may do about data that is not on the host.
  enum class Start : uint8_t {
    kAgain,     ///< it has run there: its data must still be there
    kFirst,     ///< it creates what no host has
    kAnyCopy,   ///< its failover policy lets it run without the data of other hosts
    kAccepted,  ///< the user has asked for a start on whatever the host has
  };

  /// `copied`: items that a copier puts in place, and checks before each start.
  StorageRules(const StorageHosts& hosts, std::span<const StorageUnit> group,
               std::vector<StorageItem> copied = {});

  /// `claimed`: the homes of the other slots, of a service whose hosts each have their own copy.
  [[nodiscard]] Location locate(const Set& claimed) const;
  /// For a group without a home: the wait of `locate` for a choice between copies, as long as no
  /// task has used any of them.
  [[nodiscard]] Reason unchosen() const;
  /// Why the unit cannot start on the host; nothing if it can.
  [[nodiscard]] Reason check(const StorageUnit& unit, uint32_t host, Start start) const;
  /// The part of `check` that keeps a restored service from starting without the data that it had.
  [[nodiscard]] Reason check_restored(const StorageUnit& unit, uint32_t host) const;
  /// Whether the host has the unit's data, and it is not all empty.
  [[nodiscard]] bool has_data(const StorageUnit& unit, uint32_t host) const;
  /// The hosts that every member's constraints allow.
  [[nodiscard]] Set suiting() const;
  /// Hosts where every item of the unit that holds data somewhere has data; nothing if none does.
  [[nodiscard]] std::optional<Set> data_hosts(const StorageUnit& unit) const;
  /// The same without outdated copies, such as the one that a move leaves behind.
  [[nodiscard]] std::optional<Set> latest_data_hosts(const StorageUnit& unit) const;
  /// The host that the unit's files were deployed from, if it names any.
  [[nodiscard]] std::optional<uint32_t> origin_of_paths(const StorageUnit& unit) const;
  [[nodiscard]] Reason contradiction() const;
  /// Completes "Change the constraints": the node labels that would let the group run on one of
  /// these hosts. Empty if there are none.
  [[nodiscard]] std::string or_labels(const Set& hosts) const;
  /// Unless every host that is up has reported on every member.
  [[nodiscard]] const Reason& checking() const { return checking_; }
  /// A host that cannot have the unit.
  [[nodiscard]] bool refused(uint32_t host) const;

 private:
  /// A data item of the group, with the first unit that names it.
  struct Data {
    const StorageUnit* unit;
    const StorageNeed* need;
    Set holders;
  };

  [[nodiscard]] bool local_data(const StorageUnit& unit, const StorageNeed& need) const;
  [[nodiscard]] Set latest(const StorageItem& item, const Set& holders) const;
  [[nodiscard]] bool written_by_group(const StorageNeed& need) const;
  [[nodiscard]] Reason check_data(const StorageUnit& unit, const StorageNeed& need, uint32_t host,
                                  Start start) const;
  [[nodiscard]] Reason check_other(const StorageUnit& unit, const StorageNeed& need,
                                   uint32_t host) const;
  [[nodiscard]] Reason may_create(const StorageUnit& unit, const StorageNeed& need,
                                  uint32_t host) const;
  [[nodiscard]] Reason several_copies(const Set& among) const;
  [[nodiscard]] Reason own_copy_unchosen(const Data& data, uint32_t host) const;
  [[nodiscard]] Reason choice_between(const std::vector<Data>& items, const Set& among) const;
  [[nodiscard]] std::string choices(const StorageItem& item,
                                    const std::vector<uint32_t>& copies) const;
  void follow_data(Location& out) const;
  void follow_own_copy(const Set& claimed, Location& out) const;
  void follow_host_data(const Set& claimed, Location& out) const;
  void keep_startable(Location& out) const;
  void prefer_restored_home(Location& out) const;
  void prefer_large_enough(Location& out) const;
  void prefer_existing(Location& out) const;
  void prefer_origin(Location& out) const;

  const StorageHosts& hosts_;
  std::span<const StorageUnit> group_;
  std::vector<StorageItem> copied_;
  std::vector<Data> data_;
  Reason checking_;
};

}  // namespace kith
