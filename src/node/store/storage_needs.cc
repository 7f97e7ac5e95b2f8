#include "node/store/storage_needs.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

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
      : spec_(spec), coverage_(coverage_of(spec.labels)), task_{doc.id, doc.name, spec.labels} {}

  /// Those that are the same on every host.
  std::vector<StorageNeed> read() {
    for (const MountSpec& mount : spec_.mounts) add_for_slots(mount);
    if (const auto options = parse_run_options(spec_.labels))
      for (const RunOptions::Device& device : options->devices)
        add({.item = {Kind::kPath, clean_path(device.host)}, .system = true});
    if (coverage_) add_gpus();
    for (const NetworkRef& network : spec_.networks) {
      const std::string& name = network.target;
      if (!is_docker_id(name) && name != "host" && name != "bridge" && name != "none")
        add({.item = {Kind::kNetwork, name}, .system = true});
    }
    return take_needs();
  }

  /// After `read`: what the mounts that it has left out are on this host.
  std::vector<StorageNeed> read_on(const TemplateHost& host) {
    task_.host = &host;
    for (const auto& [mount, slot] : left_out_) {
      if (slot == 0)
        add_for_slots(*mount);
      else
        add_mount(*mount, slot);
    }
    return take_needs();
  }

 private:
  std::vector<StorageNeed> take_needs() {
    std::ranges::sort(needs_, {},
                      [](const StorageNeed& need) { return std::tie(need.item, need.slot); });
    return std::exchange(needs_, {});
  }

  void add_for_slots(const MountSpec& mount) {
    if (add_mount(mount, 0)) return;
    std::vector<uint32_t> failed;
    const uint32_t slots = spec_.mode == ServiceMode::kReplicated
                               ? std::min<uint32_t>(spec_.replicas, kMaxStorageNeeds)
                               : 0;
    for (uint32_t slot = 1; slot <= slots; ++slot)
      if (!add_mount(mount, slot)) failed.push_back(slot);
    if (task_.host != nullptr) return;
    if (failed.size() == slots) failed = {0};
    for (const uint32_t slot : failed) left_out_.emplace_back(&mount, slot);
  }

  /// False: a template in it fails, or names something that is not known.
  bool add_mount(const MountSpec& mount, uint32_t slot) {
    task_.slot = slot != 0 || is_global(spec_) ? std::optional(slot) : std::nullopt;
    const auto expand = [&](const std::string& text) {
      return text.find("{{") == text.npos
                 ? Result<std::string>(text)
                 : expand_template(text, template_scope(task_), kMaxExpandedText);
    };
    const auto source = expand(mount.source);
    if (!source) return false;
    if (mount.type == "bind") add_path(*source, slot, mount);
    if (mount.type != "volume" || source->empty()) return true;
    std::map<std::string, std::string> options;
    for (const auto& [key, value] : mount.driver_options) {
      const auto expanded = expand(value);
      if (!expanded) return false;
      options[key] = *expanded;
    }
    StorageNeed need{{Kind::kVolume, *source}, slot, false, !mount.read_only, true};
    need.options = volume_options(mount.driver, options);
    // A volume with a device is only a name for it.
    const auto device = options.find("device");
    const bool shared = shared_volume(mount.driver, options);
    need.data = !shared && device == options.end();
    if (device == options.end()) need.targets = {mount.target};
    add(std::move(need));
    if (!shared && device != options.end()) add_path(device->second, slot, mount);
    return true;
  }

  void add_path(std::string_view source, uint32_t slot, const MountSpec& mount) {
    const std::string path = clean_path(source);
    // Docker's socket is on every host, if only under another path.
    if (!source.starts_with('/') || path.empty() || path.ends_with("/docker.sock")) return;
    const bool system = system_path(path);
    const bool writes = !mount.read_only;
    const bool creatable = mount.create && mount.type == "bind";
    add({{Kind::kPath, path},
         slot,
         writes && !system,
         writes,
         creatable,
         system,
         {},
         {},
         {mount.target}});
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
    if (task_.host != nullptr) need.host = task_.host->node;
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
    same->targets.insert(same->targets.end(), need.targets.begin(), need.targets.end());
  }

  const ServiceSpec& spec_;
  std::optional<Coverage> coverage_;
  TemplateTask task_;
  std::vector<std::pair<const MountSpec*, uint32_t>> left_out_;  ///< with the slot; 0: all
  std::vector<StorageNeed> needs_;
};

}  // namespace

StorageNeeds storage_needs(const ServiceDoc& doc, std::span<const TemplateHost> hosts) {
  NeedsReader reader(doc, doc.spec);
  StorageNeeds out{reader.read(), {}, {}};
  for (const TemplateHost& host : hosts)
    std::ranges::move(reader.read_on(host), std::back_inserter(out.of_hosts));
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
    for (StorageNeed& need : items) need.targets.clear();
    return items;
  };
  const StorageNeeds was = storage_needs(*before);
  return was.partners != needs.partners || of_first_slot(was.items) != of_first_slot(needs.items);
}

}  // namespace kith
