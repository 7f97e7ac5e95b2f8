#include "node/store/copy_policy.h"

#include <algorithm>

#include "base/size_text.h"
#include "engine/host.h"
#include "failover/policy.h"
#include "node/store/storage_needs.h"
#include "state/copies.h"
#include "state/protection.h"
#include "state/sync_choice.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr std::string_view kVolumeLabels = "io.kith.volume-";

tl::unexpected<Error> bad_label(std::string_view label, const std::string& value,
                                const std::string& why) {
  return fail(ErrorCode::kInvalid, "label " + std::string(label) + ": '" + value + "' " + why);
}

Status read_time(const std::string& label, const std::string& value, Duration least,
                 Duration& out) {
  const auto time = duration_from(value);
  if (time && *time >= least && *time <= std::chrono::hours(24)) return out = *time, Status{};
  const std::string from = least < std::chrono::seconds(1)
                               ? std::to_string(least / std::chrono::milliseconds(1)) + " ms"
                               : span_text(least);
  return bad_label(label, value, "must be a time from " + from + " to 24 h, such as 30s or 5m");
}

Status read_binds(const ServiceDoc& doc, const std::string& label, std::string_view list,
                  std::vector<StorageItem>& out) {
  while (!list.empty()) {
    std::string_view name = list.substr(0, list.find(','));
    list.remove_prefix(std::min(list.size(), name.size() + 1));
    while (name.starts_with(' ')) name.remove_prefix(1);
    while (name.ends_with(' ')) name.remove_suffix(1);
    const std::vector<StorageItem> found = binds_named(doc, name);
    if (found.empty())
      return bad_label(
          label, std::string(name),
          "is not a folder or file that the service binds, or it is a system folder such as / "
          "or /etc. Name a bind mount's source or target");
    out.insert(out.end(), found.begin(), found.end());
  }
  return {};
}

Status read_label(const ServiceDoc& doc, const std::string& label, const std::string& value,
                  CopyPolicy& policy) {
  using namespace std::chrono_literals;
  const std::string_view key = std::string_view(label).substr(kVolumeLabels.size());
  if (key == "interval") return read_time(label, value, 100ms, policy.interval);
  if (key == "delay") return read_time(label, value, 5s, policy.delay);
  if (key == "max-lag") return read_time(label, value, 5s, policy.max_lag);
  if (key == "binds" && doc.spec.labels.contains(kProtectedLabel)) return {};
  if (key == "binds") return read_binds(doc, label, value, policy.binds);
  if (label == kSyncLabel) {
    const auto choice = sync_choice_from(value);
    if (!choice) return bad_label(label, value, "must be true, false or auto");
    policy.sync = *choice;
    return {};
  }
  if (label != kCopiesLabel)
    return fail(ErrorCode::kInvalid, "label " + label +
                                         " is unknown. There are io.kith.volume-copies, -interval, "
                                         "-binds, -delay, -max-lag and -sync");
  if (value != "1" && value != "2" && value != "3")
    return bad_label(label, value, "must be 1, 2 or 3");
  policy.count = static_cast<uint32_t>(value[0] - '0');
  return {};
}

/// One in memory or on a network share needs no copy. A plugin's has another name on each host.
bool is_anonymous_data(const MountSpec& mount) {
  const auto type = mount.driver_options.find("type");
  const bool in_memory = type != mount.driver_options.end() && type->second == "tmpfs";
  const bool local = mount.driver.empty() || mount.driver == "local";
  return mount.type == "volume" && mount.source.empty() &&
         !(local && (in_memory || shared_volume(mount.driver, mount.driver_options)));
}

/// Why kith cannot copy the service's `number`th anonymous volume; empty if it can.
std::string why_uncopied(const ServiceSpec& spec, const MountSpec& mount, size_t number) {
  if (!volume_options(mount.driver, mount.driver_options).empty())
    return "it has a driver or driver options";
  if (!placed_by_slot(spec)) return "the service has several replicas that are not pinned";
  if (mount.target.size() >= kMaxAnonymousPath) return "its path is too long";
  if (number > kMaxAnonymousNames)
    return "the service has more than " + std::to_string(kMaxAnonymousNames) + " of them";
  return {};
}

}  // namespace

