#include "dashboard/actions.h"

#include <utility>

#include "api/lookup.h"
#include "api/registry_auth.h"
#include "base/json.h"
#include "dashboard/host_move.h"
#include "dashboard/http_reply.h"
#include "dashboard/page_json.h"
#include "placement/constraint.h"

namespace kith {
namespace {

constexpr Duration kActionTimeout = std::chrono::seconds(60);

Answer<void> check_version(const ExchangePtr& exchange, uint64_t current, const std::string& name) {
  const auto seen = number_parameter(exchange, "version", 0, UINT64_MAX);
  if (!seen) return tl::unexpected(seen.error());
  if (*seen == current) return {};
  return refuse(409, name + " was changed in the meantime. Check it, and try again");
}

}  // namespace

void Actions::scale(const ExchangePtr& exchange, const std::string& service) {
  update(exchange, service, "", [&](const ServiceDoc& doc, Json& spec) -> Answer<void> {
    const auto replicas = number_parameter(exchange, "replicas", 0, kMaxReplicas);
    if (!replicas) return tl::unexpected(replicas.error());
    if (doc.spec.mode != ServiceMode::kReplicated)
      return refuse(400, doc.name + " is not a replicated service, so it cannot be scaled");
    spec["Mode"] = {{"Replicated", {{"Replicas", *replicas}}}};
    return {};
  });
}

void Actions::restart(const ExchangePtr& exchange, const std::string& service) {
  update(exchange, service, "", [](const ServiceDoc&, Json& spec) -> Answer<void> {
    Json& count = spec["TaskTemplate"]["ForceUpdate"];
    count = (count.is_number_unsigned() ? count.get<uint64_t>() : 0) + 1;
    return {};
  });
}

void Actions::roll_back(const ExchangePtr& exchange, const std::string& service) {
  update(exchange, service, "&rollback=previous", [](const ServiceDoc& doc, Json&) -> Answer<void> {
    if (doc.previous_json.empty()) return refuse(400, doc.name + " has no previous version");
    return {};
  });
}

void Actions::update(const ExchangePtr& exchange, const std::string& service,
                     const std::string& query, const Change& change) {
  const auto services = cluster_.services();
  const auto found = find_service(services, service);
  if (!found) return send_refusal(exchange, found.error());
  const ServiceEntry& entry = **found;
  if (const auto same = check_version(exchange, entry.version_index, entry.doc.name); !same)
    return send_refusal(exchange, same.error());
  // The stored spec keeps its image pin. The update route restores the registry's credentials.
  auto spec = parse_json(entry.doc.spec_json);
  if (!spec) return send_refusal(exchange, to_api_error(spec.error()));
  hide_registry_auth(*spec);
  if (const auto changed = change(entry.doc, *spec); !changed)
    return send_refusal(exchange, changed.error());
  post(exchange,
       "/services/" + entry.doc.id + "/update?version=" + std::to_string(entry.version_index) +
           query,
       dump(*spec));
}

void Actions::set_availability(const ExchangePtr& exchange, const std::string& host) {
  const auto nodes = cluster_.nodes();
  const auto found = find_node(nodes, host);
  if (!found) return send_refusal(exchange, found.error());
  const NodeEntry& node = **found;
  if (const auto same = check_version(exchange, node.version_index, node.view.name); !same)
    return send_refusal(exchange, same.error());
  post(exchange,
       "/nodes/" + node.view.id.docker_id() +
           "/update?version=" + std::to_string(node.version_index),
       dump({{"Role", role_word(node.view)},
             {"Availability", parameter(exchange, "to")},
             {"Labels", node.view.labels}}));
}

void Actions::move(const ExchangePtr& exchange) {
  post(exchange,
       "/kith/v1/move?slot=" + percent_encode(parameter(exchange, "slot")) +
           "&to=" + percent_encode(parameter(exchange, "to")) + "&keep_writes=1&allow_standby=1",
       {});
}

void Actions::move_host(const ExchangePtr& exchange, const std::string& name) {
  const auto planned = [this, exchange](Answer<HostMove> plan) {
    if (!plan) return send_refusal(exchange, plan.error());
    if (plan->preview.version != parameter(exchange, "version"))
      return send_refusal(exchange, {409,
                                     "This move would now have other consequences than those that "
                                     "were shown. Check them, and try again"});
    post(exchange, "/kith/v1/operations", std::move(plan->operation));
  };
  plan_host_move(cluster_, calls_, name, parameter(exchange, "to"), planned);
}

void Actions::drill(const ExchangePtr& exchange) {
  post(exchange, "/kith/v1/projects/drill?name=" + percent_encode(parameter(exchange, "name")), {});
}

void Actions::post(const ExchangePtr& exchange, std::string target, std::string body) {
  calls_.ask(cluster_.self(), {"POST", std::move(target), {}, std::move(body)}, kActionTimeout,
             [this, exchange](const Answer<std::string>& answer) {
               if (!answer)
                 return send_private(exchange, answer.error().status,
                                     message_json(answer.error().message));
               changed_();
               send_private(exchange, 200, answer->empty() ? "{}" : *answer);
             });
}

}  // namespace kith
