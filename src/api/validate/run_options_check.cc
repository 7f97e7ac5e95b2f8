#include "api/validate/run_options_check.h"

#include <initializer_list>

#include "api/validate/posted_json.h"
#include "base/bytes.h"
#include "base/json.h"
#include "base/suggest.h"
#include "io/time_zones.h"
#include "placement/wishes.h"
#include "schedules/service_schedule.h"
#include "snapshots/label.h"
#include "state/cluster_socket.h"
#include "state/copies.h"
#include "state/network_options.h"
#include "state/run_options.h"
#include "state/schedule_labels.h"

namespace kith {
namespace {

tl::unexpected<ApiError> no_good(const std::string& field, const std::string& words) {
  return refuse(400, field + ": " + words);
}

Answer<void> check_word(const std::string& field, const Json& value,
                        std::initializer_list<std::string_view> words) {
  if (value.is_null() || value == "") return {};
  std::string all;
  for (const std::string_view word : words) {
    if (value == word) return {};
    all += (all.empty() ? "" : ", ") + std::string(word);
  }
  return no_good(field, value.dump() + " is not one of " + all);
}

/// This label may also be a container label. A misspelling is refused, because
/// it would leave the container with the host's own socket.
Status check_socket_label(const Json& spec) {
  const Json& labels =
      kith::field(kith::field(kith::field(spec, "TaskTemplate"), "ContainerSpec"), "Labels");
  if (!labels.is_object()) return {};
  const std::string label(kClusterSocketLabel);
  for (const auto& [name, value] : labels.items()) {
    if (nearest(name, {label}).empty()) continue;
    const std::map<std::string, std::string> one = {{name, text_of(&value)}};
    if (name != label)
      return fail(ErrorCode::kInvalid,
                  "ContainerSpec.Labels: " + name + ": no such label; did you mean " + label + "?");
    if (const auto options = parse_run_options(one); !options)
      return fail(ErrorCode::kInvalid, "ContainerSpec." + options.error().message);
  }
  return {};
}

/// These too. After a misspelling, the service would run at once, or its command never.
Status check_schedule_labels(const Json& posted) {
  std::vector<std::string> names;
  for (const auto& [name, field] : kScheduleLabels) names.emplace_back(name);
  const Json& labels =
      kith::field(kith::field(kith::field(posted, "TaskTemplate"), "ContainerSpec"), "Labels");
  for (const auto& [name, value] : labels.items())
    if (name.starts_with("io.kith.") &&
        (name.starts_with(kScheduleLabel) || !nearest(name, names).empty()))
      if (Status known = check_label_names({{name, ""}}); !known) return known;
  const auto spec = parse_service_spec(dump(posted));
  if (!spec) return {};  // another check says why
  const auto given = [&](const std::string& name) {
    return spec->labels.contains(name) || labels.contains(name);
  };
  for (const auto& [name, field] : kScheduleLabels) {
    if (given(name) && !given(kScheduleLabel))
      return fail(std::string("label ") + name + " has no effect without " + kScheduleLabel);
    if (given(name) && (spec->schedule.*field).empty())
      return fail(std::string("label ") + name + " is empty. Give it a value, or remove it");
  }
  if (!given(kScheduleLabel)) return {};
  const auto schedule = service_schedule(*spec, host_time_zone);
  return schedule ? Status{} : fail(schedule.error());
}

}  // namespace

Answer<void> check_privileges(const Json& privileges) {
  const std::string path = "ContainerSpec.Privileges.";
  if (const Json& no_new = kith::field(privileges, "NoNewPrivileges");
      !no_new.is_null() && !no_new.is_boolean())
    return no_good(path + "NoNewPrivileges", no_new.dump() + " is neither true nor false");
  const Json& seccomp = kith::field(privileges, "Seccomp");
  if (auto ok = check_word(path + "Seccomp.Mode", kith::field(seccomp, "Mode"),
                           {"default", "unconfined", "custom"});
      !ok)
    return ok;
  const bool custom = kith::field(seccomp, "Mode") == "custom";
  const std::string profile = text_of(member(seccomp, "Profile"));
  if (custom != !profile.empty() || !from_base64(profile))
    return no_good(path + "Seccomp.Profile", "needs Mode custom, and must be base64");
  return check_word(path + "AppArmor.Mode",
                    kith::field(kith::field(privileges, "AppArmor"), "Mode"),
                    {"default", "disabled"});
}

Answer<void> check_majority(const Json& spec) {
  if (kith::field(kith::field(spec, "Labels"), "io.kith.failover") != "majority") return {};
  const std::string with = " with the label io.kith.failover=majority";
  const Json& mode = kith::field(spec, "Mode");
  if (member(mode, "ReplicatedJob") != nullptr || member(mode, "GlobalJob") != nullptr)
    return no_good("Mode",
                   "a job is not allowed" + with + ": leases are for long-running services");
  if (member(mode, "Replicated") == nullptr)
    return no_good("Mode",
                   "only Replicated is allowed" + with + ": tasks of other modes never fail over");
  for (const char* config : {"UpdateConfig", "RollbackConfig"})
    if (kith::field(kith::field(spec, config), "Order") == "start-first")
      return no_good(
          std::string(config) + ".Order",
          "only stop-first is allowed" + with + ": two tasks of one replica must never overlap");
  return {};
}

Answer<void> check_kith_labels(const Json& spec) {
  std::map<std::string, std::string> all;
  for (const auto& [name, value] : kith::field(spec, "Labels").items())
    all[name] = value.get<std::string>();
  const Json& memory = kith::field(
      kith::field(kith::field(kith::field(spec, "TaskTemplate"), "Resources"), "Limits"),
      "MemoryBytes");
  const int64_t limit = memory.is_number_integer() ? memory.get<int64_t>() : 0;
  Status checked = check_label_names(all);
  if (checked) checked = check_socket_label(spec);
  if (checked) checked = check_schedule_labels(spec);
  if (checked && (all.contains(kPreferLabel) || all.contains(kApartLabel)))
    if (const auto parsed = parse_service_spec(dump(spec))) checked = check_wishes(*parsed);
  if (const auto modes = snapshot_modes(dump(spec)); checked && !modes)
    checked = fail(modes.error());
  if (const std::string copies(kCopiesLabel);
      checked && !all.contains(copies) &&
      !kith::field(
           kith::field(kith::field(kith::field(spec, "TaskTemplate"), "ContainerSpec"), "Labels"),
           copies.c_str())
           .is_null())
    checked = fail(ErrorCode::kInvalid,
                   copies +
                       " is a label of the service, and copies nothing as a label of its "
                       "containers. Put it under deploy.labels, or use --label");
  const Json& of_containers =
      kith::field(kith::field(kith::field(spec, "TaskTemplate"), "ContainerSpec"), "Labels");
  for (const char* label : {kFloatingLabel, kPortAddressesLabel, kClientIpLabel, kPreferLabel,
                            kApartLabel, kPriorityLabel})
    if (checked && !all.contains(label) && !kith::field(of_containers, label).is_null())
      checked = fail(ErrorCode::kInvalid,
                     std::string(label) +
                         " is a label of the service, and does nothing as a label "
                         "of its containers. Put it under deploy.labels, or use --label");
  if (checked) {
    if (const auto options = parse_run_options(all); !options)
      checked = fail(options.error());
    else if (options->memswap_limit > 0 && (limit <= 0 || options->memswap_limit < limit))
      checked = fail(ErrorCode::kInvalid,
                     "io.kith.memswap-limit: '" + all["io.kith.memswap-limit"] +
                         "' is memory and swap together; set --limit-memory, to no more than it");
  }
  if (!checked)
    return refuse(400, "rpc error: code = InvalidArgument desc = " + checked.error().message);
  return {};
}

}  // namespace kith