Status check_copyable(const ServiceDoc& doc, const ServiceDoc* before) {
  const bool had_copies = before != nullptr && before->storage.copies_since != 0;
  if (had_copies && doc.spec_json == before->previous_json) return {};  // a rollback
  size_t number = 0;
  for (const MountSpec& mount : doc.spec.mounts) {
    if (!is_anonymous_data(mount)) continue;
    const auto same = [&](const MountSpec& old) {
      return is_anonymous_data(old) && old.target == mount.target && old.driver == mount.driver &&
             old.driver_options == mount.driver_options;
    };
    const std::string why = why_uncopied(doc.spec, mount, ++number);
    if (!why.empty() && !(had_copies && std::ranges::any_of(before->spec.mounts, same)))
      return fail(ErrorCode::kInvalid,
                  doc.name + " cannot have a standby: kith cannot copy its anonymous volume at " +
                      mount.target + ", because " + why +
                      ". Mount a named volume there, or a tmpfs if the files need no copy");
  }
  return {};
}

Result<CopyPolicy> copy_policy(const ServiceDoc& doc, const std::vector<StorageNeed>& needs) {
  const ServiceSpec& spec = doc.spec;
  CopyPolicy policy;
  const auto count = spec.labels.find(std::string(kCopiesLabel));
  for (const auto& [label, value] : spec.labels) {
    if (!label.starts_with(kVolumeLabels)) continue;
    if (Status read = read_label(doc, label, value, policy); !read) return fail(read.error());
    if (count == spec.labels.end())
      return bad_label(label, value, "has no effect without io.kith.volume-copies=2");
  }
  if (is_unit(spec) && (!spec.unit || spec.unit->service() != doc.name || policy.count < 2 ||
                        spec.replicas > 1 || !spec.mounts.empty()))
    return fail(ErrorCode::kInvalid,
                "a service with the label io.kith.in-place stands for a protected host. Change "
                "it with `kith protect --all`, or end it with `kith eject --all`");
  policy.unit = spec.unit;
  if (policy.count < 2) return policy;
  const auto refuse = [&](const std::string& why) {
    return bad_label(kCopiesLabel, count->second, why);
  };
  if (!spec.labels.contains("io.kith.volume-max-lag"))
    policy.max_lag = std::max(policy.max_lag, 10 * policy.interval);
  if (policy.max_lag < 2 * policy.interval)
    return refuse("needs an io.kith.volume-max-lag of at least twice the interval");
  if (spec.mode != ServiceMode::kReplicated)
    return refuse("needs a replicated service, not a global one or a job");
  if (const auto coverage = coverage_of(spec.labels);
      coverage && coverage->member && spec.labels.contains(kStackNameLabel)) {
    policy.project = spec.labels.at(kStackNameLabel);
    policy.standby = coverage->standby;
    policy.binds.clear();
    for (const StorageNeed& need : needs)
      if (need.data && need.item.kind == StorageItem::Kind::kPath &&
          coverage->role_of(need.item.name, need.writes) == MountRole::kData)
        policy.binds.push_back(need.item);
    return policy;
  }
  if (spec.replicas > 1 && spec.failover != Failover::kPinned)
    return refuse(spec.labels.contains("io.kith.failover")
                      ? "with io.kith.failover needs a single replica. Use one service for each"
                      : "needs a single replica, a named local volume, or io.kith.failover=pinned");
  const auto volume = [](const StorageNeed& need) {
    return need.data && need.item.kind == StorageItem::Kind::kVolume;
  };
  const auto anonymous = [](const MountSpec& mount) {
    return mount.type == "volume" && mount.source.empty();
  };
  // A service that names no data at all may keep it in a VOLUME of its image.
  if (policy.binds.empty() && spec.replicas != 0 &&
      std::ranges::any_of(needs, &StorageNeed::data) && std::ranges::none_of(needs, volume) &&
      std::ranges::none_of(spec.mounts, anonymous))
    return refuse("needs a named local volume, or folders or files in io.kith.volume-binds");
  return policy;
}

}  // namespace kith
