// Of a majority service no slot ever runs twice at one instant, whatever goes wrong, and no
// container runs again after another has. Only `kith start --alone` lifts that, for one host, until
// that host has a lease again.

#include <map>
#include <set>
#include <string>

#include "checker.h"
#include "world.h"

namespace kith::sim {
namespace {

class LeaseChecker final : public Checker {
 public:
  LeaseChecker() : Checker("leases") {}

  void stepped(World& world, size_t host) override {
    const SimHost& at = world.host(host);
    const uint64_t changes = at.engine().changes() * 2 + (at.up() ? 1 : 0);
    if (std::exchange(looked_at_[host], changes) == changes) return;
    std::map<SlotKey, std::string> where;
    for (size_t i = 0; i < world.size(); ++i) {
      if (!world.host(i).up()) continue;
      for (const ContainerInfo* container : world.host(i).engine().running()) {
        if (container->run_until == kNever) continue;
        if (excused(world, i, *container)) {
          count("copies that run alone");
          seen_.erase(container->task_id);
          continue;
        }
        std::string& hosts = where[container->slot];
        if (hosts == world.host(i).name() && starts_first(world.host(i), container->slot)) continue;
        const bool alone = hosts.empty();
        hosts += (alone ? "" : " and ") + world.host(i).name();
        expect(world, "leased copies", alone,
               [&] { return container->slot.text() + " runs at one instant on " + hosts; });
        if (seen_.insert(container->task_id).second) newest_[container->slot] = container->task_id;
        expect(world, "leased terms", newest_[container->slot] == container->task_id, [&] {
          return container->slot.text() + " runs again on " + world.host(i).name() +
                 " after another holder";
        });
      }
    }
  }

 private:
  /// Its owner has asked that the two tasks of an update overlap. They share their host's lease.
  static bool starts_first(const SimHost& host, const SlotKey& slot) {
    if (!host.agent_up()) return false;
    const auto& services = host.node().catalog().services();
    const auto at = services.find(slot.service);
    return at != services.end() && at->second->shared_writer && at->second->spec.update.start_first;
  }

  /// A host without an agent is judged by its last record.
  bool excused(const World& world, size_t host, const ContainerInfo& container) {
    bool& alone = alone_[container.task_id];
    if (!world.host(host).agent_up()) return alone;
    const Node& node = world.host(host).node();
    const CopySet* set = node.work().storage().copy_set_of(container.slot);
    if (set != nullptr && set->alone == node.self()) return alone = true;
    // One that has lost to another history is being stopped.
    return alone = alone && (set == nullptr || set->host != node.self());
  }

  std::map<std::string, bool> alone_;  ///< by task id
  ByHost<uint64_t> looked_at_;
  std::set<std::string> seen_;  ///< task ids
  std::map<SlotKey, std::string> newest_;
};

}  // namespace

std::unique_ptr<Checker> check_leases() {
  return std::make_unique<LeaseChecker>();
}

}  // namespace kith::sim
