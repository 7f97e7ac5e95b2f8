// The `deploy` section, and what older files say in its place.

#include <algorithm>
#include <array>
#include <cmath>

#include "compose/parts.h"

namespace kith::compose {
namespace {

constexpr int64_t kMaxReplicas = 10'000;
constexpr double kNanos = 1e9;

void read_mode(const Field& deploy, const Field& scale, Json& spec) {
  const std::string mode = deploy["mode"]
                               .word({"replicated", "global", "replicated-job", "global-job"})
                               .value_or("replicated");
  const Field& replicas_at = deploy["replicas"].present() ? deploy["replicas"] : scale;
  const auto replicas = replicas_at.integer(0, kMaxReplicas);
  if (mode.starts_with("global") && replicas_at.present())
    replicas_at.warn("is ignored, because a " + mode + " service runs once on each host");
  if (mode == "global") {
    spec["Mode"]["Global"] = Json::object();
  } else if (mode == "global-job") {
    spec["Mode"]["GlobalJob"] = Json::object();
  } else if (mode == "replicated-job") {
    const int64_t count = replicas.value_or(1);
    spec["Mode"]["ReplicatedJob"] = {{"MaxConcurrent", count}, {"TotalCompletions", count}};
  } else {
    spec["Mode"]["Replicated"]["Replicas"] = replicas.value_or(1);
  }
}

void read_update(const Field& from, const char* key, bool rollback, Json& spec) {
  if (!from.present()) return;
  from.only({"parallelism", "delay", "failure_action", "monitor", "max_failure_ratio", "order"});
  Json out = {{"Parallelism", from["parallelism"].integer(0, kMaxReplicas).value_or(1)}};
  if (auto delay = from["delay"].duration()) out["Delay"] = *delay;
  const auto action = rollback ? from["failure_action"].word({"pause", "continue"})
                               : from["failure_action"].word({"pause", "continue", "rollback"});
  if (action) out["FailureAction"] = *action;
  if (auto monitor = from["monitor"].duration()) out["Monitor"] = *monitor;
  out["MaxFailureRatio"] = 0;
  if (auto ratio = from["max_failure_ratio"].decimal(0, 1); ratio && *ratio != 0)
    out["MaxFailureRatio"] = *ratio;
  if (auto order = from["order"].word({"stop-first", "start-first"})) out["Order"] = *order;
  spec[key] = std::move(out);
}

void read_restart(const Field& policy, const Field& restart, Json& task) {
  if (policy.present()) {
    policy.only({"condition", "delay", "max_attempts", "window"});
    Json out = Json::object();
    if (auto when = policy["condition"].word(
            {"any", "on-failure", "none", "always", "unless-stopped", "no"}))
      out["Condition"] = when->starts_with("no") ? "none" : *when == "on-failure" ? *when : "any";
    if (auto delay = policy["delay"].duration()) out["Delay"] = *delay;
    if (auto most = policy["max_attempts"].integer(0, kMost)) out["MaxAttempts"] = *most;
    if (auto window = policy["window"].duration()) out["Window"] = *window;
    task["RestartPolicy"] = std::move(out);
    return;
  }
  auto text = restart.text();
  if (!text || text->empty()) return;
  std::string attempts;
  if (text->starts_with("on-failure:")) {
    attempts = text->substr(11);
    *text = "on-failure";
  }
  const bool number =
      attempts.size() < 10 && attempts.find_first_not_of("0123456789") == attempts.npos;
  // YAML reads a bare `no` as false.
  if (*text == "no" || *text == "false") {
    task["RestartPolicy"] = {{"Condition", "none"}};
  } else if (*text == "always" || *text == "unless-stopped") {
    task["RestartPolicy"] = {{"Condition", "any"}};
  } else if (*text == "on-failure" && number) {
    task["RestartPolicy"] = {{"Condition", "on-failure"}};
    if (!attempts.empty()) task["RestartPolicy"]["MaxAttempts"] = std::stoll(attempts);
  } else {
    restart.refuse_value("no, always, unless-stopped, on-failure or on-failure:TIMES");
  }
}

void read_resource(const Field& from, bool limits, Json& out) {
  if (limits)
    from.only({"cpus", "memory", "pids"});
  else
    from.only({"cpus", "memory", "generic_resources", "devices"});
  if (auto cpus = from["cpus"].decimal(0, 1e6)) out["NanoCPUs"] = std::llround(*cpus * kNanos);
  if (auto memory = from["memory"].size()) out["MemoryBytes"] = *memory;
  if (auto pids = from["pids"].integer(-1, kMost)) out["Pids"] = *pids;
  for (const Field& one : from["generic_resources"].list()) {
    one.only({"discrete_resource_spec"});
    const Field discrete = one["discrete_resource_spec"];
    discrete.only({"kind", "value"});
    Json kind = {{"Kind", discrete["kind"].text_or("")},
                 {"Value", discrete["value"].integer(0, kMost).value_or(0)}};
    out["GenericResources"].push_back({{"DiscreteResourceSpec", std::move(kind)}});
  }
}

void read_resources(const Field& from, Json& spec) {
  const Field resources = from["deploy"]["resources"];
  resources.only({"limits", "reservations"});
  Json limits = Json::object();
  Json reservations = Json::object();
  // What Compose says beside `deploy`, for files without it.
  if (auto cpus = from["cpus"].decimal(0, 1e6)) limits["NanoCPUs"] = std::llround(*cpus * kNanos);
  if (auto memory = from["mem_limit"].size()) limits["MemoryBytes"] = *memory;
  if (auto pids = from["pids_limit"].integer(-1, kMost)) limits["Pids"] = *pids;
  if (auto memory = from["mem_reservation"].size()) reservations["MemoryBytes"] = *memory;
  read_resource(resources["limits"], true, limits);
  read_resource(resources["reservations"], false, reservations);
  if (!limits.empty()) spec["TaskTemplate"]["Resources"]["Limits"] = std::move(limits);
  if (!reservations.empty())
    spec["TaskTemplate"]["Resources"]["Reservations"] = std::move(reservations);
}

/// As parse_constraint() of placement, which takes the keys in any letter case.
bool has_known_key(const std::string& constraint) {
  const size_t equal = constraint.find("==");
  std::string key = constraint.substr(0, equal != constraint.npos ? equal : constraint.find("!="));
  std::erase_if(key, [](char c) { return c == ' ' || (c >= '\t' && c <= '\r'); });
  for (char& c : key)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  for (const std::string_view labels : {"node.labels.", "engine.labels."})
    if (key.starts_with(labels) && key.size() > labels.size()) return true;
  constexpr std::array<std::string_view, 6> kKeys = {
      "node.id", "node.hostname", "node.ip", "node.role", "node.platform.os", "node.platform.arch"};
  return std::ranges::find(kKeys, key) != kKeys.end();
}

void read_placement(const Field& from, const Field& platform, Json& task) {
  from.only({"constraints", "preferences", "max_replicas_per_node"});
  Json out = Json::object();
  for (const Field& one : from["constraints"].list()) {
    const std::string text = one.text_or("");
    if (text.find("==") == text.npos && text.find("!=") == text.npos)
      one.refuse_value("a constraint; write one as node.labels.disk == ssd");
    else if (!has_known_key(text))
      one.refuse_value(
          "a constraint on a known key; use node.id, node.hostname, node.ip, node.role, "
          "node.platform.os, node.platform.arch, node.labels.NAME or engine.labels.NAME");
    out["Constraints"].push_back(text);
  }
  for (const Field& one : from["preferences"].list()) {
    one.only({"spread"});
    if (!one["spread"].present())
      one.refuse("a preference is written as `spread: node.labels.zone`");
    out["Preferences"].push_back({{"Spread", {{"SpreadDescriptor", one["spread"].text_or("")}}}});
  }
  if (auto most = from["max_replicas_per_node"].integer(0, kMaxReplicas))
    out["MaxReplicas"] = *most;
  if (auto text = platform.text(); text && !text->empty() && *text != "linux") {
    if (text->find('/') == text->npos && *text != "windows") text->insert(0, "linux/");
    const size_t slash = text->find('/');
    const size_t variant = slash == text->npos ? slash : text->find('/', slash + 1);
    if (slash == text->npos || text->substr(0, slash) != "linux")
      platform.refuse_value("a platform of Linux; write one as linux/arm64");
    else
      out["Platforms"].push_back(
          {{"Architecture", text->substr(slash + 1, variant - slash - 1)}, {"OS", "linux"}});
  }
  if (!out.empty()) task["Placement"] = std::move(out);
}

}  // namespace

void read_deploy(const Field& from, Json& spec) {
  const Field deploy = from["deploy"];
  deploy.only({"mode", "replicas", "labels", "update_config", "rollback_config", "resources",
               "restart_policy", "placement", "endpoint_mode"});
  for (const auto& [name, value] : deploy["labels"].texts_by_name()) spec["Labels"][name] = value;
  read_mode(deploy, from["scale"], spec);
  read_resources(from, spec);
  read_restart(deploy["restart_policy"], from["restart"], spec["TaskTemplate"]);
  read_placement(deploy["placement"], from["platform"], spec["TaskTemplate"]);
  read_update(deploy["update_config"], "UpdateConfig", false, spec);
  read_update(deploy["rollback_config"], "RollbackConfig", true, spec);
}

}  // namespace kith::compose
