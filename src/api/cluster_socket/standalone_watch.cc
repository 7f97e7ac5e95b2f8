#include "api/cluster_socket/standalone_watch.h"

#include <utility>

#include "base/json.h"
#include "engine/docker/container_spec.h"

namespace kith {
namespace {

constexpr const char* kEventFilters =
    R"({"type":["container","network"],"event":["start","die","pause","unpause","rename",)"
    R"("health_status","connect","disconnect"]})";

HttpRequest engine_get(std::string target) {
  return {"GET", std::move(target), {{"Host", "docker"}}, {}};
}

bool marks_task(const Json* labels) {
  return labels != nullptr && labels->is_object() && labels->contains(kTaskLabel);
}

}  // namespace

StandaloneWatch::StandaloneWatch(Loop& loop, const std::string& engine_socket,
                                 std::function<void()> on_change)
    : client_(loop, StreamAddress::local(engine_socket)),
      on_change_(std::move(on_change)),
      retry_(loop, [this] { follow(); }) {
  follow();
}

// The stream is open before the list is requested, so that no change falls between them.
void StandaloneWatch::follow() {
  partial_line_.clear();
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [this](const HttpResponseHead& head) {
    if (head.status == 200)
      list();
    else
      lost();
  };
  callbacks.on_data = [this](ByteView bytes) { received(as_text(bytes)); };
  callbacks.on_end = [this](const Status&) { lost(); };
  events_ = client_.stream(engine_get("/events?filters=" + percent_encode(kEventFilters)),
                           {.timeout = kTimeout}, std::move(callbacks));
}

void StandaloneWatch::list() {
  auto done = [this, asked_at = revision_](const Result<HttpResponse>& response) {
    if (!response || response->status != 200) return lost();
    // Not parse_json: a host's list may exceed its limits.
    const Json listed = Json::parse(response->body, nullptr, false);
    if (!listed.is_array()) return lost();
    std::erase_if(containers_, [&](const auto& one) { return one.second <= asked_at; });
    for (const Json& one : listed)
      if (const std::string id = text_of(member(one, "Id"));
          !id.empty() && !marks_task(member(one, "Labels")))
        containers_[id] = ++revision_;
    settled_ = true;
    on_change_();
  };
  listing_ =
      client_.request(engine_get("/containers/json"), {.timeout = kTimeout}, std::move(done));
}

void StandaloneWatch::received(std::string_view bytes) {
  for (size_t end = 0; (end = bytes.find('\n')) != std::string_view::npos;) {
    event(std::exchange(partial_line_, {}).append(bytes.substr(0, end)));
    bytes.remove_prefix(end + 1);
  }
  partial_line_ += bytes;
  if (partial_line_.size() > kMaxEventLine) lost();
}

void StandaloneWatch::event(std::string_view line) {
  const Json json = parse_json(line).value_or(Json());
  const Json* actor = member(json, "Actor");
  const Json* attributes = actor == nullptr ? nullptr : member(*actor, "Attributes");
  if (attributes == nullptr || marks_task(attributes)) return;
  const bool of_network = text_of(member(json, "Type")) == "network";
  const std::string id =
      text_of(of_network ? member(*attributes, "container") : member(*actor, "ID"));
  const std::string action = text_of(member(json, "Action"));
  if (id.empty() || (action != "start" && !containers_.contains(id))) return;
  if (action == "die")
    containers_.erase(id);
  else
    containers_[id] = ++revision_;
  on_change_();
}

void StandaloneWatch::lost() {
  events_.cancel();
  listing_.cancel();
  retry_.start(kRetry);
  if (!std::exchange(settled_, true)) on_change_();
}

}  // namespace kith
