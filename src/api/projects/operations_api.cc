#include "api/projects/operations_api.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "api/error.h"
#include "api/exchange.h"
#include "api/lookup.h"
#include "base/json.h"
#include "probes/cluster_view.h"
#include "probes/port_probe.h"
#include "probes/site_probe.h"
#include "projects/hosts/unit_status.h"
#include "projects/operations/drill_plan.h"
#include "projects/operations/drill_record.h"
#include "projects/operations/operation_report.h"
#include "projects/operations/update_plan.h"
#include "projects/places.h"
#include "projects/protection_checks.h"

namespace kith {

struct OperationsApi::PortTrial {
  Operation drill;
  std::map<size_t, std::shared_ptr<void>> probes = {};
};

void OperationsApi::list(const ExchangePtr& exchange) const {
  const std::string project = query_of(exchange, "project");
  const ClusterView view = cluster_view(cluster_);
  std::map<std::string, std::string> progress = cluster_.status().operations;
  JsonList out;
  for (const Operation& one : view.operations.all) {
    if (!project.empty() && one.project != project) continue;
    Json shown = operation_json(one, view, progress[one.id]);
    shown["record"] = to_json(one);
    out.add(shown);
  }
  exchange->send_json(200, out.finish());
}

void OperationsApi::begin(const ExchangePtr& exchange) {
  exchange->collect(
      kMaxBatch * kMaxActionBody, guard_([this, exchange](const Bytes& body) {
        std::vector<Operation> operations;
        std::istringstream lines{std::string(as_text(body))};
        for (std::string line; std::getline(lines, line);) {
          auto one = operation_from_json(line);
          if (!one) return refuse_with(exchange, one.error());
          if (one->kind == Operation::Kind::kDrill)
            return exchange->send_error(400, "a drill begins with POST /kith/v1/projects/drill");
          if (one->kind == Operation::Kind::kUpdate || one->update != UpdateOrder{})
            return exchange->send_error(400, "an update begins with POST /kith/v1/projects/update");
          operations.push_back(std::move(*one));
        }
        if (operations.empty() ||
            operations.size() > (operations.front().by_command() ? 1 : kMaxBatch))
          return exchange->send_error(400, "post one command, or 1 to " +
                                               std::to_string(kMaxBatch) +
                                               " other operations, each on a line");
        check_and_begin(exchange, std::move(operations));
      }));
}

void OperationsApi::check_and_begin(const ExchangePtr& exchange,
                                    std::vector<Operation> operations) {
  const ClusterView before = cluster_view(cluster_);
  if (std::ranges::none_of(operations, [&](const auto& one) { return moves_devices(one, before); }))
    return begin_all(exchange, std::move(operations));
  const auto asked = [this, exchange, all = std::move(operations)] {
    const ClusterView view = cluster_view(cluster_);
    for (const Operation& one : all)
      if (const Status follow = check_devices_follow(one, view); !follow)
        return refuse_with(exchange, follow.error());
    begin_all(exchange, all);
  };
  refresh_evidence(cluster_, guard_(asked), {});
}

void OperationsApi::begin_all(const ExchangePtr& exchange, std::vector<Operation> operations) {
  const Operations present = operations_of(cluster_);
  for (const Operation& one : operations)
    if (const Status free = present.check(activity_of(one.kind), one.project, one.within); !free)
      return refuse_with(exchange, free.error());
  if (query_of(exchange, "dry_run") == "1") return exchange->send_json(200, "[]\n");
  const bool attaches = operations.front().by_command();
  const auto begun = [this, exchange, attaches](const Result<std::string>& ids) {
    if (!ids) return refuse_with(exchange, ids.error());
    Json list = Json::array();
    std::istringstream words(*ids);
    for (std::string id; words >> id;) list.push_back(id);
    if (!attaches) return exchange->send_json(200, dump(list) + "\n");
    const auto gone = guard_([this, id = *ids](bool) {
      cluster_.signal_operation(id, OperationSignal::kGone);
      if (const auto command = commands_.extract(id)) command.mapped()->abort();
    });
    commands_[*ids] = exchange;
    exchange->on_abort(gone);
    exchange->begin(200, {{"Content-Type", "application/x-ndjson"}});
    exchange->write(dump(list) + "\n");
    if (!exchange->open()) gone(true);
  };
  cluster_.begin_operations(std::move(operations), guard_(begun));
}

void OperationsApi::signal(const ExchangePtr& exchange, const std::string& id,
                           const std::string& word) {
  using enum OperationSignal;
  static const std::map<std::string, OperationSignal> kWords = {
      {"done", kDone}, {"undo", kUndo}, {"drop", kDrop}};
  if (!kWords.contains(word)) return exchange->send_error(404, "page not found");
  cluster_.signal_operation(id, kWords.at(word));
  exchange->send_json(200, "{}");
}

void OperationsApi::cancel(const ExchangePtr& exchange) {
  const std::string project = query_of(exchange, "project");
  const Operations present = operations_of(cluster_);
  const Operation* one = present.latest(project);
  if (one == nullptr || !present.live(*one))
    return cluster_.dismiss_operations(
        project,
        [exchange, name = one == nullptr ? project : one->subject().text()](const Status& done) {
          if (!done && done.error().code == ErrorCode::kNotFound)
            return exchange->send_error(404, name + " has no operation to cancel");
          done ? exchange->send_json(200, "{}") : refuse_with(exchange, done.error());
        });
  if (one->attached() && one->kind != Operation::Kind::kDeploy)
    return refuse_with(exchange, present.check(Activity::kEject, project).error());
  if (one->owner != cluster_.self()) return forward_(exchange, one->owner);
  cluster_.signal_operation(one->id, OperationSignal::kCancel);
  exchange->send_json(200, dump({{"id", one->id}}));
}

void OperationsApi::drill(const ExchangePtr& exchange) {
  if (query_of(exchange, "name").empty())
    return exchange->send_error(400, "name: say which project to drill");
  refresh_evidence(cluster_, guard_([this, exchange] { try_drill(exchange); }), {});
}

void OperationsApi::try_drill(const ExchangePtr& exchange) {
  const ClusterView view = cluster_view(cluster_);
  const Project project = project_named(view, query_of(exchange, "name"));
  if (const auto& last = project.last_drill; last && drill_runs(*last, view))
    return last->home == view.self ? exchange->send_json(200, dump(drill_json(*last, view)))
                                   : forward_(exchange, last->home);
  if (const CopySet* set = project.set;
      set != nullptr && set->phase == CopySet::Phase::kServing && set->primary != view.self)
    return forward_(exchange, set->primary);
  if (trials_.contains(project.name))
    return exchange->send_error(409, "another drill is about to begin. Try again in a moment");
  auto planned = plan_drill(project, view);
  if (!planned) return refuse_with(exchange, planned.error());
  if (planned->drill.ports.empty()) return begin_drill(exchange, std::move(*planned));
  PortTrial& trial = *(trials_[project.name] = std::make_shared<PortTrial>(PortTrial{*planned}));
  for (size_t i = 0; i < trial.drill.drill.ports.size(); ++i) {
    DrillPort& port = trial.drill.drill.ports[i];
    const Endpoint to = drill_endpoint(port, view.self, view);
    const auto done = [this, exchange, &trial, &port, i](PortAnswer answer) {
      port.before = answer;
      trial.probes.erase(i);
      if (trial.probes.empty())
        begin_drill(exchange, trials_.extract(trial.drill.project).mapped()->drill);
    };
    if (port.site.empty())
      trial.probes[i] = std::make_shared<PortProbe>(loop_, to, PortAnswer::kServes, done);
    else
      trial.probes[i] =
          std::make_shared<SiteProbe>(loop_, to, port.site, [&port, done](uint16_t status) {
            port.status = status;
            done(site_answer(port, status));
          });
  }
}

void OperationsApi::begin_drill(const ExchangePtr& exchange, Operation drill) {
  if (const Status open = check_drill_ports(drill, cluster_view(cluster_)); !open)
    return refuse_with(exchange, open.error());
  cluster_.begin_operations({std::move(drill)},
                            guard_([this, exchange](const Result<std::string>& id) {
                              id ? last_drill(exchange) : refuse_with(exchange, id.error());
                            }));
}

void OperationsApi::last_drill(const ExchangePtr& exchange) const {
  const ClusterView view = cluster_view(cluster_);
  const auto last = project_named(view, query_of(exchange, "name")).last_drill;
  exchange->send_json(200, dump(last ? drill_json(*last, view) : Json()));
}

void OperationsApi::update(const ExchangePtr& exchange) {
  UpdateOrder asked{.member = query_of(exchange, "name"),
                    .without_backup = query_of(exchange, "without_backup") == "1",
                    .home = query_of(exchange, "home"),
                    .docker_config = query_of(exchange, "docker_config"),
                    .retries = query_of(exchange, "retry") == "1"};
  for (const auto& [key, value] : exchange->request().query)
    if (key == "image") asked.tags.insert(value);
  asked.min_age =
      std::chrono::seconds(std::max(0, std::atoi(query_of(exchange, "min_age").c_str())));
  Duration patience = Operation{}.patience;
  for (const auto& [key, span] : {std::pair("watch", &asked.watch), {"timeout", &patience}}) {
    const std::string text = query_of(exchange, key);
    const int seconds = std::atoi(text.c_str());
    if (text.empty()) continue;
    if (std::to_string(seconds) != text || seconds < 1 ||
        std::cmp_greater(seconds, kLongestUpdateWaitS))
      return exchange->send_error(400, key + (": '" + text) +
                                           "' is no number of seconds from 1 to " +
                                           std::to_string(kLongestUpdateWaitS));
    *span = std::chrono::seconds(seconds);
  }
  const ClusterView view = cluster_view(cluster_);
  const bool of_host = query_of(exchange, "services") != "1";
  const auto project = project_to_update(asked.member, of_host, view);
  if (!project) return refuse_with(exchange, project.error());
  const UpdateSeat seat =
      update_seat({.project = project->name, .of_host = of_host, .update = asked}, *project, view);
  if (seat.ready && seat.host != view.self) return forward_(exchange, seat.host);
  exchange->collect(kMaxActionBody, guard_([this, exchange, asked, patience](const Bytes& body) {
                      begin_update(exchange, asked, patience, as_text(body));
                    }));
}

void OperationsApi::begin_update(const ExchangePtr& exchange, UpdateOrder asked, Duration patience,
                                 std::string_view pins) {
  const bool of_host = query_of(exchange, "services") != "1";
  if (const Json posted = parse_json(pins).value_or(Json()); !of_host && posted.is_object())
    for (const auto& one : posted.items()) asked.pins[one.key()] = dump(one.value());
  if (!of_host && asked.pins.empty())
    return exchange->send_error(400, "the body must be a JSON object with each service's new pin");
  const ClusterView view = cluster_view(cluster_);
  const auto project = project_to_update(asked.member, of_host, view);
  auto planned = project ? plan_update(*project, std::move(asked), view) : fail(project.error());
  if (!planned) return refuse_with(exchange, planned.error());
  planned->patience = patience;
  cluster_.begin_operations({std::move(*planned)}, [exchange](const Result<std::string>& id) {
    id ? exchange->send_json(200, dump({{"id", *id}})) : refuse_with(exchange, id.error());
  });
}

void OperationsApi::places(const ExchangePtr& exchange) const {
  if (cluster_.storage() == nullptr) return exchange->send_error(404, "page not found");
  const ClusterView view = cluster_view(cluster_);
  const std::string name = query_of(exchange, "to");
  const auto to = find_node(view.nodes, name.empty() ? view.self.docker_id() : name);
  if (!to) return refuse_with(exchange, to.error());
  const Project project = project_named(view, query_of(exchange, "name"));
  exchange->send_json(200, dump(places_json(project, view, (*to)->view)));
}

}  // namespace kith
