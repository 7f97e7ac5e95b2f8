#include "api/docker/docker_api.h"
#include "api/docker/docker_json.h"
#include "api/docker/versions.h"
#include "api/filters.h"
#include "api/health/manager_socket.h"
#include "api/health/unsent_writes.h"
#include "api/lookup.h"
#include "api/names.h"
#include "api/projects/stack_settings.h"
#include "api/registry_auth.h"
#include "api/validate/home_check.h"
#include "api/validate/posted_data.h"
#include "api/validate/service_validate.h"
#include "base/json.h"
#include "placement/constraint.h"
#include "projects/service_view.h"
#include "state/swarm_import.h"

namespace kith {
namespace {

constexpr Duration kMaxLeave =
    kLongestHandover + std::chrono::minutes(2);  ///< its tasks have to stop

struct NodeUpdate {
  Availability availability = Availability::kActive;
  std::map<std::string, std::string> labels;
};

Answer<NodeUpdate> parse_node_update(const std::string& body, const NodeView& node) {
  const auto json = parse_json(body);
  if (!json) return refuse(400, json.error().message);
  NodeUpdate out;
  const std::string role = text_of(member(*json, "Role"));
  if (role != "manager" && node.role == NodeRole::kBoth)
    return refuse(501, "kith has no managers and no workers: every node can manage the cluster");
  if (role != "manager" && role != "worker") return refuse(400, "invalid Role: \"" + role + "\"");
  if (role != role_word(node)) out.labels[kSwarmRoleLabel] = role;
  const std::string availability = text_of(member(*json, "Availability"));
  if (availability == "pause") {
    out.availability = Availability::kPause;
  } else if (availability == "drain") {
    out.availability = Availability::kDrain;
  } else if (availability != "active") {
    return refuse(400, "invalid Availability: \"" + availability + "\"");
  }
  const Json* labels = member(*json, "Labels");
  if (labels == nullptr || labels->is_null()) return out;
  if (!labels->is_object()) return refuse(400, "Labels: must be a map from string to string");
  for (const auto& [name, value] : labels->items()) {
    if (!value.is_string()) return refuse(400, "Labels: must be a map from string to string");
    // A change of the role's label outranks `Role`, which a client posts back as it has read it.
    const auto before = node.labels.find(name);
    if (before == node.labels.end() || before->second != value.get<std::string>())
      out.labels.erase(name);
    out.labels.emplace(name, value.get<std::string>());
  }
  return out;
}

/// Its containers say all by one output, without frames.
bool has_terminal(const ServiceDoc& doc) {
  const auto spec = parse_json(doc.spec_json);
  const Json* at = spec ? &*spec : nullptr;
  for (const char* key : {"TaskTemplate", "ContainerSpec", "TTY"})
    if (at != nullptr) at = member(*at, key);
  return at != nullptr && at->is_boolean() && at->get<bool>();
}

}  // namespace

void DockerApi::list_nodes(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  const auto some = filter_nodes(cluster_.nodes(), *filters);
  if (!some) return reply(call.exchange, some.error());
  reply(call.exchange, 200, nodes_json(*some));
}

void DockerApi::inspect_node(const Call& call, const NodeEntry& node) {
  reply(call.exchange, 200, node_json(node));
}

void DockerApi::update_node(const Call& call, const NodeEntry& node) {
  const auto index = version_in(call.query("version"), "node");
  if (!index) return reply(call.exchange, index.error());
  collect(call, [this, exchange = call.exchange, view = node.view,
                 index = *index](const std::string& body) {
    auto update = parse_node_update(body, view);
    if (!update) return reply(exchange, update.error());
    const auto is_other_manager = [&](const NodeEntry& other) {
      return other.view.id != view.id && other.view.role == NodeRole::kManager;
    };
    if (const auto role = update->labels.find(kSwarmRoleLabel);
        view.role == NodeRole::kManager && role != update->labels.end() &&
        role->second != "manager" && std::ranges::none_of(cluster_.nodes(), is_other_manager))
      return reply(exchange, {400, view.name + " is the last manager, which services with " +
                                       "node.role==manager need. Promote another node first"});
    cluster_.update_node(view.id, index, update->availability, std::move(update->labels),
                         [this, exchange](const Status& status) {
                           if (!status) return reply(exchange, update_error(status.error()));
                           reply(exchange, 200, "");
                         });
  });
}

void DockerApi::remove_node(const Call& call, const NodeEntry& node) {
  const NodeId id = node.view.id;
  // A witness runs nothing, so it is removed also while it is up.
  const bool force = docker_bool(call.query("force")) || node.view.witness;
  const bool ban = docker_bool(call.query("ban"));  // only `kith node rm --force` asks for it
  const auto remove = [this, exchange = call.exchange, id, force, ban](
                          bool leaving, const std::string& fault = {}) {
    cluster_.remove_node(
        id, ban, [this, exchange, force, id, leaving, fault](const Status& status) {
          if (status) return reply(exchange, 200, "");
          if (status.error().code != ErrorCode::kConflict)
            return reply(exchange, to_api_error(status.error()));
          std::string why = "node " + id.docker_id();
          if (leaving)
            why += " has not left yet" +
                   (fault.empty() ? ": its" : " (" + fault + "). If it was told to, its") +
                   " tasks take their time to stop; repeat this later, or stop its agent";
          else if (force)
            why = status.error().message;
          else
            why += " is not down and can't be removed";
          reply(exchange, {400, "rpc error: code = FailedPrecondition desc = " + why});
        });
  };
  const bool up =
      node.view.liveness == Liveness::kAlive || node.view.liveness == Liveness::kSuspect;
  const auto refused = [this, exchange = call.exchange, id] {
    const std::string why = unsent_writes(cluster_, id);
    if (!why.empty())
      reply(exchange, {409, "the node was not removed: " + why +
                                ". To give those writes up, start on the standby with `kith move`, "
                                "or ban the node with `kith node rm --force`"});
    return !why.empty();
  };
  // An agent that has restarted since cannot tell a host that left from one that failed.
  const bool left = node.view.liveness == Liveness::kLeft || !node.info || node.info->hands_over;
  if (!up && left && !ban && refused()) return;
  if (!force || ban || !up || node.self || node.view.witness) return remove(false);
  // It hands its work over first; its answer may be lost as it goes.
  HttpClient client(loop_, "node " + node.view.name, [this, id] { return cluster_.reach(id); });
  leaving_[call.exchange] =
      client.request({"POST", "/kith/v1/leave", {{"Host", "docker"}}, {}}, {.timeout = kMaxLeave},
                     [this, exchange = call.exchange, remove, refused,
                      already_leaves = left](const Result<HttpResponse>& answer) {
                       if (answer && answer->status == 409 && !already_leaves)
                         reply(exchange, {409, message_in(answer->body)});
                       else if (!refused())
                         remove(true, !answer                     ? answer.error().message
                                      : answer->status / 100 == 2 ? ""
                                                                  : message_in(answer->body));
                       leaving_.erase(exchange);
                     });
}

void DockerApi::inspect_service(const Call& call, const ServiceEntry& service) {
  const ServiceView view{.defaults = docker_bool(call.query("insertDefaults")), .status = false};
  // Only the progress of a global service's update depends on its tasks.
  const bool needs_tasks = is_global(service.doc.spec) && !service.doc.rollout.none();
  const auto tasks =
      needs_tasks ? cluster_.service_tasks(service.doc.name) : std::vector<TaskRecord>();
  reply(call.exchange, 200, service_json(service, tasks, read_now().wall, view));
}

void DockerApi::remove_service(const Call& call, const ServiceEntry& service) {
  cluster_.remove_service(service.doc.id, [this, exchange = call.exchange](const Status& status) {
    if (!status) return reply(exchange, to_api_error(status.error()));
    reply(exchange, 200, "");
  });
}

void DockerApi::service_logs(const Call& call, const ServiceEntry& service) {
  logs(call, service, {});
}

void DockerApi::list_services(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  const auto some = filter_services(cluster_.services(), *filters);
  if (!some) return reply(call.exchange, some.error());
  const ServiceView view{.defaults = docker_bool(call.query("insertDefaults")),
                         .status = docker_bool(call.query("status"))};
  reply(call.exchange, 200, services_json(*some, cluster_.tasks(), read_now().wall, view));
}

void DockerApi::settle_spec(const ExchangePtr& exchange, const std::string& spec_json,
                            std::string auth, std::optional<ServiceDoc> before, Body then) {
  const auto pinned = [this, exchange, then = std::move(then)](Answer<std::string> spec) {
    if (!spec) return reply(exchange, spec.error());
    then(std::move(*spec));
  };
  // Only `docker service update` of client 29 sends this value, and it looks up no digest.
  const std::string* rollback = exchange->request().query_value("rollback");
  const bool maybe_image = rollback != nullptr && *rollback == "none";
  settle_networks(exchange, spec_json,
                  [this, auth = std::move(auth), before = std::move(before), maybe_image,
                   pinned](std::string spec) {
                    images_.pin(with_registry_auth(std::move(spec), auth), before, maybe_image,
                                pinned);
                  });
}

void DockerApi::create_service(const Call& call) {
  collect(call, [this, exchange = call.exchange](const std::string& body) {
    const std::string name =
        generated_name(static_cast<uint64_t>(read_now().wall.ms) + generated_names_++);
    auto checked = StackSettings(cluster_).apply(check_new_service(body, name));
    if (!checked) return reply(exchange, checked.error());
    checked->json = with_manager_socket(checked->json, cluster_);
    if (const Status free = may_start(cluster_, checked->json); !free)
      return reply(exchange, to_api_error(free.error()));
    if (auto there = check_data_of(checked->json, cluster_); !there)
      return reply(exchange, there.error());
    const auto auth = registry_auth_in(exchange->request().headers.get("X-Registry-Auth"));
    if (!auth) return reply(exchange, auth.error());
    const auto done = [this, exchange, name = checked->name,
                       warnings =
                           spec_warnings(checked->json, cluster_)](const Result<std::string>& id) {
      if (id) deploys_.changed(*id, 0);
      if (id)
        return reply(exchange, 201,
                     warnings.empty() ? id_json(*id) : dump({{"ID", *id}, {"Warnings", warnings}}));
      if (id.error().code != ErrorCode::kConflict) return reply(exchange, to_api_error(id.error()));
      reply(exchange, {409,
                       "rpc error: code = AlreadyExists desc = name conflicts with an "
                       "existing object: service " +
                           name + " already exists"});
    };
    settle_spec(exchange, checked->json, *auth, std::nullopt,
                [this, done](std::string spec) { cluster_.create_service(std::move(spec), done); });
  });
}

void DockerApi::update_service(const Call& call, const ServiceEntry& service) {
  const auto index = version_in(call.query("version"), "service");
  if (!index) return reply(call.exchange, index.error());
  const std::string option = call.query("rollback");
  const bool rollback = option == "previous";
  if (!rollback && !option.empty() && option != "none")
    return reply(call.exchange, {400, "unrecognized rollback option " + option});
  if (rollback && service.doc.previous_json.empty())
    return reply(call.exchange, {400, "rpc error: code = FailedPrecondition desc = service " +
                                          service.doc.id + " does not have a previous spec"});
  if (rollback) {
    const std::string& previous = service.doc.previous_json;
    if (const Status free = may_start(cluster_, previous); !free)
      return reply(call.exchange, to_api_error(free.error()));
    if (auto there = check_data_of(previous, cluster_); !there)
      return reply(call.exchange, there.error());
    if (auto kept = check_homes(previous, service.doc, cluster_.nodes()); !kept)
      return reply(call.exchange, kept.error());
    if (const auto spec = parse_service_spec(previous);
        spec &&
        spec->labels.contains(kProtectedLabel) != service.doc.spec.labels.contains(kProtectedLabel))
      return reply(call.exchange, {400, "the last update of " + service.doc.name +
                                            " changed the protection of its project. Undo that "
                                            "with `kith protect` or `kith protect --off`"});
  }
  const bool from_previous = call.query("registryAuthFrom") == "previous-spec";
  collect(call, [this, exchange = call.exchange, doc = service.doc, index = *index, rollback,
                 from_previous](const std::string& body) {
    const auto update = [this, exchange, id = doc.id, before = doc.generation, index,
                         rollback](std::string spec) {
      const std::string answer = dump({{"Warnings", spec_warnings(spec, cluster_)}});
      cluster_.update_service(id, index, std::move(spec), rollback,
                              [this, exchange, answer, id, before](const Status& status) {
                                if (!status) return reply(exchange, update_error(status.error()));
                                deploys_.changed(id, before);
                                reply(exchange, 200, answer);
                              });
    };
    if (rollback) return update({});
    auto checked = StackSettings(cluster_).apply(check_service_update(body, doc));
    if (!checked) return reply(exchange, checked.error());
    if (const Status free = may_start(cluster_, checked->json); !free)
      return reply(exchange, to_api_error(free.error()));
    if (auto kept = check_homes(checked->json, doc, cluster_.nodes()); !kept)
      return reply(exchange, kept.error());
    if (auto there = check_data_of(checked->json, cluster_); !there)
      return reply(exchange, there.error());
    auto auth = registry_auth_in(exchange->request().headers.get("X-Registry-Auth"));
    if (!auth) return reply(exchange, auth.error());
    // Without new ones the old stay, those of which spec the client may say.
    if (auth->empty()) *auth = registry_auth_of(from_previous ? doc.previous_json : doc.spec_json);
    settle_spec(exchange, checked->json, *auth, doc, update);
  });
}

void DockerApi::list_tasks(const Call& call) {
  const auto filters = Filters::parse(call.query("filters"));
  if (!filters) return reply(call.exchange, filters.error());
  const std::vector<std::string>& keys = filters->values("service");
  const auto services =
      keys.size() == 1 ? cluster_.services_matching(keys.front()) : cluster_.services();
  const bool of_one = keys.size() == 1 && services.size() == 1;
  auto all = of_one ? cluster_.service_history(services.front().doc.name) : cluster_.history();
  // Only a client that waits for a service to converge asks for what is up to date.
  mark_surplus(all, filters->has("_up-to-date"));
  if (std::ranges::any_of(filters->values("_up-to-date"), docker_bool)) {
    hide_ruled_out(all, services, cluster_.nodes());
    show_pending_updates(all, services);
  }
  const auto some = filter_tasks(std::move(all), *filters, services, cluster_.nodes());
  if (!some) return reply(call.exchange, some.error());
  reply(call.exchange, 200, tasks_json(*some, services, cluster_.networks()));
}

void DockerApi::task_or_logs(const Call& call) {
  // A whole id names the service. The record may be one that the history leaves out.
  const auto recorded = cluster_.task(std::string(call.segment(1)));
  auto all = recorded ? cluster_.service_history(recorded->slot.service) : cluster_.history();
  mark_surplus(all, false);
  auto task = find_task(all, call.segment(1));
  if (!task && recorded) task = &*recorded;
  if (!task) return reply(call.exchange, task.error());
  const auto services = cluster_.services_matching((*task)->service_id);
  if (call.path.size() == 2)
    return reply(call.exchange, 200, task_json(**task, services, cluster_.networks()));
  const auto service = find_service(services, (*task)->service_id);
  if (service) return logs(call, **service, (*task)->id);
  not_found(call);
}

void DockerApi::logs(const Call& call, const ServiceEntry& service, const std::string& task) {
  auto query = LogQuery::parse(call.exchange->request());
  if (!query) return reply(call.exchange, query.error());
  query->service = service.doc.id;
  query->task = task;
  query->tty = has_terminal(service.doc);
  logs_.open(call.exchange, std::move(*query), LogStreams::Reach::kCluster);
}

}  // namespace kith
