#include "people.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

namespace kith::sim::people {
namespace {

constexpr size_t kMostReplicas = 9;  ///< or as many as there are hosts
constexpr size_t kFlood = EditQueue::kMaxQueuedEdits + 100;
constexpr std::array kServices = {"s0",  "s1",   "s2",     "s3",     "s4",      "s5",
                                  "job", "each", "stored", "linked", "by-hand", "chore"};

constexpr std::array kStoredServices = {"stored", "stored",  "sharer",
                                        "sharer", "sidecar", "configured"};

/// As the API hands a spec on: with the network's id for its name. False: there is no such network.
bool resolve(const Node& node, std::string& spec) {
  const size_t at = spec.find(R"("net")");
  if (at == std::string::npos) return true;
  const auto network = node.catalog().networks().find("net");
  if (network == node.catalog().networks().end()) return false;
  spec.replace(at + 1, network->first.size(), network->second->id);
  return true;
}

/// False: it lacks its network.
bool try_create(World& world, size_t host, std::string spec) {
  if (!world.host(host).agent_up() || !resolve(world.host(host).node(), spec)) return false;
  (void)world.edit(host, CreateService{spec});
  return true;
}

void create(World& world, size_t host, const std::string& spec) {
  if (try_create(world, host, spec)) return;
  NewNetwork network;
  network.name = "net";
  (void)world.edit(host, CreateNetwork{network});
  world.at(std::chrono::milliseconds(100), [&world, host, spec] { try_create(world, host, spec); });
}

void send(World& world, size_t host, Edit update) {
  if (resolve(world.host(host).node(), std::get<UpdateService>(update).spec_json))
    (void)world.edit(host, std::move(update));
}

bool votes(const Node& viewer, const NodeId& id) {
  return std::ranges::any_of(viewer.documents().list(kVotersPrefix), [&](const Document* document) {
    const auto list = voters_from(document->key, document->body);
    return list && std::ranges::binary_search(list->voters, id);
  });
}

void edit_named(World& world, size_t host, const std::string& name, Rng& rng) {
  if (!world.host(host).agent_up()) return;
  const std::string image = "image:" + std::to_string(rng.below(4));
  const auto replicas = static_cast<uint32_t>(rng.below(std::max(world.size(), kMostReplicas)));
  const auto& services = world.host(host).node().catalog().services();
  const auto known = services.find(name);
  if (known == services.end())
    return create(world, host, with_wishes(world, World::spec(name, replicas, image), rng));
  if (rng.chance(1, 4)) return (void)world.edit(host, RemoveService{known->second->id});
  if ((name == "stored" || name == "sharer") && rng.chance(1, 3)) {
    const SlotKey slot{name, 1 + replicas / 2, {}};
    return (void)world.edit(host, MoveHome{slot, world.host(rng.below(world.size())).id()});
  }
  // An update that fails, where that is not gone over.
  const bool stops = name == "s1" || name == "s2" || name == "s3";
  const std::string next = stops && rng.chance(1, 3) ? "bad:1" : image;
  auto update =
      world.edit_of(host, name, replicas, rng.chance(1, 2) ? std::optional(next) : std::nullopt);
  std::get<UpdateService>(*update).rollback = !stops && rng.chance(1, 6);
  std::string& spec = std::get<UpdateService>(*update).spec_json;
  spec = with_wishes(world, spec, rng);
  send(world, host, std::move(*update));
}

void add_label(std::string& spec, const std::string& label, const std::string& value) {
  const std::string entry = "\"" + label + "\":\"" + value + "\"";
  const std::string labels = R"("Labels":{)";
  if (const size_t at = spec.find(labels); at != std::string::npos)
    spec.insert(at + labels.size(), entry + ",");
  else
    spec.insert(1, labels + entry + "},");
}

}  // namespace

std::string ranked_spec(const std::string& name, uint32_t replicas, int32_t priority, int64_t gib) {
  std::string spec = World::spec(name, replicas, "nginx");
  add_label(spec, kPriorityLabel, std::to_string(priority));
  return spec.insert(
      spec.find(R"("ContainerSpec")"),
      R"("Resources":{"Reservations":{"MemoryBytes":)" + std::to_string(gib << 30) + "}},");
}

void edit_ranked_service(World& world, size_t host, Rng& rng) {
  constexpr std::array kRanked = {"s0", "s1", "s2", "s3", "s4", "s5", "each", "stored", "by-hand"};
  if (!world.host(host).agent_up()) return;
  const size_t which = rng.below(kRanked.size());
  const std::string name = kRanked.at(which);
  const std::string spec = ranked_spec(
      name, static_cast<uint32_t>(1 + rng.below(name == "stored" ? 1 : 3)),
      static_cast<int32_t>(rng.below(5)) - 2, static_cast<int64_t>(1 + (which + world.seed()) % 5));
  auto update = world.edit_of(host, name, {}, {});
  if (!update) return create(world, host, spec);
  auto& edit = std::get<UpdateService>(*update);
  if (rng.chance(1, 8)) return (void)world.edit(host, RemoveService{edit.id});
  edit.spec_json = spec;
  send(world, host, std::move(*update));
}

std::string with_wishes(const World& world, std::string spec, Rng& rng) {
  if (rng.chance(1, 4) && spec.find("Global") == std::string::npos)
    add_label(spec, kPreferLabel,
              (rng.chance(3, 4) ? "node.hostname==" : "node.hostname!=") +
                  world.host(rng.below(world.size())).name());
  if (rng.chance(1, 4)) add_label(spec, kApartLabel, kServices[rng.below(kServices.size())]);
  return spec;
}

void edit_service(World& world, size_t host, Rng& rng) {
  edit_named(world, host, kServices[rng.below(kServices.size())], rng);
}

void edit_stored_service(World& world, size_t host, Rng& rng) {
  edit_named(world, host, kStoredServices[rng.below(kStoredServices.size())], rng);
}

// All of one service as it stands: the first that is stored wins, the rest are refused as stale.
void flood(World& world, size_t host, Rng& rng) {
  if (!world.host(host).agent_up()) return;
  const auto& services = world.host(host).node().catalog().services();
  if (services.empty()) return;
  const std::string name =
      std::next(services.begin(), static_cast<ptrdiff_t>(rng.below(services.size())))->first;
  for (size_t i = 0; i < kFlood; ++i)
    if (auto update = world.edit_of(host, name, {}, {})) send(world, host, std::move(*update));
}

void rotate_key(World& world, size_t host, Rng& rng) {
  KeyEdit rotation;
  rotation.what = KeyEdit::kRotate;
  rotation.fresh = draw_key(rng);
  (void)world.edit(host, rotation);
}

void set_availability(World& world, size_t host, size_t of, Availability availability) {
  if (!world.host(host).agent_up()) return;
  UpdateNode update;
  update.node = world.host(of).id();
  update.expected_index = index_of(world.host(host).node().documents(), roster_key(update.node));
  update.availability = availability;
  (void)world.edit(host, update);
}

std::optional<NodeId> remove_the_down(World& world, size_t host) {
  if (!world.host(host).agent_up()) return std::nullopt;
  const Node& node = world.host(host).node();
  std::vector<NodeId> down;
  for (const auto& [id, entry] : node.catalog().roster())
    if (node.work().hidden(id)) down.push_back(id);
  // By mistake one that lives, but no voter: to remove those is to swear that they are gone.
  std::optional<NodeId> mistaken;
  for (const NodeId& id : down) {
    if (world.index_of(id)) {
      if (mistaken || votes(node, id)) continue;
      mistaken = id;
    }
    (void)world.edit(host, RemoveNode{id});
  }
  return mistaken;
}

}  // namespace kith::sim::people
