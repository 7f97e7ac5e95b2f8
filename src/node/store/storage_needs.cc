#include "node/store/storage_needs.h"

#include <algorithm>
#include <tuple>

#include "engine/task_data.h"
#include "failover/policy.h"
#include "failover/storage_groups.h"
#include "node/store/copy_policy.h"
#include "state/protection.h"
#include "state/run_options.h"
#include "state/unit_service.h"

namespace kith {
namespace {

using Kind = StorageItem::Kind;

class NeedsReader {
 public:
  NeedsReader(const ServiceDoc& doc, const ServiceSpec& spec)
      : spec_(spec), coverage_(coverage_of(spec.labels)) {
    scope_.fields = {{".Service.ID", doc.id}, {".Service.Name", doc.name}};
    scope_.labels = spec.labels;
  }

  std::vector<StorageNeed> read() {
    for (const MountSpec& mount : spec_.mounts) {
      if (add_mount(mount, 0) || spec_.mode != ServiceMode::kReplicated) continue;
      for (uint32_t slot = 1; slot <= spec_.replicas && needs_.size() < kMaxStorageNeeds; ++slot) {
        scope_.fields[".Task.Slot"] = std::to_string(slot);
        if (!add_mount(mount, slot)) break;
      }
      scope_.fields.erase(".Task.Slot");
    }
    if (const auto options = parse_run_options(spec_.labels))
      for (const RunOptions::Device& device : options->devices)
        add({.item = {Kind::kPath, clean_path(device.host)}, .system = true});
    if (coverage_) add_gpus();
    for (const NetworkRef& network : spec_.networks) {
      const std::string& name = network.target;
      if (!is_docker_id(name) && name != "host" && name != "bridge" && name != "none")
        add({.item = {Kind::kNetwork, name}, .system = true});
    }
    std::ranges::sort(needs_, {},
                      [](const StorageNeed& need) { return std::tie(need.item, need.slot); });
    return std::move(needs_);
  }

 private:
  /// False: a template in it names something that is not in the scope.
  bool add_mount(const MountSpec& mount, uint32_t slot) {
    const auto source = expand_template(mount.source, scope_, kMaxExpandedText);
    if (!source) return false;
    if (mount.type == "bind") add_path(*source, slot, !mount.read_only, mount.create);
    if (mount.type != "volume" || source->empty()) return true;
    std::map<std::string, std::string> options;
    for (const auto& [key, value] : mount.driver_options) {
      const auto expanded = expand_template(value, scope_, kMaxExpandedText);
      if (!expanded) return false;
      options[key] = *expanded;
    }
    StorageNeed need{{Kind::kVolume, *source}, slot, false, !mount.read_only, true};
    need.options = volume_options(mount.driver, options);
    // A volume with a device is only a name for it.
    const auto device = options.find("device");
    const bool shared = shared_volume(mount.driver, options);
    need.data = !shared && device == options.end();
    add(std::move(need));
    if (!shared && device != options.end()) add_path(device->second, slot, !mount.read_only, false);
    return true;
  }

  void add_path(std::string_view source, uint32_t slot, bool writes, bool creatable) {
    const std::string path = clean_path(source);
    // Docker's socket is on every host, if only under another path.
    if (!source.starts_with('/') || path.empty() || path.ends_with("/docker.sock")) return;
    const bool system = system_path(path);
    add({{Kind::kPath, path}, slot, writes && !system, writes, creatable, system});
  }

  /// The runtime adds this device. Only a host that lacks what another has is ruled out.
  void add_gpus() {
    const auto runtime = spec_.labels.find("io.kith.runtime");
    if (spec_.labels.contains("io.kith.gpus") || spec_.labels.contains("io.kith.device-requests") ||
        (runtime != spec_.labels.end() && runtime->second == "nvidia"))
      add({.item = {Kind::kPath, "/dev/nvidiactl"}, .creatable = true, .system = true});
  }

