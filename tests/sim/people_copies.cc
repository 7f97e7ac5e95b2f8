#include <array>

#include "failover/copy_moves.h"
#include "people.h"

namespace kith::sim::people {

std::string copied_spec(const std::string& name, uint32_t copies, uint32_t replicas,
                        const std::string& image) {
  const auto volume = [](const std::string& source) {
    return R"({"Type":"volume","Source":")" + source + R"(","Target":"/)" + source + R"("})";
  };
  std::string labels = R"("io.kith.volume-copies":")" + std::to_string(copies) +
                       R"(","io.kith.volume-interval":"1s","io.kith.volume-delay":"8s")";
  if (name == "quorum" || name == "peer") labels += R"(,"io.kith.failover":"majority")";
  if (name == "hasty") labels += R"(,"io.kith.failover":"eager")";
  const std::string mounts = name == "mate"   ? volume("kept")
                             : name == "peer" ? volume("quorum")
                                              : volume(name) + "," + volume(name + "-log");
  return R"({"Name":")" + name + R"(","Labels":{)" + labels +
         R"(},"TaskTemplate":{"ContainerSpec":{"Image":")" + image + R"(","Mounts":[)" + mounts +
         R"(]}},"Mode":{"Replicated":{"Replicas":)" + std::to_string(replicas) + "}}}";
}

void edit_copied_service(World& world, size_t host, Rng& rng) {
  constexpr std::array kCopied = {"kept", "kept", "mate", "quorum", "peer", "hasty", "moved"};
  if (!world.host(host).agent_up()) return;
  const std::string name = kCopied.at(rng.below(kCopied.size()));
  const bool optional = name == "mate" || name == "peer" || name == "moved";
  const uint32_t copies = optional ? (rng.chance(1, 5) ? 2 : 1) : rng.chance(1, 4) ? 3 : 2;
  const Node& node = world.host(host).node();
  const auto service = node.catalog().services().find(name);
  const uint64_t what = rng.below(20);
  const size_t to = rng.below(world.size());
  const std::string who = world.host(host).name() + ": " + name;
  if (service == node.catalog().services().end()) {
    world.tell(who + " is created with " + std::to_string(copies) + " copies");
    (void)world.edit(host, CreateService{with_wishes(world, copied_spec(name, copies), rng)});
  } else if (what < 15) {
    world.tell(who + " is moved to " + world.host(to).name() + (what < 2 ? " with --no-copy" : ""));
    (void)world.edit(host, MoveSlot{{name, 1, {}}, world.host(to).id(), what < 2});
  } else if (what < 19) {
    const uint32_t replicas = rng.chance(1, 5) ? 0 : 1;
    world.tell(who + " is updated to " + std::to_string(copies) + " copies and " +
               std::to_string(replicas) + " replicas");
    (void)world.edit(
        host, UpdateService{
                  service->second->id, index_of(node.documents(), service_key(name)),
                  copied_spec(name, copies, replicas, "nginx:" + std::to_string(rng.below(3)))});
  } else {
    world.tell(who + " is removed");
    (void)world.edit(host, RemoveService{service->second->id});
  }
}

void start_alone(World& world, size_t host) {
  if (!world.host(host).agent_up()) return;
  std::vector<SlotKey> slots;
  const FailoverInput input = world.host(host).node().failover_input();
  for (const CopySet& set : input.plan.copy_sets)
    if (may_need_alone_start(input.storage, set)) slots.push_back(set.slot());
  for (const SlotKey& slot : slots) {
    world.tell(world.host(host).name() + ": " + slot.service + " is started alone");
    (void)world.edit(host, StartAlone{slot});
  }
}

}  // namespace kith::sim::people
