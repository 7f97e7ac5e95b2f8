// No copy with writes of its own is overwritten or deleted, no partial copy is promoted, and a
// handover loses nothing. Once all is calm, every service runs once, with current standbys, and
// every write is in some copy.

#include <algorithm>
#include <set>

#include "check_slots.h"
#include "failover/terms.h"
#include "fake_copiers.h"
#include "people.h"

namespace kith::sim {
namespace {

class LineageChecker final : public Checker {
 public:
  LineageChecker(World& world, FakeCopiers& copiers)
      : Checker("lineage"), world_(world), copiers_(copiers) {
    copiers.events = {std::bind_front(&LineageChecker::written, this),
                      std::bind_front(&LineageChecker::replaced, this),
                      std::bind_front(&LineageChecker::promoted, this),
                      [this](const StorageItem& item, const Folder& folder) {
                        handed_over_[item].push_back(folder);
                      },
                      [this](const StorageItem& item, const Folder& folder) {
                        strike(writes_[item], {&folder});
                      }};
  }

  void asked(World& world, size_t host, const Edit& edit) override {
    if (const auto* move = std::get_if<MoveSlot>(&edit); move != nullptr && move->no_copy)
      abandon(move->slot.service);
    const auto* create = std::get_if<CreateService>(&edit);
    if (create == nullptr) return;
    // Both of two concurrent creates may start, and the loser's copy is set aside.
    if (const auto spec = parse_service_spec(create->spec_json)) {
      for (const auto& [other, at] : created_[spec->name])
        if (other != host && world.now() - at <= kConcurrent) abandon(spec->name);
      created_[spec->name][host] = world.now();
    }
  }

  void stepped(World& world, size_t host) override {
    if (!world.host(host).agent_up()) return;
    for (const CopySet& set : world.host(host).node().work().storage().copy_sets)
      count(kPhaseNames.at(static_cast<size_t>(set.phase)));
    const Node& node = world.host(host).node();
    if (const auto own = node.catalog().copies().find(node.self());
        own != node.catalog().copies().end())
      runs_alone_[host] = std::ranges::any_of(
          own->second->alone, [](const auto& start) { return !start.second.ended; });
  }

  void now_and_then(World& world) override {
    if (world.settled_since() != kNever && world.now() - world.settled_since() > kToActivate)
      activate_hosts();
    if (judged_ || world.settled_since() == kNever ||
        world.now() - world.settled_since() < kSettle + std::chrono::seconds(30))
      return;
    judged_ = true;
    if (wiped()) return;
    for (const auto& [item, writes] : writes_) find_writes(item, writes);
    for (const auto& [name, doc] : world.host(world.live().front()).node().catalog().services())
      if (doc->spec.replicas != 0) judge_service(*doc);
  }

 private:
  static constexpr Duration kToActivate = std::chrono::seconds(2);
  static constexpr Duration kConcurrent = std::chrono::milliseconds(200);

  void abandon(const std::string& service) {
    abandoned_.insert(service == "mate" ? "kept" : service == "peer" ? "quorum" : service);
  }

  /// A fault may have swallowed the edit that ends a drain, and data waits for its host.
  void activate_hosts() {
    const size_t user = world_.live().front();
    for (const NodeView& node : std::vector(world_.host(user).node().work().nodes()))
      if (const auto host = world_.index_of(node.id);
          host && node.availability != Availability::kActive)
        people::set_availability(world_, user, *host, Availability::kActive);
  }

  bool wiped() const {
    for (size_t host = 0; host < world_.size(); ++host)
      if (world_.host(host).engine().storage().lost_data()) return true;
    return false;
  }

  std::vector<const Folder*> folders(const StorageItem& item) const {
    std::vector<const Folder*> out;
    for (size_t host = 0; host < world_.size(); ++host) {
      const FakeCopiers::Disk& disk = copiers_.disk(host);
      if (disk.volumes.contains(item)) out.push_back(&disk.volumes.at(item));
      if (disk.standbys.contains(item)) out.push_back(&disk.standbys.at(item));
      for (const KeptCopy& kept : disk.kept)
        if (kept.item == item) out.push_back(&disk.aside.at(kept.id));
    }
    std::erase_if(out, [](const Folder* folder) { return folder->torn; });
    return out;
  }

  void written(size_t host, const StorageItem& item, uint64_t write) {
    writes_[item].insert(write);
    expect(world_, "writes", !copiers_.disk(host).volumes.at(item).torn,
           [&] { return world_.host(host).name() + " runs on a partial copy of " + item.text(); });
    if (item.name != "quorum-log" && item.name != "/srv/apps/base") return;
    runs_alone_[host] ? count("leased writes of a start alone") : check_not_superseded(host, item);
  }

  /// Under `majority`, a former primary does not start again after its standby has served for long.
  void check_not_superseded(size_t host, const StorageItem& item) {
    constexpr size_t kFewWrites = 15;
    const FakeCopiers::Disk& own = copiers_.disk(host);
    if (!own.ledger.contains(item)) return;
    for (size_t other = 0; other < world_.size(); ++other) {
      const FakeCopiers::Disk& theirs = copiers_.disk(other);
      if (other == host || !theirs.ledger.contains(item) || !theirs.volumes.contains(item))
        continue;
      const Copy& heir = theirs.ledger.at(item);
      const bool took_over =
          heir.role == CopyRole::kPrimary && heir.lineage.branches.size() > 1 &&
          heir.lineage.branches[1].id == own.ledger.at(item).lineage.branch() &&
          commands_in(heir.rank.decisions) == commands_in(own.ledger.at(item).rank.decisions);
      expect(world_, "leased writes",
             !took_over || theirs.volumes.at(item).writes.size() <
                               own.volumes.at(item).writes.size() + kFewWrites,
             [&] {
               return world_.host(host).name() + " writes to an outdated copy of " + item.text();
             });
    }
  }

