#include "agent/compose_twins.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "agent/log.h"
#include "base/json.h"
#include "copier/control.h"
#include "engine/docker/container_spec.h"
#include "engine/docker/instances.h"
#include "projects/project.h"

namespace kith {
namespace {

constexpr const char* kTwinEvents = R"({"type":["container"],"event":["create","start"],)"
                                    R"("label":["com.docker.compose.oneoff=False"]})";
constexpr Duration kTwinsRetry = std::chrono::seconds(5);
constexpr size_t kMaxTwinEvent = 1U << 20;

/// Nothing if its task still waits, perhaps for Compose's container. `kith eject` stops the
/// services before it creates containers for Compose.
std::optional<ServiceSpec> spec_running_here(const Cluster& cluster, const std::string& service) {
  const auto runs = [&](const TaskRecord& task) {
    return task.slot.service == service && task.node == cluster.self() &&
           (task.state == TaskState::kStarting || task.state == TaskState::kRunning ||
            (task.state == TaskState::kPreparing && !task.message.starts_with("waiting for ")));
  };
  for (const ServiceEntry& one : cluster.services())
    if (one.doc.name == service && (is_global(one.doc.spec) || one.doc.spec.replicas != 0) &&
        std::ranges::any_of(cluster.tasks(), runs))
      return one.doc.spec;
  return std::nullopt;
}

}  // namespace

ComposeTwins::ComposeTwins(Loop& loop, const Cluster& cluster)
    : cluster_(cluster),
      engine_(loop, StreamAddress::local(cluster.engine_socket())),
      retry_(loop, [this] { follow(); }) {
  if (!cluster.engine_socket().empty()) follow();
}

void ComposeTwins::follow() {
  partial_line_.clear();
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [](const HttpResponseHead&) {};
  callbacks.on_data = [this](ByteView bytes) {
    for (const std::string& line : copier::take_lines(partial_line_, bytes)) event(line);
    if (partial_line_.size() > kMaxTwinEvent) partial_line_.clear();
  };
  callbacks.on_end = [this](const Status&) { retry_.start(kTwinsRetry); };
  events_ = engine_.stream(
      {"GET", "/events?filters=" + percent_encode(kTwinEvents), {{"Host", "docker"}}, {}}, {},
      std::move(callbacks));
}

void ComposeTwins::event(const std::string& line) {
  const Json json = parse_json(line).value_or(Json());
  const Json* actor = member(json, "Actor");
  const Json* labels = actor == nullptr ? nullptr : member(*actor, "Attributes");
  if (labels == nullptr || member(*labels, kTaskLabel) != nullptr) return;
  const auto label = [&](const std::string& key) {
    return text_of(member(*labels, "com.docker.compose." + key));
  };
  const Instance twin{.id = text_of(member(*actor, "ID")),
                      .name = text_of(member(*labels, "name")),
                      .service = compose_service_name(label("project"), label("service"))};
  const auto spec = spec_running_here(cluster_, twin.service);
  if (!spec || stack_of(*spec) != label("project")) return;
  const bool created = text_of(member(json, "Action")) == "create";
  const Coverage coverage = coverage_of(spec->labels).value_or(Coverage{});
  const auto settings = protection_settings(cluster_.data(DataKind::kConfig));
  if (const auto setting = settings.find(label("project"));
      setting != settings.end() && coverage.member &&
      setting->second.directory == label("project.working_dir"))
    return end(twin, created);
  ask("GET", "/containers/json?all=1", [this, twin, created, coverage](const std::string& body) {
    const auto all = listed_instances(body).value_or(std::vector<Instance>{});
    const auto listed = std::ranges::find(all, twin.id, &Instance::id);
    if (listed != all.end() && std::ranges::any_of(all, [&](const Instance& task) {
          return task.service == twin.service && duplicates(task, *listed, coverage.excluded);
        }))
      end(twin, created);
  });
}

void ComposeTwins::end(const Instance& twin, bool created) {
  log_line(LogLevel::kWarn, (created ? "removing container " : "killing container ") + twin.name +
                                ", a second instance of " + twin.service +
                                " under Docker Compose. Use `kith deploy`, or `kith eject` first");
  ask(created ? "DELETE" : "POST",
      "/containers/" + percent_encode(twin.id) + (created ? "?force=1" : "/kill"), {});
}

void ComposeTwins::ask(std::string method, std::string path,
                       std::function<void(const std::string& body)> then) {
  const auto call = calls_.emplace(calls_.end());
  *call = engine_.request({std::move(method), std::move(path), {{"Host", "docker"}}, {}}, {},
                          [this, call, next = std::move(then)](const Result<HttpResponse>& answer) {
                            const HttpCall over = std::move(*call);
                            calls_.erase(call);
                            if (answer && next) next(answer->body);
                          });
}

}  // namespace kith
