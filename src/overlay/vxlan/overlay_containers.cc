// OverlayDriver: the containers on a host's networks: who they are, and putting them back.

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "io/http.h"
#include "overlay/plan/engine_name.h"
#include "overlay/vxlan/overlay_driver.h"
#include "state/ingress.h"

namespace kith {

/// Somebody took the bridge away: whoever was on it is put on the new one, as they were.
void OverlayDriver::rejoin(HostNetwork& network, const EngineNetwork& engine) {
  network.moves.clear();
  if (!containers_) return;
  for (const HostContainer& container : *containers_)
    for (const Attachment& attachment : container.attachments)
      if (container.running && attachment.network == engine.id)
        network.moves.push_back(
            {container.id, attachment.address, attachment.mac, attachment.aliases});
}

void OverlayDriver::leave_and_connect(HostNetwork network, EngineNetwork engine, size_t number) {
  if (number >= network.moves.size()) return connect_moved(network);
  const ContainerMove& move = network.moves[number];
  left_.insert_or_assign({network.id, move.container}, move);
  disconnect(engine, move.container,
             [this, network, engine, number] { leave_and_connect(network, engine, number + 1); });
}

void OverlayDriver::evict(const EngineNetwork& network, std::vector<std::string> containers) {
  if (containers.empty()) return delete_network(network);
  const std::string last = containers.back();
  containers.pop_back();
  disconnect(network, last,
             [this, network, containers = std::move(containers)] { evict(network, containers); });
}

void OverlayDriver::disconnect(const EngineNetwork& engine, const std::string& container,
                               std::function<void()> then) {
  const std::string body = R"({"Force":true,"Container":")" + container + "\"}";
  ask("POST", "/networks/" + engine.engine_id + "/disconnect", body,
      [then = std::move(then)](const HttpResponse&) { then(); });
}

bool OverlayDriver::still_elsewhere(const std::string& network, const ContainerMove& move) const {
  const auto on_it = [&](const HostContainer& one) {
    return one.id == move.container &&
           std::ranges::any_of(one.attachments, [&](const Attachment& attachment) {
             return attachment.network == network && attachment.address != move.address;
           });
  };
  return containers_ && std::ranges::any_of(*containers_, on_it);
}

/// The engine's network is made anew, for another part of the subnet. Containers of services have
/// been told to stop; the others are put on it again.
void OverlayDriver::leave_slice(const HostNetwork& network, const EngineNetwork& old) {
  tell_down(network.id, "");
  for (const ContainerMove& move : network.moves) {
    if (!still_elsewhere(network.id, move)) continue;
    if (!leaving_.insert({network.id, move.container}).second) continue;
    left_.insert_or_assign({network.id, move.container}, move);
    return disconnect(old, move.container, [this, network, old] { leave_slice(network, old); });
  }
  ask("DELETE", "/networks/" + old.engine_id, "", [this, network, old](const HttpResponse& answer) {
    if (answer.status != 204 && answer.status != 404) {  // somebody is still on it
      troubled_ = true;
      return next_network();
    }
    remove_devices(network.bridge, network.port);
    std::erase_if(engine_networks_,
                  [&](const EngineNetwork& one) { return one.engine_id == old.engine_id; });
    make_network(network);
  });
}

/// Containers that are about to end keep the engine's old network, and with it the name or the
/// subnet of the new one. Until that is a fault, whoever wants the new one waits for it.
void OverlayDriver::wait_for_end(const EngineNetwork& old, const HostNetwork& network) {
  troubled_ = true;
  const Instant now = read_now().mono;
  if (now - kept_out_.try_emplace(network.id, now).first->second >= kOldMayStay) {
    std::string on_it;
    if (containers_)
      for (const HostContainer& container : *containers_)
        if (container.running &&
            std::ranges::find(container.attachments, old.id, &Attachment::network) !=
                container.attachments.end())
          on_it += " " + container.name;
    tell_down(network.id, "network " + network.name + ": an older network " + old.name +
                              " is still in its place on this host: " +
                              (on_it.empty() ? "restart Docker, which does not let go of it"
                                             : "disconnect the containers on it:" + on_it));
  }
  next_network();
}

