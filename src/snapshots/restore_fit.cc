// The definitions of a snapshot, fitted to the cluster that they go into.

#include <algorithm>

#include "base/json.h"
#include "failover/storage_groups.h"
#include "placement/constraint.h"
#include "snapshots/definitions.h"
#include "snapshots/restore_plan.h"
#include "state/features.h"
#include "state/in_place.h"
#include "state/parent_rest.h"
#include "state/protection.h"

namespace kith {
namespace {

Status add_definition(const Backup::Entry& entry, ParsedDefinitions& out) {
  const Features missing =
      missing_features(required_features(entry.body), own_capabilities().features);
  if (!missing.empty()) return fail("it requires " + features_text(missing));
  if (entry.key.starts_with(service_key({}))) {
    const auto doc = service_from_json(entry.body);
    if (!doc) return fail(doc.error());
    out.services[doc->name] = *doc;
  } else if (entry.key.starts_with(kNetworkPrefix)) {
    const auto doc = network_from_json(entry.body);
    if (!doc) return fail(doc.error());
    out.networks[doc->name] = *doc;
  } else if (const auto data = data_of_key(entry.key)) {
    const auto doc = data_from_json(data->first, entry.body);
    if (!doc) return fail(doc.error());
    out.data[entry.key] = *doc;
  } else {
    const auto doc = roster_from_json(entry.body);
    if (!doc) return fail(doc.error());
    out.roster[doc->node] = *doc;
  }
  return {};
}

/// Without its projects, and without all that was true only of the hosts of that time. The primary
/// gives it an anchor.
HostUnit choices_of(HostUnit unit) {
  unit.anchored = false;
  unit.projects = {};
  unit.joining = unit.unchecked = unit.deleted = {};
  unit.taking = {};
  unit.unfit = {};
  unit.behind_on = {};
  unit.home = {};
  unit.removed = {};
  return unit;
}

/// A parent folder keeps its present items, beside those that return. It does not become an item
/// again, which would take in the other projects' items. What 0.6.0 has stored as its entries
/// returns into its rest.
UnitProject with_present_parents(UnitProject old, const UnitProject& now, const HostUnit& unit,
                                 const Selection& replaced) {
  old.parents.insert(now.parents.begin(), now.parents.end());
  old.spared = now.spared;
  if (!now.parents.empty()) old.superseded = now.superseded;
  for (const auto& [name, writes] : old.parents) {
    const StorageItem parent{StorageItem::Kind::kPath, name};
    const StorageItem rest = rest_of(unit, name);
    const bool takes_entries = now.items.contains(rest) && !old.items.contains(rest);
    std::erase_if(old.items, [&](const StorageItem& item) {
      return item == parent ||
             (lies_in(item, parent) &&
              (!replaces(replaced, item.name) || (takes_entries && item.name != old.folder)));
    });
    for (const StorageItem& item : now.items)
      if (lies_in(item, parent) && old.items.insert(item).second && now.read_only.contains(item))
        old.read_only.insert(item);
  }
  std::erase_if(old.read_only, [&](const StorageItem& item) { return !old.items.contains(item); });
  return old;
}

class DefinitionFitter {
 public:
  DefinitionFitter(const RestoreRecord& record, const RestoreSource& source,
                   const RestoreSite& site)
      : record_(record),
        source_(source),
        site_(site),
        then_(source.definitions),
        now_(site.definitions) {
    out_.nodes = site.nodes;
  }

  Result<FittedDefinitions> run() {
    for (const auto& [id, node] : then_.roster) fit_node(node);
    for (const auto& [name, network] : then_.networks) fit_network(network);
    const std::string setting =
        data_key(DataKind::kConfig, protection_config_name(record_.project));
    fit_protection(setting);
    for (const auto& [key, data] : then_.data)
      if (key != setting) fit_data(key, data);
    for (const auto& [name, service] : then_.services)
      if (Status fitted = fit_service(service); !fitted) return fail(fitted.error());
    return std::move(out_);
  }

 private:
  void write(std::string key, std::string body) {
    out_.groundwork.entries.push_back({std::move(key), {}, std::move(body)});
  }

  [[nodiscard]] const NodeView* successor(const std::string& name) const {
    return site_.node(record_.renames.contains(name) ? record_.renames.at(name) : name);
  }

