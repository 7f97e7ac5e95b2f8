#include "protected_host/definition.h"

#include <algorithm>

#include "base/json.h"
#include "state/in_place_json.h"

namespace kith::protected_host {
namespace {

/// A range of ports must not fill the unit's document.
constexpr size_t kMaxSummaryPorts = 24;
constexpr size_t kMaxSummarySites = 64;

/// What its owner can change without a new container. The rest of a body varies with its state.
Json changeable(const Container& one) {
  const Json body = Json::parse(one.body, nullptr, false);
  Json out = Json::array({one.name, one.networks});
  for (const auto& setting : field(body, {"HostConfig"}).items())
    for (const char* kind : {"RestartPolicy", "Cpu", "NanoCpus", "Memory", "Pids", "BlkioWeight"})
      if (setting.key().starts_with(kind) && !setting.value().empty())
        out.push_back(setting.value());
  return out;
}

Container follow_one(const Container* before, const Inspected& now, bool owner_decides) {
  const bool same = before != nullptr && before->id == now.id;
  // A stopped container shows less of its endpoints. Only the owner runs `docker update`.
  if (same && !owner_decides && (!now.active() || changeable(*before) == changeable(now)))
    return *before;
  Container out = static_cast<const Container&>(now);
  if (same) out.injected = std::max(before->injected, now.injected);
  if (same && out.image.key.empty()) out.image = before->image;
  // A copy that came from another host has no digest.
  if (before != nullptr && out.image.digest.empty() && out.image.key == before->image.key &&
      out.image.name == before->image.name)
    out.image.digest = before->image.digest;
  if (same && !before->twins.empty() && changeable(*before) == changeable(now))
    out.twins = before->twins;
  const bool undecided =
      !owner_decides || now.state == Inspected::State::kCreated || !now.error.empty();
  out.wanted = now.active() || (undecided && before != nullptr && before->wanted);
  out.sound = now.state == Inspected::State::kRunning && now.health != Health::kUnhealthy;
  return out;
}

}  // namespace

KITH_JSON(Container, id, name, service, replica, body, of_host, image, tag, mounts, copied,
          networks, ports, sites, partners, depends_on, restarts, wanted, sound, twins, injected)
KITH_JSON(NetworkOrigin, address, lan, vlan, trunk, trunk_lan, stand_in)
KITH_JSON(Definition, format, author, address, folder, containers, networks, volumes, tags, items,
          files, writes_share, links, hosts_own, origins, hosts_tags, entry_links, hosts_entries,
          disks)

UnitProject Definition::summary() const {
  UnitProject out{.folder = folder,
                  .items = items,
                  .files = files,
                  .writes_share = writes_share,
                  .links = links};
  for (const Container& one : containers) {
    out.containers.insert(one.name);
    if (!one.image.key.empty()) out.images.insert(one.image);
    if (one.wanted) out.ports.insert(one.ports.begin(), one.ports.end());
    if (one.wanted) out.sites.insert(one.sites.begin(), one.sites.end());
    out.runs = out.runs || one.wanted;
  }
  for (const auto& [name, image] : tags) out.images.insert(image);
  while (out.ports.size() > kMaxSummaryPorts) out.ports.erase(std::prev(out.ports.end()));
  while (out.sites.size() > kMaxSummarySites) out.sites.erase(std::prev(out.sites.end()));
  return out;
}

std::set<std::string> Definition::needed_images(
    const std::function<bool(const std::string&)>& exists) const {
  std::set<std::string> out;
  for (const Container& one : containers)
    if (exists(one.id)) out.insert(one.image.key);
  for (const auto& [tag, image] : tags)
    if (std::ranges::count(containers, tag, &Container::tag) == 0) out.insert(image.key);
  return out;
}

const Container* Definition::find(const std::string& id) const {
  const auto at = std::ranges::find(containers, id, &Container::id);
  return at == containers.end() ? nullptr : &*at;
}

std::string to_json(const Definition& definition) {
  return json_text(definition);
}

Result<Definition> definition_from_json(std::string_view json) {
  auto out = from_json_text<Definition>(json, "the record of its containers");
  if (out && out->format > Definition::kFormat)
    return fail(ErrorCode::kInvalid, "a newer kith has recorded its containers. Upgrade this host");
  return out;
}

std::vector<Container> follow(std::span<const Container> before,
                              std::span<const Inspected* const> now,
                              const OwnerDecides& owner_decides) {
  std::map<std::string, const Inspected*> newest;
  for (const Inspected* one : now)
    if (const Inspected*& known = newest[one->replica]; !known || known->created < one->created)
      known = one;
  std::vector<Container> out;
  for (const auto& [replica, one] : newest) {
    const auto earlier = std::ranges::find(before, replica, &Container::replica);
    out.push_back(
        follow_one(earlier == before.end() ? nullptr : &*earlier, *one, owner_decides(one->id)));
  }
  for (const Container& one : before)
    if (!newest.contains(one.replica) && !owner_decides(one.id)) out.push_back(one);
  std::ranges::sort(out, {}, &Container::replica);
  return out;
}

bool stops_one(std::span<const Container> before, std::span<const Container> after) {
  return std::ranges::any_of(before, [&](const Container& one) {
    const auto next = std::ranges::find(after, one.replica, &Container::replica);
    return one.wanted && (next == after.end() || !next->wanted);
  });
}

bool needs(const Inspected& one, const Inspected& other) {
  return one.partners.contains(other.name) ||
         (one.project == other.project && one.depends_on.contains(other.service));
}

bool start_waits_for(const Inspected& one, const Inspected& other, bool owed, Duration waited) {
  using namespace std::chrono_literals;
  if (!needs(one, other) || waited >= 5min) return false;
  if (owed) return true;
  const auto condition = one.depends_on.find(other.service);
  if (condition == one.depends_on.end() || !other.active()) return false;
  if (condition->second == "service_completed_successfully") return true;
  // The first probe may be minutes away, and at a boot Docker starts such a container at once.
  return condition->second == "service_healthy" && other.health == Health::kStarting &&
         (!one.restarts || waited < 3s);
}

}  // namespace kith::protected_host
