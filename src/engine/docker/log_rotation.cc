#include "engine/docker/log_rotation.h"

#include <utility>

#include "base/json.h"

namespace kith {
namespace {

constexpr const char* kJsonFileDriver = "json-file";
constexpr const char* kLogFileSize = "10m";
constexpr const char* kLogFiles = "5";

std::string log_probe_path() {
  return std::string("/containers/") + kLogProbe;
}

}  // namespace

LogRotation::LogRotation(EngineRequest request, std::function<void()> on_ready)
    : request_(std::move(request)), on_ready_(std::move(on_ready)) {}

void LogRotation::learn(std::string default_driver) {
  default_driver_ = std::move(default_driver);
  default_options_.clear();
  call_.cancel();
  const bool was_asking = !ready();
  state_ = default_driver_ == kJsonFileDriver ? State::kAsking : State::kKnown;
  // An agent that was killed may have left one, with older options or under another driver.
  call_ = request_("DELETE", log_probe_path(), "", [this](const auto&) {
    if (!ready()) create_probe();
  });
  if (ready() && was_asking) on_ready_();
}

void LogRotation::create_probe() {
  call_ = request_("POST", std::string("/containers/create?name=") + kLogProbe,
                   R"({"Cmd":["none"],"HostConfig":{"NetworkMode":"none"}})", [this](const auto&) {
                     call_ = request_("GET", log_probe_path() + "/json", "",
                                      [this](const auto& answer) { probe_inspected(answer); });
                   });
}

void LogRotation::probe_inspected(const Result<HttpResponse>& answer) {
  const auto probe = parse_sorted(answer ? answer->body : "");
  for (const auto& option : at(at(at(probe, "HostConfig"), "LogConfig"), "Config").items())
    default_options_.insert(option.key());
  state_ = answer && answer->status == 200 ? State::kKnown : State::kUnanswered;
  call_ = request_("DELETE", log_probe_path(), "", [](const auto&) {});
  on_ready_();
}

std::string LogRotation::applied_to(const std::string& body) {
  if (state_ == State::kUnanswered) learn(default_driver_);
  auto container = parse_sorted(body);
  const Json log = at(at(container, "HostConfig"), "LogConfig");
  const std::string driver = text(at(log, "Type"));
  const auto is_set = [&](const char* option) {
    return at(log, "Config").contains(option) || default_options_.contains(option);
  };
  if ((driver.empty() ? default_driver_ : driver) != kJsonFileDriver || is_set("max-size"))
    return body;
  auto options = at(log, "Config").is_object() ? at(log, "Config") : Json::object();
  options["max-size"] = kLogFileSize;
  if (!is_set("max-file")) options["max-file"] = kLogFiles;
  container["HostConfig"]["LogConfig"] = {{"Type", kJsonFileDriver},
                                          {"Config", std::move(options)}};
  return dump(container);
}

}  // namespace kith
