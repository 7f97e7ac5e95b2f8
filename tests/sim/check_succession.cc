// Why a primary that serves is stopped for another host. Under a lease, only a user's command lets
// another claim win over it. Under any policy, its successor has shown that it can start.

#include <algorithm>
#include <map>

#include "fake_copiers.h"
#include "state/in_place.h"

namespace kith::sim {
namespace {

class SuccessionChecker final : public Checker {
 public:
  explicit SuccessionChecker(const FakeCopiers& copiers)
      : Checker("succession"), copiers_(copiers) {}

  void asked(World&, size_t host, const Edit& edit) override {
    if (std::holds_alternative<StartAlone>(edit)) started_alone_.insert(host);
  }

  /// The first host to store a move is the one that was given the command.
  void document_stored(World& world, size_t, const Document& document) override {
    if (!document.key.starts_with(kTransferPrefix)) return;
    const auto move = transfer_from_json(document.body);
    if (!move || move->mode == TransferDoc::Mode::kCarry ||
        !commands_.emplace(document.key, move->to, move->decisions).second)
      return;
    for (const StorageItem& item : move->items) chosen_[{move->to, item}] = world.now();
  }

  void now_and_then(World& world) override {
    const auto before = std::exchange(turns_, {});
    for (const size_t host : world.live())
      for (const CopySet& set : world.host(host).node().work().storage().copy_sets) {
        if (!serves(world.host(host), set)) continue;
        const TurnKey key{host, world.host(host).lives(), set.name()};
        if (!set.heir.none() && world.host(host).node().work().hidden(set.heir))
          missed_[{host, set.heir}] = world.now();
        if (set.heir.none() && set.record.stopping) handing_over_[{host, set.name()}] = world.now();
        const auto known = before.find(key);
        if (known == before.end() && set.evicts(world.host(host).id())) continue;
        turns_[key] = known == before.end() ? world.now() : known->second;
      }
  }

  void stopping(World& world, size_t host, const ContainerInfo& container) override {
    const SimHost& at = world.host(host);
    if (!at.agent_up() || at.node().leaving()) return;
    const CopySet* set = at.node().work().storage().copy_set_of(container.slot);
    if (set == nullptr || set->unfit.contains(at.id()) || !serves(at, *set)) return;
    if (set->host.none() || (set->host == at.id() && !set->evicts(at.id()))) return;
    const auto turn = turns_.find({host, at.lives(), set->name()});
    if (turn == turns_.end() || world.now() - turn->second < kToBeKnown) return;
    const std::string stop = at.name() + " stops " + set->name() + " for ";
    if (set->primary == at.id()) return judge_successor(world, at, *set, stop);
    const std::string other = at.node().catalog().name_of(set->primary);
    const bool commanded = by_command(world, host, *set, turn->second);
    if (set->leased())
      expect(world, "terms", commanded, [&] { return stop + "an earlier claim of " + other; });
    if (commanded) return;
    for (const StorageItem& item : needed(*set))
      expect(world, "successors", has(world, set->primary, item) || !has(world, at.id(), item),
             [&] { return stop + other + ", which lacks " + item.text(); });
  }

 private:
  using TurnKey = std::tuple<size_t, uint64_t, std::string>;  ///< a host, its agent and a set
  /// Its agent knows by then that a container runs.
  static constexpr Duration kToBeKnown = std::chrono::seconds(1);
  /// From the decision to the signal: a task first leaves the load balancers, for a second.
  static constexpr Duration kToStop = std::chrono::milliseconds(1100);
  /// A command from this long before a turn may have been given without knowledge of it, or with.
  static constexpr Duration kConcurrentCommand = std::chrono::seconds(30);

  [[nodiscard]] bool serves(const SimHost& at, const CopySet& set) const {
    const Copies& ledger = copiers_.disk(at.index()).ledger;
    const auto leads = [&](const StorageItem& item) {
      return ledger.contains(item) && ledger.at(item).role == CopyRole::kPrimary;
    };
    const auto runs = [&](const auto& one) {
      return one.second.info.status == ContainerStatus::kRunning && !one.second.fenced &&
             set.has(one.second.info.slot);
    };
    return std::ranges::any_of(set.items, leads) &&
           std::ranges::any_of(at.engine().containers(), runs);
  }

  /// A unit can start without the items that have yet to reach a standby, and any part may stay.
  [[nodiscard]] static std::vector<StorageItem> needed(const CopySet& set) {
    std::vector<StorageItem> items = set.lead();
    if (set.policy.unit)
      std::erase_if(items,
                    [&](const auto& item) { return set.policy.unit->joining.contains(item); });
    return items;
  }

  [[nodiscard]] bool has(const World& world, const NodeId& node, const StorageItem& item) const {
    const auto host = world.index_of(node);
    return host && copiers_.disk(*host).ledger.contains(item);
  }

  [[nodiscard]] bool by_command(const World& world, size_t host, const CopySet& set,
                                Instant turn) const {
    const auto other = world.index_of(set.primary);
    if (started_alone_.contains(host) || (other && started_alone_.contains(*other))) return true;
    return std::ranges::any_of(set.items, [&](const StorageItem& item) {
      const auto at = chosen_.find({set.primary, item});
      return at != chosen_.end() && at->second >= turn - kConcurrentCommand;
    });
  }

  /// The host is still the primary in its own plan.
  void judge_successor(World& world, const SimHost& at, const CopySet& set,
                       const std::string& stop) {
    if (!set.heir.none()) {
      // A user's choice has replaced the handover between its order to stop and the signal.
      if (const auto ordered = handing_over_.find({at.index(), set.name()});
          ordered != handing_over_.end() && world.now() - ordered->second <= kToStop)
        return;
      // One that is down may have promoted its copy.
      const auto missed = missed_.find({at.index(), set.heir});
      const bool down = at.node().work().hidden(set.heir) ||
                        (missed != missed_.end() && world.now() - missed->second <= kToStop);
      return expect(world, "successors", down, [&] {
        return stop + at.node().catalog().name_of(set.heir) + ", which has not promoted its copy";
      });
    }
    const auto ready = [&](const NodeId& node) {
      return std::ranges::all_of(needed(set),
                                 [&](const auto& item) { return has(world, node, item); });
    };
    const auto standby_ready = [&](const auto& standby) { return ready(standby.first); };
    expect(world, "handovers",
           (set.transfer && ready(set.transfer->to)) ||
               std::ranges::any_of(set.record.standbys, standby_ready),
           [&] { return stop + "a handover, and no host has its data"; });
  }

  const FakeCopiers& copiers_;
  std::map<std::pair<size_t, NodeId>, Instant> missed_;  ///< when a host last held its heir down
  std::map<TurnKey, Instant> turns_;  ///< since when each has served without a break
  std::map<std::pair<size_t, std::string>, Instant> handing_over_;  ///< when a host last was
  std::set<size_t> started_alone_;
  std::set<std::tuple<std::string, NodeId, uint64_t>> commands_;
  std::map<std::pair<NodeId, StorageItem>, Instant> chosen_;
};

}  // namespace

std::unique_ptr<Checker> check_succession(const FakeCopiers& copiers) {
  return std::make_unique<SuccessionChecker>(copiers);
}

}  // namespace kith::sim
