#include "api/projects/on_copy_api.h"

#include "api/error.h"
#include "probes/cluster_view.h"
#include "projects/hosts/unit_on_copy.h"
#include "projects/hosts/unit_plan.h"

namespace kith {

void start_on_copy(Cluster& cluster, const ExchangePtr& exchange,
                   const std::function<void(const NodeId&)>& forward) {
  const auto refuse_start = [exchange](const Error& error) {
    exchange->send_error(to_api_error(error).status, error.message);
  };
  const std::string* project = exchange->request().query_value("project");
  if (project == nullptr) return exchange->send_error(400, "project: say which project to start");
  const ClusterView view = cluster_view(cluster);
  const auto host = on_copy_host(*project, view);
  if (!host) return refuse_start(host.error());
  // The owner has agreed to one host's copy.
  if (const std::string* on = exchange->request().query_value("on");
      on != nullptr && *on != view.name_of(*host))
    return exchange->send_error(409, "the projects run on " + view.name_of(*host) + ", not on " +
                                         *on + ". Run the command again");
  if (*host != view.self) return forward(*host);
  const auto rehearsed = [&cluster, exchange, refuse_start,
                          name = *project](const Result<std::string>& verdicts) {
    const ClusterView now = cluster_view(cluster);
    const auto start = verdicts ? plan_on_copy(name, now, *verdicts) : fail(verdicts.error());
    if (!start) return refuse_start(start.error());
    if (exchange->request().method != "POST") return exchange->send_json(200, start->json);
    const ServiceEntry& service = *start->service;
    cluster.update_service(service.doc.id, service.version_index,
                           with_unit(service.doc.spec_json, start->next), false,
                           [exchange, refuse_start, json = start->json](const Status& stored) {
                             stored ? exchange->send_json(200, json) : refuse_start(stored.error());
                           });
  };
  cluster.rehearse(on_copy_rehearsal(*project, view), rehearsed);
}

}  // namespace kith
