#include "api/validate/mode_check.h"

#include <algorithm>
#include <array>

#include "api/validate/posted_json.h"
#include "base/json.h"
#include "state/service_spec.h"

namespace kith {
namespace {

constexpr std::array kModes = {"Replicated", "Global", "ReplicatedJob", "GlobalJob"};

Answer<void> check_count(const std::string& name, const Json& count) {
  if (count.is_null()) return {};
  if (!count.is_number_unsigned())
    return invalid("Mode: " + name + " must be a number that is not negative");
  if (count.get<uint64_t>() > kMaxReplicas)
    return invalid("Mode: " + name + ": " + count.dump() + " is more than " +
                   std::to_string(kMaxReplicas));
  return {};
}

}  // namespace

void normalise_mode(Json& spec) {
  Json& mode = spec["Mode"];
  if (!mode.is_object() || mode.empty()) mode = Json{{"Replicated", Json::object()}};
  for (const char* one : kModes)
    if (mode.contains(one) && !mode[one].is_object()) mode[one] = Json::object();
  if (mode.contains("Replicated")) set_default(mode["Replicated"], "Replicas", 1U);
  if (!mode.contains("ReplicatedJob")) return;
  Json& job = mode["ReplicatedJob"];
  set_default(job, "MaxConcurrent", 1U);
  set_default(job, "TotalCompletions", job["MaxConcurrent"]);
}

Answer<void> check_mode(const Json& spec) {
  const Json& mode = field(spec, "Mode");
  if (mode.size() != 1 ||
      std::ranges::none_of(kModes, [&](const char* one) { return mode.contains(one); }))
    return invalid("Mode: must be one of Replicated, Global, ReplicatedJob, GlobalJob");
  if (auto ok = check_count("replicas", field(field(mode, "Replicated"), "Replicas")); !ok)
    return ok;
  const Json& job = field(mode, "ReplicatedJob");
  if (auto ok = check_count("max concurrent", field(job, "MaxConcurrent")); !ok) return ok;
  if (auto ok = check_count("total completions", field(job, "TotalCompletions")); !ok) return ok;
  if (!mode.contains("ReplicatedJob") && !mode.contains("GlobalJob")) return {};
  if (const Json& update = field(spec, "UpdateConfig"); !update.is_null() && !update.empty())
    return invalid("Jobs may not have an update config");
  if (field(field(spec, "Labels"), "io.kith.failover") == "pinned")
    return refuse(400,
                  "Labels: io.kith.failover=pinned: a job's tasks cannot be pinned; use eager or "
                  "manual, or a constraint");
  return {};
}

}  // namespace kith
