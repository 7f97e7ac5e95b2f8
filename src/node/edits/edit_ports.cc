#include "node/edits/edit_ports.h"

#include <algorithm>

#include "overlay/plan/traffic.h"
#include "state/ingress.h"

namespace kith {

Result<std::string> with_free_ports(const std::string& spec_json, const Catalog& catalog,
                                    const OwnPorts& own) {
  return with_ports(spec_json, [&](const std::string& protocol, uint16_t number) {
    if (own.has(protocol, number)) return true;
    PortSpec wanted;
    wanted.protocol = protocol;
    wanted.published = number;
    return std::ranges::any_of(catalog.services(), [&](const auto& service) {
      return std::ranges::any_of(service.second->spec.ports,
                                 [&](const PortSpec& port) { return clash(wanted, port); });
    });
  });
}

Status check_ports(const ServiceDoc& service, const ServiceDoc* before, const Catalog& catalog,
                   const OwnPorts& own) {
  if (auto free = check_own_ports(service.spec, before, own); !free) return free;
  for (const auto& [name, other] : catalog.services())
    if (other->id != service.id)
      if (auto free = check_ports(service.spec, before, *other); !free) return free;
  return {};
}

std::optional<CreateNetwork> needs_ingress(const Edit& edit, const Catalog& catalog) {
  if (network_by_id(catalog.networks(), kIngressId)) return std::nullopt;
  std::string spec_json;
  if (const auto* create = std::get_if<CreateService>(&edit)) {
    spec_json = create->spec_json;
  } else if (const auto* update = std::get_if<UpdateService>(&edit)) {
    spec_json = update->spec_json;
    for (const auto& [name, service] : catalog.services())
      if (update->rollback && service->id == update->id) spec_json = service->previous_json;
  }
  const auto spec = spec_json.empty() ? Result<ServiceSpec>() : parse_service_spec(spec_json);
  if (!spec || !uses_ingress(*spec)) return std::nullopt;
  CreateNetwork out;
  out.network.name = kIngressNetwork;
  return out;
}

std::vector<std::string> lost_ports(const Catalog& catalog) {
  std::vector<std::string> out;
  for (const auto& [service, port, owner] : clashing_ports(catalog.services())) {
    const std::string target = std::to_string(port->target);
    out.push_back("service " + service->name + ": port " + std::to_string(port->published) + "/" +
                  port->protocol + " is already published by service " + owner->name +
                  ", which is older. Choose another port: docker service update --publish-rm " +
                  target + " --publish-add published=OTHER,target=" + target +
                  (port->host_mode ? ",mode=host " : " ") + service->name);
  }
  return out;
}

}  // namespace kith
