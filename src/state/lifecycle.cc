#include "state/lifecycle.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/json.h"
#include "state/daily_labels.h"
#include "state/network_options.h"

namespace kith {

bool wants_no_tasks(const Json& spec) {
  const Json& constraints = field(spec, {"TaskTemplate", "Placement", "Constraints"});
  return field(spec, {"Mode", "Replicated", "Replicas"}) == 0 ||
         std::count(constraints.begin(), constraints.end(), kStoppedConstraint) != 0;
}

bool was_stopped(const Json& spec) {
  return wants_no_tasks(spec) && field(spec, {"Labels"}).contains(kStoppedLabel);
}

void mark_stopped(Json& spec, std::optional<uint32_t> grace_s) {
  if (wants_no_tasks(spec)) return;
  const bool global = spec["Mode"].contains("Global");
  const std::string count =
      global ? "global" : dump(std::exchange(spec["Mode"]["Replicated"]["Replicas"], 0));
  if (global) spec["TaskTemplate"]["Placement"]["Constraints"].push_back(kStoppedConstraint);
  spec["Labels"][kStoppedLabel] = count;
  spec["Labels"].erase(kUpdateStopLabel);
  spec["Labels"].erase(kStopTimeoutLabel);
  if (grace_s) spec["Labels"][kStopTimeoutLabel] = std::to_string(*grace_s) + "s";
}

void mark_started(Json& spec) {
  if (!was_stopped(spec)) return;
  if (field(spec, {"Mode", "Replicated", "Replicas"}) == 0) {
    const std::string count = text(spec["Labels"], kStoppedLabel);
    uint32_t replicas = 1;
    std::from_chars(count.data(), count.data() + count.size(), replicas);
    spec["Mode"]["Replicated"]["Replicas"] = replicas;
  } else {
    Json& constraints = spec["TaskTemplate"]["Placement"]["Constraints"];
    constraints.erase(std::find(constraints.begin(), constraints.end(), kStoppedConstraint));
  }
  spec["Labels"].erase(kStoppedLabel);
  spec["Labels"].erase(kUpdateStopLabel);
  spec["Labels"].erase(kStopTimeoutLabel);
}

void mark_down(Json& spec) {
  spec["Labels"][kDownLabel] = "true";
  for (const char* label :
       {kFloatingLabel, kPortAddressesLabel, kPortFamiliesLabel, kClientIpLabel})
    spec["Labels"].erase(label);
  spec.erase("EndpointSpec");
  spec.erase("Networks");
  spec["TaskTemplate"].erase("Networks");
}

}  // namespace kith
