#include "api/restores/restore_api.h"

#include "api/error.h"
#include "api/exchange.h"
#include "api/registry_auth.h"
#include "base/json.h"
#include "probes/cluster_view.h"
#include "snapshots/restic/restore_listing.h"
#include "snapshots/restic/restore_steps.h"
#include "snapshots/restic/snapshot_state.h"

namespace kith {
namespace {

void answer_step(const ExchangePtr& exchange, const Result<Json>& result) {
  if (result) return exchange->send_json(200, dump(*result));
  const Error& error = result.error();
  if (error.code == ErrorCode::kUnavailable)
    return exchange->send_json(200, dump({{"wait", error.message}}));
  refuse_with(exchange, error);
}

RestoreSteps::Options step_options(const ExchangePtr& exchange) {
  return {query_of(exchange, "folder"),
          query_of(exchange, "path"),
          query_of(exchange, "cwd"),
          query_of(exchange, "image"),
          registry_auth_in(exchange->request().headers.get("X-Registry-Auth")).value_or(""),
          std::strtoll(query_of(exchange, "budget").c_str(), nullptr, 10)};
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
  answer_step(exchange,
              Json{{"restores", records},
                   {"snapshots", snapshot_status(cluster_, read_now().wall).state},
                   {"second_snapshots", snapshot_status(cluster_, read_now().wall, true).state},
                   {"reader", reader},
                   {"data_hosts", data_hosts}});
}

void RestoreApi::step(const ExchangePtr& exchange, const std::string& name) {
  if (name != "record" && (cluster_.storage() == nullptr || cluster_.engine_socket().empty()))
    return exchange->send_error(409,
                                "this host has no Docker, and so no data. Use a host with Docker");
  if (name == "files") return list_files(exchange);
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
    if (const auto steps = weak.lock())
      steps->take(name, *record, step_options(exchange), std::bind_front(answer_step, exchange));
  });
}

void RestoreApi::list_files(const ExchangePtr& exchange) {
  if (listings_->size() >= kMaxListings)
    return exchange->send_error(503, "too many listings are under way. Try again later");
  const auto forget = [weak = std::weak_ptr(listings_), key = exchange.get()](bool) {
    if (const auto listings = weak.lock()) listings->erase(key);
  };
  const auto write = [exchange, forget](const std::string& line, bool last) {
    const bool reads = exchange->write(line);
    if (last) exchange->end(), forget(true);
    return reads;
  };
  const auto record = restore_record_from_json(query_of(exchange, "record"));
  const auto lines =
      record ? steps_->list_files(*record, step_options(exchange), write) : fail(record.error());
  if (!lines) return refuse_with(exchange, lines.error());
  (*listings_)[exchange.get()] = *lines;
  exchange->on_abort(forget);
  exchange->on_drain([weak = std::weak_ptr(*lines)] {
    if (const auto listing = weak.lock()) listing->resume();
  });
  exchange->begin(200, {{"Content-Type", "application/json"}});
}

}  // namespace kith
