#include "agent/compose_twins.h"

#include <algorithm>
#include <utility>

#include "agent/log.h"
#include "api/json.h"
#include "api/projects/stack_settings.h"
#include "engine/docker/container_spec.h"
#include "volumes/copier/control.h"

namespace kith {
namespace {

constexpr const char* kTwinEvents = R"({"type":["container"],"event":["create","start"],)"
                                    R"("label":["com.docker.compose.oneoff=False"]})";
constexpr Duration kTwinsRetry = std::chrono::seconds(5);
constexpr size_t kMaxTwinEvent = 1U << 20;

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
    for (const std::string& line : volumes::take_lines(partial_line_, bytes)) event(line);
    if (partial_line_.size() > kMaxTwinEvent) partial_line_.clear();
  };
  callbacks.on_end = [this](const Status&) { retry_.start(kTwinsRetry); };
  events_ = engine_.stream(
      {"GET", "/events?filters=" + percent_encode(kTwinEvents), {{"Host", "docker"}}, {}}, {},
      std::move(callbacks));
}

/// `kith eject` stops the services before it creates containers for Compose.
bool ComposeTwins::runs_protected(const std::string& stack, const std::string& service) const {
  const auto wanted = [&](const ServiceEntry& one) {
    const ServiceSpec& spec = one.doc.spec;
    return spec.name == service && spec.replicas != 0 && stack_of(spec) == stack &&
           coverage_of(spec.labels).value_or(Coverage{}).member;
  };
  return std::ranges::any_of(cluster_.services(), wanted) &&
         std::ranges::any_of(cluster_.tasks(), [&](const TaskRecord& task) {
           return task.slot.service == service && task.node == cluster_.self() &&
                  task.state <= TaskState::kRunning;
         });
}

void ComposeTwins::event(const std::string& line) {
  const Json json = parse_json(line).value_or(Json());
  const Json* actor = member(json, "Actor");
  const Json* labels = actor == nullptr ? nullptr : member(*actor, "Attributes");
  if (labels == nullptr || member(*labels, kTaskLabel) != nullptr) return;
  const std::string stack = text_of(member(*labels, "com.docker.compose.project"));
  std::string service = stack + "_" + text_of(member(*labels, "com.docker.compose.service"));
  std::ranges::replace(service, '.', '-');
  if (!runs_protected(stack, service)) return;
  const bool created = text_of(member(json, "Action")) == "create";
  log_line(LogLevel::kWarn, (created ? "removing container " : "killing container ") +
                                text_of(member(*labels, "name")) + ", a second instance of " +
                                service +
                                " under Docker Compose. Use `kith deploy`, or `kith eject` first");
  const std::string path = "/containers/" + percent_encode(text_of(member(*actor, "ID")));
  const auto call = calls_.emplace(calls_.end());
  *call = engine_.request({created ? "DELETE" : "POST",
                           path + (created ? "?force=1" : "/kill"),
                           {{"Host", "docker"}},
                           {}},
                          {}, [this, call](const Result<HttpResponse>&) {
                            const HttpCall over = std::move(*call);
                            calls_.erase(call);
                          });
}

}  // namespace kith
