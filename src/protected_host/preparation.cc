#include "protected_host/preparation.h"

#include <algorithm>

#include "base/defects.h"
#include "base/json.h"
#include "protected_host/standby_verdict.h"

namespace kith::protected_host {
namespace {

constexpr Duration kWithdrawalRetry = std::chrono::seconds(5);

/// Also a stopped one whose network of that name was pruned.
bool has_container_on(const DockerView& docker, const std::string& network) {
  return std::ranges::any_of(
      docker.containers, [&](const auto& one) { return one.second.networks.contains(network); });
}

/// Whether the network hides no route of this host, and its removal undoes all that it has done.
/// A trial has only options of that kind.
bool is_harmless_network(const Json& request, const HostTraits& host) {
  const Json trial = Json::parse(network_trial(dump(request), {}));
  for (const auto& option : field(request, {"Options"}).items())
    if (option.key() != "com.docker.network.enable_ipv4" &&
        field(trial, {"Options", option.key().c_str()}) != option.value())
      return false;
  for (const Json& range : field(request, {"IPAM", "Config"}))
    for (const auto& [route, card] : host.routes)
      if (const auto subnet = Ipv4Prefix::parse(text_at(range, "Subnet"));
          subnet && subnet->overlaps(route))
        return false;
  const std::string driver = text_at(request, "Driver");
  return (driver.empty() || driver == "bridge") && field(request, {"EnableIPv6"}) != true;
}

}  // namespace

void Preparation::advance(Step& step, const UnitOrder& order, UnitMemory& memory,
                          const std::function<void()>& commit) {
  withdrawing_since_ = kNever;
  if (acted_) return;
  const DockerView& docker = step.sight.docker;
  Destination to{docker};
  std::map<std::string, Definition> copies;
  for (const std::string& name : *order.coming)
    if (const auto* copy = step.definition(standby_copy_of(order.unit->definition(name)));
        copy != nullptr && *copy) {
      copies.emplace(name, **copy);
      to.arriving.insert(name);
    }
  if (step.asks()) return;
  acted_ = true;
  const std::string id =
      memory.preparation.empty() ? std::to_string(step.now.wall.ms) : memory.preparation;
  Create plan;
  for (const auto& [name, network] : plan_networks(to, copies)) {
    Json request = Json::parse(network.request, nullptr, false);
    if (network.action != Provision::Action::kCreate || !request.is_object() ||
        has_container_on(docker, name) || !is_harmless_network(request, docker.host))
      continue;
    request["Labels"][kPreparedLabel] = id;
    plan.networks[name] = {Provision::Action::kCreate, dump(request)};
  }
  if (plan.networks.empty()) return;
  memory.preparation = id;
  if (!defective(Defect::kPreparationUnrecorded)) commit();
  step.add(std::move(plan));
}

void Preparation::withdraw(Step& step, UnitMemory& memory,
                           const std::optional<std::set<std::string>>& needed) {
  if (memory.preparation.empty()) return;
  const DockerView& docker = step.sight.docker;
  withdrawing_since_ = std::min(withdrawing_since_, step.now.mono);
  Create plan;
  for (const auto& [name, network] : docker.networks)
    if (network.preparation == memory.preparation && !has_container_on(docker, name) &&
        !(needed && needed->contains(name)))
      plan.networks[name] = {Provision::Action::kRemove};
  if (!plan.networks.empty()) {
    if (!std::exchange(acted_, true)) step.add(std::move(plan));
  } else if (needed || step.now.mono >= withdrawing_since_ + kLateRemains) {
    memory.preparation.clear();
    withdrawing_since_ = kNever;
  }
}

Instant Preparation::next_deadline(Instant now) const {
  return withdrawing_since_ == kNever ? kNever : now + kWithdrawalRetry;
}

}  // namespace kith::protected_host