/// Also those that an earlier pass took off it, and could not put back.
void OverlayDriver::connect_moved(const HostNetwork& network) {
  const auto at = left_.lower_bound({network.id, ""});
  if (at == left_.end() || at->first.first != network.id) return next_network();
  ContainerMove move = at->second;
  for (const ContainerMove& newer : network.moves)
    if (newer.container == move.container) move = newer;
  const Json body = {{"Container", move.container},
                     {"EndpointConfig",
                      {{"IPAMConfig", {{"IPv4Address", move.address.text()}}},
                       {"MacAddress", move.mac.text()},
                       {"Aliases", move.aliases}}}};
  ask("POST",
      "/networks/" +
          percent_encode(engine_network_name(network.name, suffixed_.contains(network.name))) +
          "/connect",
      body.dump(), [this, network, container = move.container](const HttpResponse& answer) {
        const bool gone = answer.status == 404 && answer.body.find(container) != std::string::npos;
        if (answer.status == 200 || gone) {
          left_.erase({network.id, container});
          if (!gone) tell_up(network.id);  // with another port
          return connect_moved(network);
        }
        troubled_ = true;  // and tried again by the next pass
        tell(NetworkTrouble{
            network.id,
            "network " + network.name + ": container " + container.substr(0, 12) +
                " cannot be put on it again: " + engine_words(answer.status, answer.body)});
        next_network();
      });
}

void OverlayDriver::list_containers() {
  // A network that this pass made is not in the list yet, nor is anybody on it.
  if (engine_networks_.empty()) return tell_containers({});
  Json networks = Json::array();
  for (const EngineNetwork& network : engine_networks_) {
    networks.push_back(network.engine_id);
    networks.push_back(network.name);  // a container that never ran has no id of it yet
  }
  const std::string filters = Json{{"network", networks}}.dump();
  ask("GET", "/containers/json?all=1&filters=" + percent_encode(filters), "",
      [this](const HttpResponse& answer) {
        auto containers = answer.status == 200
                              ? host_containers(answer.body, engine_networks_)
                              : Result<std::vector<HostContainer>>(fail("no list"));
        if (!containers) return finish(false);
        look_into(std::move(*containers), 0);
      });
}

/// The engine's list tells no host names, aliases or namespaces.
void OverlayDriver::look_into(std::vector<HostContainer> containers, size_t number) {
  for (; number < containers.size(); ++number) {
    HostContainer& container = containers[number];
    const bool on_ingress =
        container.running &&
        std::ranges::count(container.attachments, kIngressId, &Attachment::network) != 0;
    if (!container.task_id.empty() && !on_ingress) continue;
    const auto known = looked_into_.find(container.id);
    if (known == looked_into_.end() || known->second.first != container) break;
    container = known->second.second;
  }
  if (number == containers.size()) {
    std::erase_if(looked_into_, [&](const auto& one) {
      return !std::ranges::binary_search(containers, one.first, {}, &HostContainer::id);
    });
    return tell_containers(std::move(containers));
  }
  HttpRequest request = made("GET", "/containers/" + containers[number].id + "/json", "");
  const auto take = [this, containers = std::move(containers),
                     number](const Result<HttpResponse>& answer) {
    std::vector<HostContainer> all = containers;
    HostContainer& container = all[number];
    const HostContainer listed = container;
    const bool told = answer && (answer->status == 200 || answer->status == 404);
    if (told && answer->status == 200) add_names(answer->body, engine_networks_, container);
    if (told)
      looked_into_.insert_or_assign(container.id, std::pair(listed, container));
    else
      troubled_ = true;  // one that the engine cannot tell of keeps nobody else waiting
    look_into(std::move(all), number + 1);
  };
  call_ = client_.request(std::move(request), {.timeout = kInspect}, take);
}

void OverlayDriver::tell_containers(std::vector<HostContainer> containers) {
  if (!containers_ || *containers_ != containers) {
    containers_ = containers;
    tell(HostContainers{std::move(containers)});
  }
  finish(true);
}

}  // namespace kith
