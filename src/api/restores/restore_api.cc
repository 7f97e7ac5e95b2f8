#include "api/restores/restore_api.h"

#include "api/error.h"
#include "base/json.h"
#include "cluster/cluster_view.h"
#include "snapshots/restic/restore_steps.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {
namespace {

void answer_step(const ExchangePtr& exchange, const Result<Json>& result) {
  if (result) return exchange->send_json(200, dump(*result));
  const Error& error = result.error();
  if (error.code == ErrorCode::kUnavailable)
    return exchange->send_json(200, dump({{"wait", error.message}}));
  exchange->send_error(to_api_error(error).status, error.message);
}

}  // namespace

RestoreApi::RestoreApi(Loop& loop, Cluster& cluster)
    : cluster_(cluster), steps_(std::make_shared<RestoreSteps>(loop, cluster)) {}

void RestoreApi::list(const ExchangePtr& exchange) const {
  Json records = Json::object();
  for (const auto& [project, record] : restore_records(cluster_))
    records[project] = Json::parse(to_json(record));
  // A witness has no Docker to run restic in.
  std::string reader;
  size_t data_hosts = 0;
  for (const NodeEntry& node : cluster_.nodes()) {
    if (!node.view.runs_tasks) continue;
    ++data_hosts;
    if (node.view.liveness == Liveness::kAlive && (node.self || reader.empty()))
      reader = node.view.id.docker_id();
  }
  answer_step(exchange, Json{{"restores", records},
                             {"snapshots", snapshot_status(cluster_, read_now().wall).state},
                             {"reader", reader},
                             {"data_hosts", data_hosts}});
}

void RestoreApi::step(const ExchangePtr& exchange, const std::string& name) {
  if (name != "record" && (cluster_.storage() == nullptr || cluster_.engine_socket().empty()))
    return exchange->send_error(409, "a witness cannot run restic. Use a host with Docker");
  exchange->collect(kMaxActionBody, [&cluster = cluster_, weak = std::weak_ptr(steps_), exchange,
                                     name](const Bytes& body) {
    const auto record = restore_record_from_json(as_text(body));
    if (!record) return answer_step(exchange, fail(record.error()));
    // The command of 0.3.0 takes the steps itself, and writes the record before each.
    if (const Status free = name == "record"
                                ? operations_of(cluster).check(Activity::kRestore, record->project)
                                : Status{};
        !free)
      return answer_step(exchange, fail(free.error()));
    const std::string* folder = exchange->request().query_value("folder");
    if (const auto steps = weak.lock())
      steps->take(name, *record, folder == nullptr ? "" : *folder,
                  std::bind_front(answer_step, exchange));
  });
}

}  // namespace kith
