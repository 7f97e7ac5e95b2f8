#include "api/docker/spec_defaults.h"

#include <algorithm>
#include <utility>

#include "base/json.h"

namespace kith {
namespace {

constexpr int64_t kSecondNs = 1'000'000'000;

void fill_in(Json& object, const char* key, Json value) {
  if (const auto found = object.find(key); found == object.end() || *found == "")
    object[key] = std::move(value);
}

/// Null unless `parent` has such a member, of that type.
Json* part_of(Json& parent, const char* key, Json::value_t type = Json::value_t::object) {
  const auto found = parent.find(key);
  return found != parent.end() && found->type() == type ? &*found : nullptr;
}

Json& made_part(Json& parent, const char* key) {
  Json& child = parent[key];
  if (!child.is_object()) child = Json::object();
  return child;
}

void add_container_values(Json& container) {
  fill_in(container, "Isolation", "default");
  if (Json* privileges = part_of(container, "Privileges"))
    fill_in(*privileges, "NoNewPrivileges", false);
  if (Json* mounts = part_of(container, "Mounts", Json::value_t::array))
    for (Json& mount : *mounts)
      if (Json* bind = part_of(mount, "BindOptions");
          bind != nullptr && bind->value("NonRecursive", Json()) == true)
        fill_in(*bind, "Propagation", "rprivate");
}

// Recursion is bounded by kMaxJsonDepth.
void remove_added(Json& posted, const Json& stored, const Json& shown) {
  if (posted.is_array() && stored.is_array())
    for (size_t i = 0; i < std::min(posted.size(), stored.size()); ++i)
      remove_added(posted[i], stored[i], shown[i]);
  if (!posted.is_object() || !stored.is_object()) return;
  for (const auto& [key, value] : shown.items()) {
    const auto found = posted.find(key);
    if (found == posted.end()) continue;
    if (stored.contains(key))
      remove_added(*found, stored[key], value);
    else if (*found == value)
      posted.erase(key);
  }
}

}  // namespace

void add_implied_task_values(Json& task) {
  if (Json* container = part_of(task, "ContainerSpec")) add_container_values(*container);
  if (Json* restart = part_of(task, "RestartPolicy")) {
    fill_in(*restart, "Condition", "any");
    fill_in(*restart, "MaxAttempts", 0);
  }
}

void add_implied_values(Json& spec) {
  if (Json* task = part_of(spec, "TaskTemplate")) add_implied_task_values(*task);
  for (const char* key : {"UpdateConfig", "RollbackConfig"})
    if (Json* config = part_of(spec, key)) {
      fill_in(*config, "Parallelism", 1);
      fill_in(*config, "FailureAction", "pause");
      fill_in(*config, "MaxFailureRatio", 0);
      fill_in(*config, "Order", "stop-first");
    }
}

void add_default_values(Json& spec) {
  Json& task = made_part(spec, "TaskTemplate");
  fill_in(made_part(task, "ContainerSpec"), "StopGracePeriod", 10 * kSecondNs);
  made_part(task["ContainerSpec"], "DNSConfig");
  made_part(task, "Resources");
  made_part(task, "Placement");
  fill_in(made_part(task, "RestartPolicy"), "Delay", 5 * kSecondNs);
  for (const char* key : {"UpdateConfig", "RollbackConfig"})
    if (Json& monitor = made_part(spec, key)["Monitor"]; monitor.is_null() || monitor == 0)
      monitor = 5 * kSecondNs;
  fill_in(made_part(spec, "EndpointSpec"), "Mode", "vip");
  add_implied_values(spec);
}

void remove_implied_values(Json& posted, const Json& stored) {
  Json shown = stored;
  add_implied_values(shown);
  remove_added(posted, stored, shown);
}

}  // namespace kith