  /// A host that was in the snapshot keeps the labels that it has now.
  void fit_node(const RosterDoc& old) {
    const NodeView* node = successor(old.name);
    if (node == nullptr || old.labels.empty() || !now_.roster.contains(node->id) ||
        (node->id == old.node && record_.project != kClusterProject))
      return;
    RosterDoc& doc = labelled_.try_emplace(node->id, now_.roster.at(node->id)).first->second;
    doc.labels.insert(old.labels.begin(), old.labels.end());
    if (doc.labels == now_.roster.at(node->id).labels) return;
    std::ranges::find(out_.nodes, node->id, &NodeView::id)
        ->labels.insert(old.labels.begin(), old.labels.end());
    std::erase_if(out_.groundwork.entries,
                  [&](const Backup::Entry& entry) { return entry.key == roster_key(doc.node); });
    write(roster_key(doc.node), to_json(doc));
    out_.notes.insert(node->name + " gets the labels that " + old.name + " had");
  }

  /// One that exists stays, since other projects may be on it.
  void fit_network(const NetworkDoc& old) {
    const auto found = now_.networks.find(old.name);
    if (found == now_.networks.end()) return write(network_key(old.name), to_json(old));
    const NetworkDoc& present = found->second;
    network_ids_[old.id] = present.id;
    if (present.options != old.options || present.internal != old.internal)
      out_.notes.insert("network " + old.name + " keeps its present options, which differ");
  }

  /// No host could hold it, so the restore would wait for it until its timeout.
  [[nodiscard]] bool is_of_another_lan(const std::string& address) const {
    const auto floating = Ipv4::parse(address);
    return floating && !site_.subnets.empty() &&
           std::ranges::none_of(site_.subnets, [&](auto& one) { return one.contains(*floating); });
  }

  /// A present setting stays, except for the lists of project files and services, which come back
  /// too.
  void fit_protection(const std::string& key) {
    const auto setting_in = [&](const ParsedDefinitions& all) {
      return all.data.contains(key) ? protection_in(all.data.at(key).labels) : std::nullopt;
    };
    const std::optional<Protection> old = setting_in(then_);
    protection_ = setting_in(now_);
    if (!old) return;
    if (!protection_) {
      protection_ = old;
      if (const NodeView* home = successor(old->home)) protection_->home = home->name;
      const NodeView* standby = successor(old->standby);
      protection_->standby = standby == nullptr ? "" : standby->name;
      if (!site_.witnessed && old->failover == "majority") protection_->failover = "auto";
      std::string note = old->address.empty() ? "" : ", at " + old->address;
      if (is_of_another_lan(old->address)) {
        protection_->address.clear();
        note = ", without " + old->address +
               ", which is in no host's subnet. Choose another with --address of `kith protect`";
      }
      out_.notes.insert("it is protected again" + note);
    }
    protection_->directory = old->directory;
    protection_->files = old->files;
    protection_->services = old->services;
    DataDoc config = (now_.data.contains(key) ? now_ : then_).data.at(key);
    config.labels[kProtectionLabel] = to_json(*protection_);
    write(key, to_json(config));
  }

  /// The content of a secret or config never changes, so a name that is taken gets a suffix.
  void fit_data(const std::string& key, const DataDoc& old) {
    constexpr size_t kNameStem = 46;  // of 64
    const auto found = now_.data.find(key);
    if (found == now_.data.end() || key == bundle_key(record_.project))
      return write(key, to_json(old));
    if (found->second.data == old.data && found->second.templating == old.templating) {
      data_[old.id] = {found->second.id, old.name};
      return;
    }
    const std::string subject = std::string(to_string(old.kind)) + " " + old.name;
    if (std::ranges::none_of(then_.services, [&](const auto& service) {
          return std::ranges::count(service.second.spec.data, old.id, &DataRef::id) != 0;
        })) {
      out_.notes.insert(subject + " keeps its present content");
      return;
    }
    DataDoc renamed = old;
    renamed.name = old.name.substr(0, kNameStem) + ".restored-" + old.id.substr(0, 8);
    renamed.id = docker_id_from(as_bytes(renamed.name));
    renamed.labels.try_emplace("io.kith.version-of", old.name);
    data_[old.id] = {renamed.id, renamed.name};
    write(data_key(old.kind, renamed.name), to_json(renamed));
    out_.notes.insert(subject + " has changed, so its old content becomes " + renamed.name);
  }

