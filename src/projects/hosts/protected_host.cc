#include "projects/hosts/protected_host.h"

#include "base/json_fields.h"

namespace kith {

KITH_FIELDS(ContainerPort, protocol, address, published, target)
KITH_FIELDS(ProtectedContainer, name, id, service, image, state, health, status, ports,
            proxy_labels, failure)
KITH_FIELDS(HostFinding, code, text, passing)
KITH_FIELDS(ProtectedProject, name, folder, state, protection, fate, host, behind, lag_ms, backlog,
            findings, stopped, containers, sites, data, sync)
KITH_FIELDS(LastFailover, from, to, at_ms, lost_ms, current, loss, no_commit)
KITH_FIELDS(ProtectedHost, name, service, home, runs_on, standbys, address, state, protection,
            failover, lost_host, story, outlook, risks, last_failover, returns_at_ms, operation,
            excluded, projects)

Json to_json(const ProtectedHost& host) {
  return json_fields::write(host);
}

std::vector<ProtectedHost> protected_hosts_from(const Json& answer) {
  std::vector<ProtectedHost> out;
  json_fields::read(answer, out);
  return out;
}

}  // namespace kith
