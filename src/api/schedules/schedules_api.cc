#include "api/schedules/schedules_api.h"

#include "api/lookup.h"
#include "api/schedules/schedule_status.h"
#include "base/json.h"
#include "schedules/service_schedule.h"
#include "state/schedule_labels.h"

namespace kith {

void send_schedules(const Cluster& cluster, const ExchangePtr& exchange) {
  Json out = Json::array();
  for (const ScheduleStatus& status : schedule_statuses(cluster, read_now().wall)) {
    Json& one = out.emplace_back(to_json(status));
    if (status.last) one["last"]["output"] = status.last->output;
  }
  exchange->send_json(200, dump(out));
}

void request_scheduled_run(Cluster& cluster, const std::string& service,
                           const ExchangePtr& exchange) {
  const std::vector<ServiceEntry> services = cluster.services_matching(service);
  const auto found = find_service(services, service);
  if (!found) return exchange->send_error(found.error().status, found.error().message);
  const ServiceDoc& doc = (*found)->doc;
  if (doc.spec.schedule.cron.empty())
    return exchange->send_error(409, doc.name + " has no label " + kScheduleLabel);
  if (schedule_stopped(doc.spec))
    return exchange->send_error(409, doc.name + " is stopped. Run `kith start`, or scale it to 1");
  const uint64_t number = service_runs(doc, cluster.actions(kScheduleActions)).count() + 1;
  const ActionRecord request = run_request(doc, cluster.self(), number);
  cluster.write_action(request.name, request.body, [exchange, number](const Status& written) {
    if (!written) return exchange->send_error(503, written.error().message);
    exchange->send_json(200, dump({{"number", number}}));
  });
}

}  // namespace kith
