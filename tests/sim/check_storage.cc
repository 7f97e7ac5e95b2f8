// No task starts on empty storage while its data exists, unless a user has asked for that. Services
// that share storage run on one host. A host is judged by what it can have learnt: one that was cut
// off all along may start a second copy, and then `kith status` must say so.

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "checker.h"
#include "world.h"

namespace kith::sim {
namespace {

/// An agent retries a failed write of its storage document after 5 s.
constexpr Duration kToLearn = std::chrono::seconds(8);

bool in_order(const SimHost& host) {
  return host.agent_up() && !host.frozen() && !host.is_clone() && !host.disk().full() &&
         host.node().synced() && !host.node().leaving() && host.node().reconciler().engine_up() &&
         host.node().catalog().roster().contains(host.id());
}

/// Replicas that were spread before any of them had data.
bool own_copies(const SimHost& viewer, const std::string& service) {
  if (!viewer.agent_up()) return false;
  const ServiceStorage* storage = viewer.node().work().storage().find(service);
  return storage != nullptr && storage->own_copies && storage->slots.size() > 1;
}

class StorageChecker final : public Checker {
 public:
  StorageChecker() : Checker("storage") {}

  void asked(World& world, size_t host, const Edit& edit) override {
    const auto* move = std::get_if<MoveHome>(&edit);
    if (move == nullptr) return;
    // The others that share its storage move with it.
    for (const auto& [name, doc] : world.host(host).node().catalog().services())
      if (!doc->spec.mounts.empty()) moved_.emplace(doc->id, move->to);
  }

  void starting(World& world, size_t host, const StartTask& start) override {
    hosts_[host].knew_at_order[start.slot] = hosts_[host].knows;
    if (start.spec_json.find("\"bind\"") == std::string::npos || !start.fault.empty()) return;
    const std::string refusal =
        world.host(host).engine().storage().refusal(*parse_service_spec(start.spec_json));
    expect(world, "bind sources", refusal.empty(), [&] {
      return world.host(host).name() + " starts " + start.slot.text() + ": " + refusal;
    });
  }

  void stepped(World& world, size_t host) override {
    const auto& uses = world.host(host).engine().storage().uses();
    for (size_t& next = hosts_[host].judged; next < uses.size(); ++next)
      judge(world, host, uses[next]);
  }

  void disk_lost(World&, size_t host) override {
    hosts_[host].knows.clear();
    hosts_[host].knew_at_order.clear();
    hosts_[host].knows_of_start.clear();
  }

  void now_and_then(World& world) override {
    for (size_t holder = 0; holder < world.size(); ++holder) {
      const SimHost& at = world.host(holder);
      auto& held = hosts_[holder].held_since;
      std::erase_if(held, [&](const auto& one) {
        return !in_order(at) || at.engine().storage().presence(one.first) != Presence::kData;
      });
      if (!in_order(at)) continue;
      for (const FakeStorage::Use& use : at.engine().storage().uses())
        if (at.engine().storage().presence(use.item) == Presence::kData)
          held.try_emplace(use.item, world.now());
      for (const auto& [item, since] : held)
        if (world.now() - since >= kToLearn) tell_others(world, holder, item);
    }
    if (world.settled_since() != kNever && world.now() - world.settled_since() > kSettle)
      look_at_groups(world);
  }

 private:
  struct Host {
    size_t judged = 0;
    std::map<StorageItem, Instant> held_since;                       ///< and in order ever since
    std::map<std::pair<std::string, StorageItem>, Instant> started;  ///< by service id
    std::set<std::pair<size_t, StorageItem>> knows;                  ///< that a host has an item
    std::set<std::pair<std::string, StorageItem>> knows_of_start;    ///< here, by service id
    /// `knows` when it last ordered a start. Docker may carry that out after the host has learnt
    /// more.
    std::map<SlotKey, std::set<std::pair<size_t, StorageItem>>> knew_at_order;
  };

  /// A host whose documents equal the holder's can know what the holder has.
  void tell_others(const World& world, size_t holder, const StorageItem& item) {
    const Node& source = world.host(holder).node();
    // A service that was removed at once may leave a folder that the host never got to note.
    const bool named = std::ranges::any_of(source.catalog().services(), [&](const auto& service) {
      const auto start = hosts_[holder].started.find({service.second->id, item});
      if (start == hosts_[holder].started.end() || world.now() - start->second < kToLearn)
        return false;
      hosts_[holder].knows_of_start.insert(start->first);
      return true;
    });
    if (!named && item.kind == StorageItem::Kind::kPath) return;
    for (size_t other = 0; other < world.size(); ++other)
      if (in_order(world.host(other)) &&
          world.host(other).node().documents().root() == source.documents().root())
        hosts_[other].knows.emplace(holder, item);
  }

  void judge(World& world, size_t host, const FakeStorage::Use& use) {
    const SimHost& at = world.host(host);
    Host& known = hosts_[host];
    const bool first = known.started.try_emplace({use.service_id, use.item}, world.now()).second;
    if (at.is_clone() || moved_.contains({use.service_id, at.id()})) return;
    const auto starts = [&] { return at.name() + " starts " + use.slot.text(); };
    const bool lost = use.was_empty && known.knows_of_start.contains({use.service_id, use.item});
    expect(world, "data still there", !lost,
           [&] { return starts() + " although its " + use.item.text() + " is gone"; });
    // Where it has run before is its home, even if another host has a copy by now.
    if (!first || own_copies(at, use.slot.service)) return;
    const auto order = known.knew_at_order.find(use.slot);
    const auto& knew = order == known.knew_at_order.end() ? known.knows : order->second;
    const auto elsewhere = std::ranges::find_if(knew, [&](const auto& copy) {
      return copy.first != host && copy.second == use.item &&
             world.host(copy.first).engine().storage().presence(use.item) == Presence::kData;
    });
    expect(world, "first starts", !use.was_empty || elsewhere == knew.end(), [&] {
      return starts() + " on an empty " + use.item.text() + "; " +
             world.host(elsewhere->first).name() + " has it";
    });
  }

  void look_at_groups(World& world) {
    const std::vector<size_t> live = world.live();
    if (live.empty()) return;
    const SimHost& viewer = world.host(live.front());
    const auto& services = viewer.node().catalog().services();
    std::map<std::string, std::set<size_t>> hosts_of;
    for (const auto& [slot, hosts] : world.running())
      hosts_of[slot.service].insert(hosts.begin(), hosts.end());
    std::map<StorageItem, std::set<size_t>> writers;
    for (const auto& [name, doc] : services) {
      if (doc->spec.failover != Failover::kPinned || own_copies(viewer, name)) continue;
      for (const StorageItem& item : FakeStorage::written_by(doc->spec))
        writers[item].insert(hosts_of[name].begin(), hosts_of[name].end());
    }
    for (const auto& one : writers) {
      const auto warned = [&] {
        return std::ranges::any_of(viewer.node().status(viewer.now()).warnings, [](const auto& w) {
          return w.find("separate copies") != std::string::npos;
        });
      };
      expect(world, "groups", one.second.size() < 2 || (world.was_disturbed() && warned()), [&] {
        return "the writers of " + one.first.text() + " run on " +
               std::to_string(one.second.size()) + " hosts";
      });
    }
  }

  ByHost<Host> hosts_;
  std::set<std::pair<std::string, NodeId>> moved_;  ///< by service id, and where to
};

}  // namespace

std::unique_ptr<Checker> check_storage() {
  return std::make_unique<StorageChecker>();
}

}  // namespace kith::sim
