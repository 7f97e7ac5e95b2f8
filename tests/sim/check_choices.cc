#include "check_choices.h"

#include <algorithm>

namespace kith::sim {
namespace {

class ChoiceChecker final : public Checker {
 public:
  ChoiceChecker(const FakeCopiers& copiers, const UnitHost::Fleet& fleet, const Wishes& wishes,
                const UnitChecker& unit)
      : Checker("choices"), copiers_(copiers), fleet_(fleet), wishes_(wishes), unit_(unit) {}

  void now_and_then(World& world) override {
    if (!unit_.knows_faults || world.now() < next_look_) return;
    next_look_ = world.now() + std::chrono::milliseconds(500);
    has_own_project_ = has_own_project_ || copiers_.disk(1).in_place(kOwnFolder) != nullptr;
    if (has_own_project_ && !copiers_.disk(1).lacks_disk_of(kOwnFolder)) check_own_project(world);
    note_what_kith_knows(world);
    if (const auto serving = unit_.server()) check_removed_volumes(world, *serving);
    for (size_t host = 0; host < 2 && unit_.members() == 2 && unit_.is_steady(); ++host)
      if (const FakeDocker& docker = fleet_.hosts[host]->docker; docker.has_permit())
        expect(world, "two hosts", docker.gate_open(), [&] {
          return "the projects on " + world.host(host).name() + " are frozen without a witness";
        });
  }

 private:
  void check_own_project(World& world) {
    const FakeDocker& docker = fleet_.hosts[1]->docker;
    const auto works = [&](const std::string& id) {
      return docker.works(docker.containers().at(id));
    };
    expect(world, "own projects",
           copiers_.disk(1).in_place(kOwnFolder) != nullptr &&
               (!docker.up() || std::ranges::any_of(docker.ids_of(kOwnProject), works)),
           [] { return "the own project of n2 does not run on its data"; });
    const CopySet* set = fleet_.hosts[1]->set();
    expect(world, "own projects", !set || !set->policy.unit->projects.contains(kOwnProject),
           [] { return "the own project of n2 is protected, and nobody has asked for that"; });
    // At home, a container that mounts the parent may ask for all that it finds there.
    was_home_ = was_home_ || unit_.home() == size_t{1};
    if (was_home_) return;
    // The copier tells a rest that arrives from the host's own files, but not one that begins
    // there.
    const Copies& ledger = copiers_.disk(1).ledger;
    const auto spares_it = [](const auto& one) {
      return one.second.spared.contains(kOwnFolder.name);
    };
    if (set != nullptr && set->policy.unit->taking.contains(kAppsFiles) &&
        set->policy.unit->taking.at(kAppsFiles).host == world.host(1).id() &&
        !ledger.contains(kAppsFiles) && set->policy.unit->joining.contains(kAppsFiles))
      expect(world, "own files", std::ranges::any_of(set->policy.unit->projects, spares_it),
             [] { return "the rest of the parent has the own files of n2"; });
    for (const auto& [item, copy] : ledger)
      if (lies_in(item, kApps) || lies_in(kApps, item))
        expect(world, "own files", !lies_in(kOwnFolder, item), [&, &outer = item] {
          return "n2 has a copy of " + outer.text() + " for the place of its own files";
        });
  }

  /// A volume that is missing while its project is held, as after a boot, is no known deletion.
  void note_what_kith_knows(World& world) {
    for (size_t host = 0; host < 2; ++host) {
      const FakeCopiers::Disk& disk = copiers_.disk(host);
      const CopySet* set = fleet_.hosts[host]->set();
      for (const auto& [item, copy] : disk.ledger) {
        if (copied_.contains(item)) known_roots_.insert(copy.root);
        generations_[{host, item}] = copy.rank.generation;
      }
      if (set == nullptr || set->primary != world.host(host).id()) continue;
      for (const auto& [project, wish] : wishes_)
        for (const StorageItem& item : wish.deleted)
          if (disk.in_place(item) == nullptr && std::ranges::binary_search(set->items, item) &&
              !fleet_.hosts[host]->is_open(project))
            copied_.erase(item);
    }
  }

  void check_removed_volumes(World& world, size_t serving) {
    for (const auto& [project, wish] : wishes_) {
      for (const auto& [item, writes] : wish.file.mounts) {
        if (wish.state == Wish::State::kRemoved || item.kind != StorageItem::Kind::kVolume ||
            is_anonymous(item))
          continue;
        if (removed_.erase(item) != 0) copied_.erase(item);
        if (wish.settled) copied_.insert(item);
      }
      for (const StorageItem& item : wish.deleted) {
        if (!copied_.contains(item)) continue;
        removed_.insert(item);
        // An empty one may remain of an earlier turn, until the project arrives.
        const Folder* found = copiers_.disk(serving).in_place(item);
        // A host keeps one that it had made and written just before it failed, and never listed.
        const bool unlisted =
            found != nullptr && !found->writes.empty() && !known_roots_.contains(found->root);
        // It also keeps one that it has started on while it was cut off, and the other has removed.
        const Copies& others = copiers_.disk(1 - serving).ledger;
        const bool chosen = others.contains(item) && others.at(item).role == CopyRole::kPrimary &&
                            others.at(item).rank.generation > generations_[{serving, item}];
        if (unlisted || chosen)
          copied_.erase(item);
        else if (wish.settled)
          expect(world, "removed volumes",
                 found == nullptr ||
                     (found->writes.empty() && !fleet_.hosts[serving]->is_open(project)),
                 [&] {
                   return world.host(serving).name() + " has " + item.text() +
                          ", which was removed";
                 });
      }
    }
  }

  const FakeCopiers& copiers_;
  const UnitHost::Fleet& fleet_;
  const Wishes& wishes_;
  const UnitChecker& unit_;
  std::set<StorageItem> copied_;   ///< volumes that have been protected since they were last made
  std::set<StorageItem> removed_;  ///< of those
  std::set<std::string> known_roots_;                               ///< of their copies
  std::map<std::pair<size_t, StorageItem>, uint64_t> generations_;  ///< by host, as last seen
  bool has_own_project_ = false;
  bool was_home_ = false;  ///< the second host
  Instant next_look_ = Instant::min();
};

}  // namespace

std::unique_ptr<Checker> check_choices(const FakeCopiers& copiers, const UnitHost::Fleet& fleet,
                                       const Wishes& wishes, const UnitChecker& unit) {
  return std::make_unique<ChoiceChecker>(copiers, fleet, wishes, unit);
}

}  // namespace kith::sim
