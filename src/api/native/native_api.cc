#include "api/native/native_api.h"

#include <algorithm>
#include <charconv>

#include "api/exchange.h"
#include "api/filters.h"
#include "api/health/faults.h"
#include "api/health/health_json.h"
#include "api/health/unattended.h"
#include "api/health/unsent_writes.h"
#include "api/images/resolve_api.h"
#include "api/lookup.h"
#include "api/native/check_api.h"
#include "api/native/conflicts_api.h"
#include "api/native/metrics.h"
#include "api/native/native_json.h"
#include "api/native/public_view.h"
#include "api/projects/files_api.h"
#include "api/projects/on_copy_api.h"
#include "api/projects/project_json.h"
#include "base/json.h"
#include "base/time_text.h"
#include "cluster/cluster_storage.h"
#include "history/entries.h"
#include "history/incidents.h"
#include "probes/cluster_view.h"
#include "projects/overview.h"
#include "projects/protection_checks.h"
#include "report/answers.h"

namespace kith {
namespace {

constexpr std::string_view kPrefix = "/kith/v1/";
constexpr size_t kMaxChecked = 16 << 20;  // a stack, with templates of secrets and configs
/// A forecast places everything once per host, and anybody may ask for one.
constexpr Duration kStatsAge = std::chrono::seconds(5);
constexpr Duration kForecastAge = std::chrono::seconds(5);

std::vector<ServiceHealth> health_in(const ClusterView& view) {
  return service_health(view.services, view.tasks, view.nodes,
                        view.placement ? &*view.placement : nullptr, view.now.wall);
}

Cluster::Created key_reply(const ExchangePtr& exchange) {
  return [exchange](const Result<std::string>& id) {
    if (!id) return refuse_with(exchange, to_api_error(id.error()));
    exchange->send_json(200, key_json(*id));
  };
}

// By its id or the beginning of it that no other shares.
Answer<std::string> find_key(const std::vector<KeyEntry>& keys, std::string_view text) {
  std::vector<std::string> found;
  for (const KeyEntry& key : keys)
    if (!text.empty() && key.id.starts_with(text)) found.push_back(key.id);
  if (found.size() == 1) return found.front();
  return refuse(found.empty() ? 404 : 400, "key " + std::string(text) +
                                               (found.empty() ? " not found" : " is ambiguous") +
                                               "; `kith key ls` lists the keys");
}

/// The slots that wait for this node once it has left.
Json pinned_here(const Cluster& cluster) {
  Json out = Json::array();
  for (const ServiceEntry& service : cluster.services()) {
    const ServiceSpec& spec = service.doc.spec;
    if (spec.mode != ServiceMode::kReplicated || spec.failover != Failover::kPinned) continue;
    for (const auto& [index, home] : service.doc.homes)
      if (home == cluster.self() && index <= spec.replicas)
        out.push_back(SlotKey{service.doc.name, index, {}}.text());
  }
  return out;
}

}  // namespace

Answer<SlotKey> parse_slot(std::string_view text, const ClusterReader& cluster) {
  const size_t dot = text.find('.');
  if (dot == text.npos || dot + 1 == text.size())
    return refuse(
        400, "'" + std::string(text) +
                 "' is not a replica. Name one such as web.2, or web.NODE for a global service");
  const auto services = cluster.services_matching(text.substr(0, dot));
  const auto service = find_service(services, text.substr(0, dot));
  if (!service) return tl::unexpected(service.error());
  const std::string_view place = text.substr(dot + 1);
  SlotKey out{(*service)->doc.name, 0, {}};
  const ServiceSpec& spec = (*service)->doc.spec;
  if (!is_global(spec)) {
    const char* const last = place.data() + place.size();
    const auto [end, error] = std::from_chars(place.data(), last, out.index);
    const uint32_t first = is_job(spec) ? 0 : 1;
    if (error != std::errc() || end != last || out.index < first)
      return refuse(400, "'" + std::string(place) + "' is not a replica number of " + out.service +
                             ": the numbers start at " + std::to_string(first));
    return out;
  }
  const auto nodes = cluster.nodes();
  const auto node = find_node(nodes, place);
  if (!node) return tl::unexpected(node.error());
  out.node = (*node)->view.id;
  return out;
}

NativeApi::NativeApi(Loop& loop, Cluster& cluster)
    : cluster_(cluster),
      backups_(loop, cluster),
      events_(loop, cluster),
      logs_(loop, cluster),
      images_(loop, cluster),
      image_fetches_(loop, cluster),
      updates_(loop, cluster),
      update_duties_(loop, cluster),
      storage_(loop, cluster, std::bind_front(&NativeApi::forward, this)),
      copies_(cluster, std::bind_front(&NativeApi::forward, this)),
      operations_(loop, cluster, std::bind_front(&NativeApi::forward, this)),
      hosts_(loop, cluster),
      alerts_(loop, cluster),
      snapshots_(loop, cluster, images_, std::bind_front(&NativeApi::forward, this)),
      restores_(loop, cluster),
      points_(loop, cluster),
      usage_(loop, cluster),
      peers_(loop, {}) {}

bool NativeApi::owns(std::string_view path) {
  return path.starts_with(kPrefix) || path == "/metrics";
}

void NativeApi::tasks(const Call& call, bool containers) {
  const ExchangePtr& exchange = call.exchange;
  const std::string key = query_of(exchange, "service");
  const auto services = key.empty() ? call.view.services() : call.view.services_matching(key);
  std::vector<TaskRecord> tasks;
  if (key.empty()) {
    tasks = call.view.tasks();
  } else {
    const auto service = find_service(services, key);
    if (!service) return refuse_with(exchange, service.error());
    tasks = call.view.service_history((*service)->doc.name);
    std::erase_if(tasks,
                  [&](const TaskRecord& task) { return task.service_id != (*service)->doc.id; });
  }
  exchange->send_json(200, native_tasks_json(tasks, services, call.view.nodes(), containers));
}

void NativeApi::explain(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const auto key = parse_slot(call.argument, call.view);
  if (!key) return refuse_with(exchange, key.error());
  const auto story = call.view.explain(*key);
  if (!story) return refuse_with(exchange, to_api_error(story.error()));
  exchange->send_json(200, explanation_json(*story));
}

void NativeApi::name(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const auto report = call.view.name(call.argument, query_of(exchange, "network"));
  if (!report) return refuse_with(exchange, to_api_error(report.error()));
  exchange->send_json(200, name_json(*report));
}

void NativeApi::events(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  EventOptions options;
  options.headers = {{"Content-Type", "application/x-ndjson"}};
  options.format = [admin = call.access == Access::kAdmin](const ClusterEvent& event) {
    return native_event_json(admin ? event : public_event(event));
  };
  options.follow = docker_bool(query_of(exchange, "follow"));
  options.since = WallTime{0};
  if (const std::string since = query_of(exchange, "since"); !since.empty()) {
    options.since = parse_time(since, read_now().wall);
    if (!options.since)
      return refuse_with(exchange, {400, "since: '" + since +
                                             "' is neither a time (RFC 3339, or "
                                             "seconds since 1970) nor a span such as 10m"});
  }
  events_.open(exchange, std::move(options));
}

void NativeApi::incidents(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const WallTime now = read_now().wall;
  const auto all =
      history::incidents_of(history::accounts_in(cluster_.actions(history::kRecordPrefix)));
  history::Selection selection{.name = query_of(exchange, "name")};
  if (const std::string since = query_of(exchange, "since"); !since.empty()) {
    const auto at = parse_time(since, now);
    if (!at) return exchange->send_error(400, "since: '" + since + "' is not a time, such as 24h");
    selection.since = at->ms;
  }
  if (const std::string& name = selection.name; !name.empty()) {
    const std::vector<ServiceEntry> services = cluster_.services();
    const std::vector<NodeEntry> nodes = cluster_.nodes();
    const NamedProjects projects = named_projects(services);
    for (const ServiceEntry& one : services)
      selection.stacks[one.doc.name] = stack_of(one.doc.spec);
    if (!projects.contains(name)) selection.unit = unit_name_of(name);
    const auto has_name = [&](const NodeEntry& node) { return node.view.name == name; };
    if (!projects.contains(name) && !selection.stacks.contains(name) &&
        std::ranges::none_of(nodes, has_name) && !history::mentions(all, selection))
      return refuse_with(exchange, no_such_subject(name, projects, nodes));
  }
  const bool total = path_segments(exchange->request().path).back() == "downtime";
  exchange->send_json(200, total ? history::downtime_json(all, now.ms, selection)
                                 : history::history_json(all, now.ms, selection));
}

void NativeApi::metrics(const Call& call) {
  if (read_now().mono >= stats_until_)
    return usage_.survey(UsageApi::kLongestSpan, [this, exchange = call.exchange,
                                                  access = call.access](const ClusterStats& stats) {
      stats_ = stats;
      stats_until_ = read_now().mono + kStatsAge;
      handle(exchange, access);
    });
  if (read_now().mono >= forecasts_until_) {
    refresh_evidence(
        cluster_, [] {}, kEvidenceLasts);  // for the next scrape
    const ClusterView view = cluster_view(cluster_);
    if (view.placement) forecasts_ = checked_forecasts(view);
    project_states_ = project_states(health_in(view), describe_protected_hosts(cluster_));
    forecasts_until_ = read_now().mono + kForecastAge;
  }
  const WallTime now = read_now().wall;
  call.exchange->send(200, {{"Content-Type", "text/plain; version=0.0.4; charset=utf-8"}},
                      metrics_text(call.view, cluster_.storage(), forecasts_,
                                   unattended_state(cluster_, now), now, project_states_, stats_));
}

void NativeApi::monitor(const Call& call) {
  const auto answer = [this, exchange = call.exchange] {
    if (read_now().mono >= verdict_until_) {
      const ClusterView view = cluster_view(cluster_);
      std::vector<ServiceHealth> services = health_in(view);
      if (!view.copy_sets().empty()) add_survival(services, checked_forecasts(view));
      verdict_ = monitor_verdict(view.nodes, services, describe_protected_hosts(cluster_),
                                 project_statuses(view));
      verdict_until_ = read_now().mono + kForecastAge;
    }
    exchange->send(verdict_ == kAllWell ? 200 : 503,
                   {{"Content-Type", "text/plain"}, {"Cache-Control", "no-store"}},
                   std::string(verdict_) + "\n");
  };
  read_now().mono < verdict_until_ ? answer() : refresh_evidence(cluster_, answer);
}

void NativeApi::health(const Call& call) {
  const std::string survival = query_of(call.exchange, "survival");
  const bool forecasts = survival.empty() || docker_bool(survival);
  const auto answer = [this, forecasts, exchange = call.exchange] {
    exchange->send_json(200, health_json(cluster_, forecasts, read_now().wall));
  };
  forecasts ? refresh_evidence(cluster_, answer) : answer();
}

void NativeApi::faults(const Call& call) {
  refresh_evidence(cluster_, [this, exchange = call.exchange] {
    JsonList out;
    for (const Fault& fault : current_faults(cluster_, Audience::kAdmin, read_now().wall))
      out.add(answer_json(answer_of(fault)));
    exchange->send_json(200, out.finish());
  });
}

void NativeApi::unattended(const Call& call) {
  call.exchange->send_json(200, dump(to_json(unattended_state(cluster_, read_now().wall))));
}

void NativeApi::host(const Call& call) {
  const auto nodes = cluster_.nodes();
  const auto node = find_node(nodes, call.argument);
  if (!node) return refuse_with(call.exchange, node.error());
  if (!(*node)->self) return forward(call.exchange, (*node)->view.id);
  call.exchange->send_json(200, host_json(cluster_, (*node)->view.name, read_now().wall));
}

bool NativeApi::forwarded(const Call& call) {
  const std::string name = query_of(call.exchange, "node");
  if (name.empty()) return false;
  const auto nodes = cluster_.nodes();
  const auto node = find_node(nodes, name);
  if (node && (*node)->self) return false;
  node ? forward(call.exchange, (*node)->view.id) : refuse_with(call.exchange, node.error());
  return true;
}

void NativeApi::projects(const Call& call) {
  if (forwarded(call)) return;
  refresh_evidence(cluster_, [this, exchange = call.exchange] {
    exchange->send_json(200, dump(projects_json(cluster_, query_of(exchange, "hosts") == "1")));
  });
}

void NativeApi::protected_hosts(const Call& call) {
  if (forwarded(call)) return;
  if (query_of(call.exchange, "verdict") == "0")
    return call.exchange->send_json(200, dump(hosts_json(cluster_)));
  refresh_evidence(cluster_, [this, exchange = call.exchange] {
    exchange->send_json(200, dump(host_verdicts_json(cluster_)));
  });
}

void NativeApi::protect_host(const Call& call) {
  call.exchange->collect(StorageApi::kMaxBody, [this, exchange = call.exchange](const Bytes& body) {
    cluster_.protect_host(std::string(as_text(body)), [exchange](const Result<std::string>& plan) {
      if (plan) return exchange->send_json(200, *plan);
      refuse_with(exchange, plan.error());
    });
  });
}

void NativeApi::rehearse(const Call& call) {
  call.exchange->collect(StorageApi::kMaxBody, [this, exchange = call.exchange](const Bytes& body) {
    cluster_.rehearse(std::string(as_text(body)), [exchange](const Result<std::string>& verdicts) {
      if (verdicts) return exchange->send_json(200, *verdicts);
      refuse_with(exchange, verdicts.error());
    });
  });
}

void NativeApi::on_copy(const Call& call) {
  start_on_copy(cluster_, call.exchange, [&](const NodeId& host) { forward(call.exchange, host); });
}

void NativeApi::conflict(const Call& call) {
  if (forwarded(call)) return;
  const std::string& method = call.exchange->request().method;
  if (method == "POST") return restore_conflict(call.exchange, cluster_, call.argument);
  if (method == "DELETE") return dismiss_conflict(call.exchange, cluster_, call.argument);
  show_conflict(call.exchange, cluster_, call.argument);
}

void NativeApi::logs(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  auto query = LogQuery::parse(exchange->request());
  if (!query) return refuse_with(exchange, query.error());
  query->service = query_of(exchange, "service");
  query->task = query_of(exchange, "task");
  query->tty = docker_bool(query_of(exchange, "tty"));
  if (query->service.empty() && query->task.empty())
    return refuse_with(exchange, {400, "logs: name a service or a task by its id"});
  logs_.open(exchange, std::move(*query), LogStreams::Reach::kHost);
}

void NativeApi::add_key(const Call& call) {
  constexpr size_t kMaxKeyText = 1024;
  call.exchange->collect(kMaxKeyText, [this, done = key_reply(call.exchange)](const Bytes& key) {
    cluster_.add_key(as_text(key), done);
  });
}

void NativeApi::test_paths(const Call& call) {
  cluster_.test_paths();
  call.exchange->send_json(200, "{}");
}

void NativeApi::rotate_keys(const Call& call) {
  cluster_.rotate_keys(key_reply(call.exchange));
}

void NativeApi::use_key(const Call& call) {
  const auto id = find_key(cluster_.keys(), call.argument);
  if (!id) return refuse_with(call.exchange, id.error());
  cluster_.use_key(*id, docker_bool(query_of(call.exchange, "force")), key_reply(call.exchange));
}

void NativeApi::remove_key(const Call& call) {
  const auto id = find_key(cluster_.keys(), call.argument);
  if (!id) return refuse_with(call.exchange, id.error());
  cluster_.remove_key(*id, docker_bool(query_of(call.exchange, "force")), key_reply(call.exchange));
}

void NativeApi::fetch_image(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const auto nodes = cluster_.nodes();
  const auto at = find_node(nodes, call.argument);
  if (!at) return refuse_with(exchange, at.error());
  const std::string image = query_of(exchange, "image");
  const auto from = find_node(nodes, query_of(exchange, "from"));
  if (!from) return refuse_with(exchange, from.error());
  if (image.empty() || (*from)->view.id == (*at)->view.id)
    return refuse_with(exchange, {400, "images: name one, and another node that has it"});
  if ((*at)->view.id != cluster_.self()) return forward(exchange, (*at)->view.id);
  exchange->begin(200, {{"Content-Type", "application/x-ndjson"}});
  auto last = std::make_shared<uint32_t>(101);
  cluster_.fetch_image(
      image, (*from)->view.id,
      [exchange, last](uint32_t percent) {
        if (std::exchange(*last, percent) != percent)
          exchange->write("{\"percent\":" + std::to_string(percent) + "}\n");
      },
      [exchange](const Status& status) {
        exchange->write((status ? std::string("{\"done\":true}")
                                : dump(Json{{"error", status.error().message}})) +
                        "\n");
        exchange->end();
      });
}

void NativeApi::resolve_image(const Call& call) {
  if (const std::string name = query_of(call.exchange, "node"); !name.empty()) {
    const auto nodes = cluster_.nodes();
    const auto node = find_node(nodes, name);
    if (!node) return refuse_with(call.exchange, node.error());
    if (!(*node)->self) return forward(call.exchange, (*node)->view.id);
  }
  answer_resolve(call.exchange, cluster_, images_);
}

void NativeApi::check(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  exchange->collect(kMaxChecked, [this, exchange, what = call.argument](const Bytes& body) {
    const auto answer = check_only(what, std::string(as_text(body)), cluster_);
    if (!answer) return refuse_with(exchange, answer.error());
    exchange->send_json(200, *answer);
  });
}

void NativeApi::backup(const Call& call) {
  backups_.backup(call.exchange);
}

void NativeApi::restore(const Call& call) {
  const auto flag = [&](const char* key) { return docker_bool(query_of(call.exchange, key)); };
  backups_.restore(call.exchange, {flag("dry_run"), flag("force"), flag("skip_unreadable")});
}

/// The node that is to run it takes it over; only of a pinned slot a document says where.
void NativeApi::move(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const auto slot = parse_slot(query_of(exchange, "slot"), cluster_);
  if (!slot) return refuse_with(exchange, slot.error());
  const auto nodes = cluster_.nodes();
  const auto node = find_node(nodes, query_of(exchange, "to"));
  if (!node) return refuse_with(exchange, node.error());
  const auto services = cluster_.services_matching(slot->service);
  const auto service = find_service(services, slot->service);
  if (!service) return refuse_with(exchange, service.error());
  const NodeId to = (*node)->view.id;
  std::vector<std::string> binds;
  for (const auto& [key, value] : exchange->request().query)
    if (key == "bind") binds.push_back(value);
  const bool no_copy = docker_bool(query_of(exchange, "no_copy"));
  if (const ClusterStorage* storage = cluster_.storage();
      storage != nullptr &&
      (storage->moved_with(*slot) || (!no_copy && storage->carries_volumes(*slot, to))))
    return copies_.move(exchange, *slot, **node, no_copy, std::move(binds));
  if (!binds.empty())
    return refuse_with(
        exchange, {400, "--bind: " + slot->text() +
                            " has no data of its own, so nothing is copied. Leave --bind out"});
  if ((*service)->doc.spec.failover != Failover::kPinned && to != cluster_.self())
    return forward(exchange, to);
  Json moves = {{"slot", slot->text()}, {"node", (*node)->view.name}};
  const auto& homes = (*service)->doc.homes;
  if (const auto home = homes.find(slot->index);
      (*service)->doc.spec.failover == Failover::kPinned && home != homes.end() &&
      home->second != to)
    for (const NodeEntry& one : nodes)
      if (one.view.id == home->second) moves["home"] = one.view.name;
  cluster_.move_slot(*slot, to, [exchange, moves](const Status& status) {
    if (!status) return refuse_with(exchange, to_api_error(status.error()));
    exchange->send_json(200, dump(moves));
  });
}

void NativeApi::move_preview(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const auto slot = parse_slot(query_of(exchange, "slot"), cluster_);
  if (!slot) return refuse_with(exchange, slot.error());
  const auto nodes = cluster_.nodes();
  const auto node = find_node(nodes, query_of(exchange, "to"));
  if (!node) return refuse_with(exchange, node.error());
  copies_.preview(exchange, *slot, (*node)->view.id, docker_bool(query_of(exchange, "no_copy")));
}

void NativeApi::move_progress(const Call& call) {
  const auto slot = parse_slot(query_of(call.exchange, "slot"), cluster_);
  if (!slot) return refuse_with(call.exchange, slot.error());
  if (cluster_.storage() == nullptr) return call.exchange->send_error(404, "page not found");
  copies_.progress(call.exchange, *slot);
}

void NativeApi::verify_volume(const Call& call) {
  if (cluster_.storage() == nullptr) return call.exchange->send_error(404, "page not found");
  const std::string text = query_of(call.exchange, "verification");
  std::optional<uint64_t> number;
  if (call.exchange->request().method != "POST")
    std::from_chars(text.data(), text.data() + text.size(), number.emplace());
  copies_.verify(call.exchange, query_of(call.exchange, "name"), number);
}

void NativeApi::project_files(const Call& call) {
  if (cluster_.storage() == nullptr) return call.exchange->send_error(404, "page not found");
  if (call.exchange->request().method != "POST") return show_files(call.exchange, cluster_);
  if (path_segments(call.exchange->request().path).back() != "check")
    return publish_files(call.exchange, cluster_);
  compare_files(call.exchange, cluster_, std::bind_front(&NativeApi::forward, this));
}

void NativeApi::forward(const ExchangePtr& exchange, const NodeId& to) {
  ForwardOptions options;
  for (const NodeEntry& node : cluster_.nodes())
    if (node.view.id == to) options.peer = "node " + node.view.name;
  options.reach = [this, to] { return cluster_.reach(to); };
  peers_.forward(exchange, std::move(options));
}

void NativeApi::list_volumes(const Call& call) {
  storage_.list(call.exchange, query_of(call.exchange, "name"));
}

void NativeApi::remove_volume(const Call& call) {
  const auto query = [&](const char* key) { return query_of(call.exchange, key); };
  storage_.remove(call.exchange, query("name"), query("node"), docker_bool(query("force")));
}

void NativeApi::prune_volumes(const Call& call) {
  storage_.prune(call.exchange);
}

void NativeApi::set_volume_aside(const Call& call) {
  storage_.set_aside(call.exchange, query_of(call.exchange, "name"));
}

void NativeApi::leave(const Call& call) {
  const ExchangePtr& exchange = call.exchange;
  const bool keep = docker_bool(query_of(exchange, "keep_running"));
  const bool clean = docker_bool(query_of(exchange, "clean"));
  if (keep && clean)
    return refuse_with(exchange, {400, "clean and keep_running cannot be combined"});
  const bool shutdown = docker_bool(query_of(exchange, "shutdown"));
  if (shutdown && (keep || clean))
    return refuse_with(exchange, {400, "shutdown cannot be combined with keep_running or clean"});
  const Leave down =
      docker_bool(query_of(exchange, "agent_only")) ? Leave::kAgentStop : Leave::kShutdown;
  const Leave plain = shutdown ? down : Leave::kStop;
  const Leave how = keep ? Leave::kKeepRunning : clean ? Leave::kClean : plain;
  const bool force = docker_bool(query_of(exchange, "force"));
  const CarriedSlots carried = keep || shutdown ? CarriedSlots{} : slots_to_carry(cluster_);
  cluster_.leave(how, force, [this, exchange, carried](const Status& status) {
    if (!status) return refuse_with(exchange, to_api_error(status.error()));
    Json left = {{"pinned", pinned_here(cluster_)}};
    std::string why = uncarried_volumes(cluster_, carried);
    if (const std::string unsent = unsent_writes(cluster_, cluster_.self()); !unsent.empty())
      why += (why.empty() ? "" : ". Also, ") + unsent;
    if (!why.empty()) left["warning"] = why;
    exchange->send_json(200, dump(left));
  });
}

}  // namespace kith