  [[nodiscard]] std::string fit_constraint(const std::string& text) const {
    using enum Constraint::Key;
    const auto constraint = parse_constraint(text);
    if (!constraint || (constraint->key != kHostname && constraint->key != kNodeId)) return text;
    const bool by_name = constraint->key == kHostname;
    for (const auto& [id, old] : then_.roster) {
      const NodeView* node = successor(old.name);
      if (node == nullptr || constraint->value != (by_name ? old.name : id.docker_id())) continue;
      if (const std::string value = by_name ? node->name : node->id.docker_id();
          value != constraint->value)
        return std::string(by_name ? "node.hostname" : "node.id") +
               (constraint->equal ? "==" : "!=") + value;
    }
    return text;
  }

  [[nodiscard]] std::string fit_spec(const std::string& spec_json) const {
    Json spec = Json::parse(spec_json, nullptr, false);
    const Json before = spec;
    const auto each = [&](const std::string& path, const std::function<void(Json&)>& fit) {
      if (const Json::json_pointer list(path); spec.contains(list))
        for (Json& one : spec[list]) fit(one);
    };
    for (const char* path : {"/Networks", "/TaskTemplate/Networks"})
      each(path, [&](Json& ref) {
        if (const auto id = network_ids_.find(text_of(member(ref, "Target")));
            id != network_ids_.end())
          ref["Target"] = id->second;
      });
    for (const std::string kind : {"Secret", "Config"})
      each("/TaskTemplate/ContainerSpec/" + kind + "s", [&](Json& ref) {
        if (const auto now = data_.find(text_of(member(ref, kind + "ID"))); now != data_.end())
          ref.update({{kind + "ID", now->second.first}, {kind + "Name", now->second.second}});
      });
    each("/TaskTemplate/Placement/Constraints",
         [&](Json& text) { text = fit_constraint(text_of(&text)); });
    return spec == before ? spec_json : dump(spec);
  }

  /// Of several parts with its data, a slot gets the one from its old home.
  void fit_homes(const ServiceDoc& old, ServiceDoc& doc) const {
    doc.homes.clear();
    doc.storage = {};
    if (const NodeView* first = site_.node(record_.parts.front().host))
      doc.storage.origin = first->id;
    const uint32_t slots =
        std::max({old.spec.replicas, 1U, old.homes.empty() ? 0U : old.homes.rbegin()->first});
    for (size_t i = 0; i < source_.parts.size(); ++i) {
      const PartContents& part = source_.parts[i];
      const NodeView* host = site_.node(record_.parts[i].host);
      if (host == nullptr || !mounts_part(old, part)) continue;
      doc.storage.origin = host->id;
      if (old.spec.mode != ServiceMode::kReplicated) continue;
      for (const SlotVolume& volume : part.anonymous)
        if (volume.service == old.name && listed_volumes(old, volume.slot).contains(volume.target))
          doc.storage.anonymous[volume.slot][volume.target] = {volume.name};
      if (slots > 1 && old.spec.failover != Failover::kPinned) continue;
      for (uint32_t slot = 1; slot <= slots; ++slot) {
        const auto home =
            then_.roster.find(old.homes.contains(slot) ? old.homes.at(slot) : NodeId{});
        if (slots == 1 ||
            (home != then_.roster.end() && home->second.name == record_.parts[i].from))
          doc.homes[slot] = host->id;
      }
    }
  }

  /// `always` would start the registry's newest image, which may be what the restore is to undo.
  std::string fit_pull_policy(const ServiceDoc& old) {
    const auto request = image_request_of(old.spec_json);
    if (!request || !request->always) return old.spec_json;
    out_.notes.insert(old.name + " no longer pulls at each start, until the next deploy");
    Json spec = Json::parse(old.spec_json, nullptr, false);
    spec["Labels"].erase("io.kith.pull");
    return dump(spec);
  }

  /// Copies from before a project's removal must not count as claims on its restored data.
  [[nodiscard]] uint64_t generation_of(const StorageItem& item) const {
    uint64_t highest = 0;
    for (const auto& [node, doc] : site_.copies)
      if (const PublishedCopy* record = doc->find(item))
        highest = std::max(highest, record->copy.rank.generation);
    return highest;
  }