  /// False for a project file, which any host gets when it needs it.
  static bool apply(const Coverage& coverage, StorageNeed& need) {
    const bool path = need.item.kind == Kind::kPath;
    switch (coverage.role_of(need.item.name, need.writes)) {
      case MountRole::kData:
        if (path && (coverage.member || need.writes)) {
          need.data = true;
          need.system = false;
        }
        break;
      case MountRole::kProjectFile:
        return false;
      case MountRole::kHosts:
      case MountRole::kExcluded:
        need.data = false;
        need.system = path;
        break;
      case MountRole::kTooBroad:
        break;
    }
    return true;
  }

  void add(StorageNeed need) {
    if (coverage_ && !apply(*coverage_, need)) return;
    const auto same = std::ranges::find_if(needs_, [&](const StorageNeed& other) {
      return other.slot == need.slot && other.item == need.item;
    });
    if (same == needs_.end()) {
      if (needs_.size() < kMaxStorageNeeds) needs_.push_back(std::move(need));
      return;
    }
    same->data = same->data || need.data;
    same->writes = same->writes || need.writes;
    same->creatable = same->creatable || need.creatable;
  }

  const ServiceSpec& spec_;
  std::optional<Coverage> coverage_;
  TemplateScope scope_;
  std::vector<StorageNeed> needs_;
};

}  // namespace

StorageNeeds storage_needs(const ServiceDoc& doc) {
  StorageNeeds out{NeedsReader(doc, doc.spec).read(), {}, {}};
  if (const auto options = parse_run_options(doc.spec.labels))
    for (const std::string* owner : {&options->network_of, &options->pid_of, &options->ipc_of})
      if (!owner->empty()) out.partners.push_back(*owner);
  out.copies = copy_policy(doc, out.items).value_or(CopyPolicy{});
  for (const auto& [slot, volumes] : doc.storage.anonymous) {
    if (!placed_by_slot(doc.spec) || (slot > 1 && !is_pinned(doc.spec))) break;
    for (const auto& [path, volume] : volumes)
      out.anonymous.push_back({.item = {Kind::kVolume, volume.name},
                               .slot = is_pinned(doc.spec) ? slot : 0,
                               .writes = true});
  }
  for (StorageItem& item : unit_or_empty(out.copies).items())
    out.anonymous.push_back({.item = std::move(item), .writes = true});
  const bool had_mounts = doc.previous_json.find("\"Mounts\"") != std::string::npos;
  if (doc.rollout.none() || !had_mounts) return out;
  if (const auto before = parse_service_spec(doc.previous_json))
    for (StorageNeed& need : NeedsReader(doc, *before).read())
      if (std::ranges::find(out.items, need.item, &StorageNeed::item) == out.items.end())
        out.previous.push_back(std::move(need));
  return out;
}

std::vector<StorageItem> binds_named(const ServiceDoc& doc, std::string_view name) {
  const std::string path = clean_path(name);
  ServiceSpec named = doc.spec;
  std::erase_if(named.mounts, [&](const MountSpec& mount) {
    const auto device = mount.driver_options.find("device");
    const std::string source =
        clean_path(device == mount.driver_options.end() ? mount.source : device->second);
    return path.empty() ||
           (name.starts_with('/') ? source != path && clean_path(mount.target) != path
                                  : !source.ends_with(path));
  });
  std::vector<StorageItem> out;
  for (StorageNeed& need : NeedsReader(doc, named).read())
    if (need.item.kind == Kind::kPath && !need.system) out.push_back(std::move(need.item));
  return out;
}

bool needs_differ(const StorageNeeds& needs, const ServiceDoc* before) {
  if (before == nullptr) return !needs.empty();
  // Scaling adds the new slots' own items, and says nothing of where the files are.
  const auto of_first_slot = [](std::vector<StorageNeed> items) {
    std::erase_if(items, [](const StorageNeed& need) { return need.slot > 1; });
    return items;
  };
  const StorageNeeds was = storage_needs(*before);
  return was.partners != needs.partners || of_first_slot(was.items) != of_first_slot(needs.items);
}

}  // namespace kith
