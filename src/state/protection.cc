#include "state/protection.h"

#include <algorithm>
#include <array>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/json.h"
#include "state/copies.h"
#include "state/daily_labels.h"
#include "state/host_paths.h"
#include "state/json_read.h"
#include "state/network_options.h"
#include "state/service_spec.h"
#include "state/sync_choice.h"

namespace kith {
namespace {

using LabelMap = std::map<std::string, std::string>;

constexpr const char* kPolicyLabel = "io.kith.failover";

/// Besides the system paths. Placement cannot count these among them, because services of earlier
/// releases are pinned by them.
constexpr auto kHostTrees = std::to_array<std::string_view>({"/etc/ca-certificates",
                                                             "/etc/docker",
                                                             "/etc/fonts",
                                                             "/etc/fstab",
                                                             "/etc/hostname",
                                                             "/etc/hosts",
                                                             "/etc/kith",
                                                             "/etc/lsb-release",
                                                             "/etc/mtab",
                                                             "/etc/os-release",
                                                             "/etc/pki",
                                                             "/etc/resolv.conf",
                                                             "/etc/shadow",
                                                             "/etc/ssh",
                                                             "/etc/sudoers",
                                                             "/etc/systemd",
                                                             "/etc/udev",
                                                             "/lib64",
                                                             "/opt/vc",
                                                             "/sbin",
                                                             "/usr/local/bin",
                                                             "/usr/sbin",
                                                             "/usr/src",
                                                             "/var/lib/containerd",
                                                             "/var/lib/dbus",
                                                             "/var/lib/kith"});

/// System paths in which users also keep data, such as /usr/share/hassio. Compose files often
/// mount the packaged ones without `:ro`.
constexpr auto kDataTrees = std::to_array<std::string_view>({"/usr/share", "/usr/src"});
constexpr auto kPackagedTrees = std::to_array<std::string_view>(
    {"/usr/share/ca-certificates", "/usr/share/fonts", "/usr/share/zoneinfo"});

void read_texts(const json_read::Value& list, std::vector<std::string>& out) {
  list.for_each([&](const json_read::Value& one) { one.read(out.emplace_back()); });
}

std::string coverage_json(const Coverage& coverage) {
  Json out = {{"member", coverage.member}, {"added", coverage.added}};
  if (coverage.wants_witness) out["wants_witness"] = true;
  if (!coverage.standby.empty()) out["standby"] = coverage.standby;
  if (!coverage.excluded.empty()) out["excluded"] = coverage.excluded;
  if (!coverage.files.empty()) out["files"] = coverage.files;
  if (!coverage.replaced.empty()) out["replaced"] = coverage.replaced;
  return dump_sorted(out);
}

/// A label that the user has changed since stays.
void remove_coverage(const Coverage& coverage, LabelMap& labels) {
  for (const auto& [name, value] : coverage.added) {
    if (!labels.contains(name) || labels.at(name) != value) continue;
    labels.erase(name);
    if (coverage.replaced.contains(name)) labels[name] = coverage.replaced.at(name);
  }
}

Coverage cover_mounts(const ServiceSpec& spec, const Protection& protection) {
  const Coverage all{.excluded = protection.excluded, .files = protection.files};
  Coverage out;
  bool has_data = false;
  for (const MountSpec& mount : spec.mounts) {
    if ((mount.type != "bind" && mount.type != "volume") ||
        shared_volume(mount.driver, mount.driver_options))
      continue;
    const auto device = mount.driver_options.find("device");
    const std::string& source =
        device == mount.driver_options.end() ? mount.source : device->second;
    const MountRole role = all.role_of(source, !mount.read_only);
    if (role == MountRole::kExcluded) out.excluded.push_back(source);
    if (role == MountRole::kProjectFile) out.files.push_back(source);
    has_data = has_data || role == MountRole::kData;
  }
  const auto stopped = spec.labels.find(kStoppedLabel);
  const bool single = spec.replicas == 0 ? stopped == spec.labels.end() || stopped->second == "1"
                                         : spec.replicas == 1;
  // Any image may declare a VOLUME, so a single replica counts as having data.
  out.member =
      spec.mode == ServiceMode::kReplicated && (has_data || (single && !spec.update.start_first));
  return out;
}

void add_coverage(Coverage coverage, const Protection& protection, bool witnessed,
                  LabelMap& labels) {
  const auto own = [&](const std::string& name) {
    return labels.contains(name) ? labels.at(name) : "";
  };
  const auto set = [&](const std::string& name, const std::string& value) {
    if (labels.contains(name)) coverage.replaced[name] = labels.at(name);
    coverage.added[name] = labels[name] = value;
  };
  if (const std::string others = own(kFloatingLabel);
      !protection.address.empty() && !labels.contains(kDownLabel))
    set(kFloatingLabel, protection.address + (others.empty() ? "" : "," + others));
  if (coverage.member) {
    const bool automatic = protection.failover == "auto";
    coverage.wants_witness = automatic && !witnessed;
    coverage.standby = protection.standby;
    set(kPolicyLabel, !automatic ? protection.failover : witnessed ? "majority" : "manual");
    if (const std::string copies(kCopiesLabel); own(copies) != "3")
      set(copies, std::to_string(protection.copies));
    if (own("io.kith.volume-interval").empty()) set("io.kith.volume-interval", protection.interval);
    // A bad value stays, and is refused.
    const auto sync =
        labels.contains(kSyncLabel) ? sync_choice_from(own(kSyncLabel)) : SyncChoice::kAuto;
    if (sync && sync_choice_from(protection.sync) > sync) set(kSyncLabel, protection.sync);
  }
  labels[kProtectedLabel] = coverage_json(coverage);
}

}  // namespace

std::string protection_config_name(std::string_view stack) {
  // A stack's name with a prefix could be too long for a config.
  return "kith-project-" + docker_id_from(as_bytes(stack));
}

std::string to_json(const Protection& protection) {
  Json out = {{"directory", protection.directory}, {"failover", protection.failover},
              {"address", protection.address},     {"interval", protection.interval},
              {"standby", protection.standby},     {"excluded", protection.excluded},
              {"files", protection.files},         {"off", protection.off},
              {"home", protection.home},           {"services", protection.services}};
  if (protection.sync != Protection{}.sync) out["sync"] = protection.sync;
  if (protection.copies != Protection{}.copies) out["copies"] = protection.copies;
  return dump_sorted(out);
}

Result<Protection> protection_from_json(std::string_view json) {
  const auto parsed = parse_object(json);
  if (!parsed) return fail(ErrorCode::kInvalid, "a project's setting is not a JSON object");
  json_read::Fault fault;
  const json_read::Value top(&*parsed, "", fault);
  Protection out;
  top["directory"].read(out.directory);
  top["failover"].read(out.failover);
  top["address"].read(out.address);
  top["interval"].read(out.interval);
  top["standby"].read(out.standby);
  read_texts(top["excluded"], out.excluded);
  read_texts(top["files"], out.files);
  top["off"].read(out.off);
  top["home"].read(out.home);
  read_texts(top["services"], out.services);
  top["sync"].read(out.sync);
  top["copies"].read_number(out.copies, 2, 3);
  if (fault.any()) return fail(ErrorCode::kInvalid, "a project's setting: " + fault.message);
  if (!sync_choice_from(out.sync))
    return fail(ErrorCode::kInvalid,
                "a project's setting: sync '" + out.sync + "' must be true, false or auto");
  return out;
}

std::optional<Protection> protection_in(const LabelMap& labels) {
  const auto label = labels.find(kProtectionLabel);
  if (label == labels.end()) return std::nullopt;
  auto protection = protection_from_json(label->second);
  return protection && !protection->off ? std::optional(std::move(*protection)) : std::nullopt;
}

MountRole Coverage::role_of(const std::string& source, bool writes) const {
  if (!source.starts_with('/'))
    return std::ranges::count(excluded, source) != 0 ? MountRole::kExcluded : MountRole::kData;
  const std::string path = clean_path(source);
  const auto same = [&](const std::string& other) {
    return other.starts_with('/') && clean_path(other) == path;
  };
  const auto above = [&](std::string_view tree) { return path_within(path, tree); };
  if (std::ranges::any_of(excluded, same)) return MountRole::kExcluded;
  const auto below = [&](std::string_view tree) { return above(tree) && path != tree; };
  const bool misplaced = below("/run/media") || (writes && std::ranges::any_of(kDataTrees, below) &&
                                                 std::ranges::none_of(kPackagedTrees, above));
  if (misplaced)
    return std::ranges::any_of(files, same) ? MountRole::kProjectFile : MountRole::kData;
  if (system_path(path) || std::ranges::any_of(kHostTrees, above) || path.ends_with(".sock") ||
      path == "/etc/ssl" || (!writes && above("/var/log")))
    return MountRole::kHosts;
  if (path.empty() || broad_folder(path) || (above("/home") && std::ranges::count(path, '/') == 2))
    return MountRole::kTooBroad;
  return std::ranges::any_of(files, same) ? MountRole::kProjectFile : MountRole::kData;
}

std::optional<Coverage> coverage_of(const LabelMap& labels) {
  const auto label = labels.find(kProtectedLabel);
  const auto parsed = label == labels.end() ? std::nullopt : parse_object(label->second);
  if (!parsed) return std::nullopt;
  json_read::Fault fault;
  const json_read::Value top(&*parsed, "", fault);
  Coverage out;
  top["member"].read(out.member);
  top["wants_witness"].read(out.wants_witness);
  top["standby"].read(out.standby);
  read_texts(top["excluded"], out.excluded);
  read_texts(top["files"], out.files);
  top["added"].read(out.added);
  top["replaced"].read(out.replaced);
  return fault.any() ? std::nullopt : std::optional(std::move(out));
}

Result<std::string> with_protection(const std::string& spec_json, const Protection* protection,
                                    bool witnessed) {
  const auto spec = parse_service_spec(spec_json);
  if (!spec) return fail(spec.error());
  LabelMap labels = spec->labels;
  if (protection == nullptr && !labels.contains(kProtectedLabel)) return spec_json;
  const auto before = coverage_of(labels);
  if (!before && labels.contains(kProtectedLabel))
    return fail(ErrorCode::kInvalid, std::string("label ") + kProtectedLabel +
                                         " is set by kith. Remove it, and run `kith protect` in "
                                         "the project's folder");
  if (before && protection != nullptr && before->added.contains(kPolicyLabel) &&
      labels[kPolicyLabel] != before->added.at(kPolicyLabel))
    return fail(ErrorCode::kInvalid,
                "label io.kith.failover: service " + spec->name +
                    " fails over with its project. Change that with `kith protect --failover`");
  if (before) remove_coverage(*before, labels);
  labels.erase(kProtectedLabel);
  auto json = Json::parse(spec_json, nullptr, false);
  if (protection != nullptr) {
    Coverage coverage = cover_mounts(*spec, *protection);
    if (before && spec->replicas == 0) coverage.member = before->member;
    for (const char* config : {"UpdateConfig", "RollbackConfig"})
      if (coverage.member && json.contains(config) && json[config].contains("Order"))
        json[config]["Order"] = "stop-first";
    add_coverage(std::move(coverage), *protection, witnessed, labels);
  }
  json["Labels"] = labels;
  return json.dump();
}

}  // namespace kith