  [[nodiscard]] bool keeps_running(const ServiceDoc& unit) const {
    return !record_.stops.empty() && now_.services.contains(unit.name);
  }

  /// The snapshot's ID or template would replace the task of a unit that keeps running.
  [[nodiscard]] ServiceDoc base_of(const ServiceDoc& old) const {
    return keeps_running(old) ? now_.services.at(old.name) : old;
  }

  /// The owner's present choices stay, and so do the projects that are not restored.
  [[nodiscard]] std::string fit_unit(const ServiceDoc& old, const HostUnit& then) const {
    const auto present =
        now_.services.contains(old.name) ? now_.services.at(old.name).spec.unit : nullptr;
    HostUnit unit = present ? *present : choices_of(then);
    const bool goes_on = keeps_running(old);
    const std::vector<StorageItem> before = unit.items();
    const Selection replaced = source_.selection();
    const auto is_restored = [&](const StorageItem& item) { return replaces(replaced, item.name); };
    for (const auto& [name, project] : then.projects) {
      if (!source_.has_project(then, name)) continue;
      unit.projects[name] = with_present_parents(project, unit.projects[name], unit, replaced);
      // The host adds those that it has.
      std::erase_if(unit.projects[name].files, [&](const StorageItem& file) {
        return !covers(before, file) && !is_restored(file);
      });
      if (goes_on) unit.projects[name].trouble = kStoppedForRestore + record_.id;
      unit.behind.erase(name);
      unit.behind_on.erase(name);
      unit.behind_data.erase(name);
      unit.unfit.erase(name);
      unit.skipped.erase(name);
      std::erase(unit.removed, name);
    }
    if (present) keep_outer_items(*present, unit);
    const NodeView* host = site_.node(record_.parts.front().host);
    if (host != nullptr && !goes_on) unit.origin = host->id;
    // An item that no host has or takes counts as left elsewhere.
    for (const StorageItem& item : unit.items())
      if (unit.anchored && host != nullptr && std::ranges::count(before, item) == 0)
        unit.taking[item] = {host->id, generation_of(item), false};
    std::erase_if(unit.deleted, is_restored);
    if (!goes_on) unit.restore = unit.task = record_.id;
    Json spec = Json::parse(base_of(old).spec_json, nullptr, false);
    spec["Labels"][kInPlaceLabel] = to_json(unit);
    return dump(spec);
  }

  Status fit_service(const ServiceDoc& old) {
    auto json = with_protection(
        old.spec.unit ? fit_unit(old, *old.spec.unit) : fit_spec(fit_pull_policy(old)),
        protection_ ? &*protection_ : nullptr, site_.witnessed);
    auto spec = json ? parse_service_spec(*json) : fail(json.error());
    if (!spec) return fail(spec.error());
    ServiceDoc& doc = out_.services.emplace_back(base_of(old));
    doc.spec_json = std::move(*json);
    doc.spec = std::move(*spec);
    if (doc.spec.constraints != old.spec.constraints)
      out_.notes.insert("the constraints of " + old.name +
                        " name other hosts now. Change its Compose file before the next deploy");
    fit_homes(old, doc);
    return {};
  }

  const RestoreRecord& record_;
  const RestoreSource& source_;
  const RestoreSite& site_;
  const ParsedDefinitions& then_;
  const ParsedDefinitions& now_;
  std::optional<Protection> protection_;
  std::map<NodeId, RosterDoc> labelled_;
  // By the IDs in the snapshot:
  std::map<std::string, std::string> network_ids_;
  std::map<std::string, std::pair<std::string, std::string>> data_;  ///< ID and name
  FittedDefinitions out_;
};

}  // namespace

Result<ParsedDefinitions> ParsedDefinitions::parse(const Backup& documents) {
  ParsedDefinitions out;
  for (const Backup::Entry& entry : documents.entries)
    if (const Status added = add_definition(entry, out); !added)
      return fail(ErrorCode::kInvalid, entry.key + " cannot be read by this version: " +
                                           added.error().message + ". Upgrade kith");
  return out;
}

Result<FittedDefinitions> fit_definitions(const RestoreRecord& record, const RestoreSource& source,
                                          const RestoreSite& site) {
  return DefinitionFitter(record, source, site).run();
}

}  // namespace kith