  void replaced(size_t host, const StorageItem& item, const Folder& old, const Folder* source) {
    const auto has_it = [&](const Folder* other) { return other != &old && old.within(*other); };
    expect(
        world_, source != nullptr ? "overwrites" : "deletions",
        source != nullptr ? has_it(source) : wiped() || std::ranges::any_of(folders(item), has_it),
        [&] {
          return world_.host(host).name() + " loses writes to " + item.text() +
                 " that only its copy has";
        });
  }

  void promoted(size_t host, const CopyJob& job) {
    if (job.kind == CopyJob::Kind::kResume) return;
    for (const StorageItem& item : job.items) {
      const Folder& folder = copiers_.disk(host).volumes.at(item);
      expect(world_, "promotions", !folder.torn, [&] {
        return world_.host(host).name() + " promotes a partial copy of " + item.text();
      });
      if (job.round != 0)
        expect(world_, "handovers",
               std::ranges::count(handed_over_[item], folder.writes, &Folder::writes) != 0, [&] {
                 return world_.host(host).name() + " takes " + item.text() +
                        " over without its last writes";
               });
    }
  }

  static void strike(std::set<uint64_t>& missing, const std::vector<const Folder*>& folders) {
    for (const Folder* folder : folders)
      for (const uint64_t write : folder->writes) missing.erase(write);
  }

  void find_writes(const StorageItem& item, std::set<uint64_t> missing) {
    strike(missing, folders(item));
    expect(world_, "histories", missing.empty(), [&] {
      return std::to_string(missing.size()) + " writes to " + item.text() + " exist nowhere";
    });
  }

  void judge_service(const ServiceDoc& doc) {
    const std::vector<size_t> hosts = world_.running()[{doc.name, 1, {}}];
    const SimHost& viewer = world_.host(world_.live().front());
    const CopySet* set = viewer.node().work().storage().copy_set_of({doc.name, 1, {}});
    std::string warnings;
    for (const std::string& warning : viewer.node().status(viewer.now()).warnings)
      warnings += "; " + warning;
    // Services that began on both sides of a partition, or were told to leave their data, can need
    // a user.
    // So can one that was created again after its partner had moved: check_slots.cc.
    const auto primary = set == nullptr ? std::nullopt : world_.index_of(set->primary);
    const auto apart = [&](const StorageItem& item) {
      return primary && !copiers_.disk(*primary).volumes.contains(item);
    };
    const bool copied = set != nullptr && !set->primary.none() && !set->items.empty() &&
                        (set->members.size() < 2 || std::ranges::none_of(set->items, apart));
    const auto waits = [&](const std::string& service) {
      const ServiceStorage* storage = viewer.node().work().storage().find(service);
      return storage != nullptr && storage->wait_of(1).lasting();
    };
    if (!copied && hosts.empty() && waits(doc.name)) return count("services that wait");
    if (hosts.empty() && outvoted(world_, viewer.node(), doc))
      return count("services without voters");
    expect(world_, "services", hosts.size() == 1, [&] {
      return doc.name + " runs " + std::to_string(hosts.size()) + " times" + warnings;
    });
    if (hosts.size() != 1 || set == nullptr) return;
    expect(world_, "moves", !set->transfer && !set->overtaken,
           [&] { return "the move of " + doc.name + " does not end" + warnings; });
    if (set->items.empty() || set->phase == CopySet::Phase::kSplit ||
        (!copied && std::ranges::any_of(set->members, waits, &SlotKey::service)))
      return;
    const auto current = std::ranges::count_if(
        set->record.standbys, [](const auto& one) { return one.second == StandbyState::kCurrent; });
    expect(world_, "standbys",
           set->primary == world_.host(hosts[0]).id() &&
               std::cmp_equal(current + 1, std::min<size_t>(set->policy.count, world_.size())),
           [&] {
             return doc.name + " has " + std::to_string(current) + " current standbys" + warnings;
           });
    for (const StorageItem& item : set->items) {
      for (const auto& [node, state] : set->record.standbys) {
        const Folder& live = copiers_.disk(hosts[0]).volumes.at(item);
        const auto& standbys = copiers_.disk(*world_.index_of(node)).standbys;
        expect(world_, "standbys",
               standbys.contains(item) && standbys.at(item).within(live) &&
                   live.writes.size() - standbys.at(item).writes.size() < 40,
               [&] { return "a standby of " + item.text() + " is called current, and is not"; });
      }
      // Without a fault or a user's wish, nothing may be left behind at all.
      if (world_.was_disturbed() || abandoned_.contains(item.name.substr(0, item.name.find('-'))))
        continue;
      std::set<uint64_t> missing = writes_[item];
      strike(missing, {&copiers_.disk(hosts[0]).volumes.at(item)});
      expect(world_, "whole histories", missing.empty(),
             [&] { return doc.name + " has lost writes to " + item.text(); });
    }
  }

  World& world_;
  FakeCopiers& copiers_;
  std::map<StorageItem, std::set<uint64_t>> writes_;
  std::map<StorageItem, std::vector<Folder>> handed_over_;
  std::set<std::string> abandoned_;
  std::map<size_t, bool> runs_alone_;  ///< by host, as its record said when its agent last ran
  std::map<std::string, std::map<size_t, Instant>> created_;  ///< by service and host
  bool judged_ = false;
};

}  // namespace

std::unique_ptr<Checker> check_lineage(World& world, FakeCopiers& copiers) {
  return std::make_unique<LineageChecker>(world, copiers);
}

}  // namespace kith::sim
