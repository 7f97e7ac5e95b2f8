#include "api/storage/storage_json.h"

#include <algorithm>
#include <tuple>

#include "api/storage/volume_list.h"
#include "base/json.h"
#include "base/time_text.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "failover/storage_groups.h"
#include "failover/unit_moves.h"
#include "state/unit_service.h"

namespace kith {
namespace {

using Kind = StorageItem::Kind;
using Names = std::map<NodeId, std::string>;

Names node_names(const Cluster& cluster) {
  Names names;
  for (const NodeEntry& node : cluster.nodes()) names[node.view.id] = node.view.name;
  return names;
}

Json silent_json(const Names& names, const Survey::Outcome& survey) {
  Json out = Json::array();
  for (const auto& [node, why] : survey.silent)
    if (names.contains(node)) out.push_back({{"node", names.at(node)}, {"why", why}});
  return out;
}

/// The hosts that have the item, as far as the cluster knows.
Json hosts_with(const StorageItem& item, const Names& names, ClusterStorage& storage,
                const Survey::Outcome& survey) {
  Json out = Json::array();
  for (const auto& [node, answer] : survey.answers)
    if (const auto facts = answer.items.find(item); facts != answer.items.end() &&
                                                    facts->second.presence != Presence::kMissing &&
                                                    names.contains(node))
      out.push_back(names.at(node));
  for (const auto& [node, doc] : storage.remembered())
    if (const auto* kept = doc->find(item);
        kept != nullptr && kept->presence != Presence::kMissing && !survey.answers.contains(node))
      out.push_back(doc->name);
  return out;
}

std::vector<DataOwner> drafted_owners(const std::vector<ServicePreview>& services,
                                      std::span<const std::string> specs) {
  std::vector<DataOwner> out;
  for (const std::string& json : specs)
    if (const auto spec = parse_service_spec(json))
      if (const auto at = std::ranges::find(services, spec->name, &ServicePreview::name);
          at != services.end())
        out.push_back(data_owner(*spec, at->needs, {at->hosts.begin(), at->hosts.end()}));
  return out;
}

/// The containers that are no tasks and write to a service's data.
Json other_writers(const std::vector<DataOwner>& owners, const Names& names,
                   const Survey::Outcome& survey) {
  Json out = Json::array();
  for (const auto& [node, answer] : survey.answers)
    for (const StorageUser& user : answer.users) {
      if (!user.service.empty() || !names.contains(node)) continue;
      Json shared = Json::array();
      const SurveyedHost host{node, names.at(node), answer};
      for (const DataOwner& owner : owners)
        for (const StorageItem& item : owner.writes)
          if (writes_into(user, item))
            shared.push_back({{"service", owner.name},
                              {"item", item.text()},
                              {"volume", item.kind == StorageItem::Kind::kVolume ? item.name : ""},
                              {"shared", host.shares(item)},
                              {"code", judge_container(user, host, owner, item).name()}});
      if (shared.empty() && user.project.empty()) continue;
      out.push_back({{"node", names.at(node)},
                     {"node_id", node.docker_id()},
                     {"id", user.id},
                     {"name", user.name},
                     {"state", user.state},
                     {"image", user.image},
                     {"project", user.project},
                     {"writes", std::move(shared)}});
    }
  return out;
}

/// The copy's own host knows best. Else its primary may know.
std::optional<Duration> lag_of(const VolumeCopy& copy, const Survey::Outcome& survey) {
  std::optional<Duration> found;
  for (const auto& [node, answer] : survey.answers)
    for (const CopyLag& one : answer.lags)
      if (one.item == copy.item && one.node == copy.node && (!found || node == copy.node))
        found = one.lag;
  return found;
}

/// Gives the copy the size that its host has found under that name, if any.
void take_size(VolumeCopy& copy, const StorageItem& name, const Survey::Outcome& survey) {
  const auto answer = survey.answers.find(copy.node);
  if (answer == survey.answers.end() || !answer->second.items.contains(name)) return;
  const StorageFacts& found = answer->second.items.at(name);
  const bool empty = found.presence == Presence::kEmpty;
  copy.facts.bytes = empty ? 0 : found.bytes;
  copy.facts.partial = found.partial;
  copy.facts.modified = empty ? WallTime{} : found.modified;
}

std::vector<UncheckedHost> unchecked_hosts(const Cluster& cluster, const Survey::Outcome& survey) {
  const Names names = node_names(cluster);
  std::vector<UncheckedHost> out;
  for (const auto& [node, why] : survey.silent)
    if (names.contains(node)) out.push_back({names.at(node), why});
  return out;
}

/// Adds what copiers have outside Docker's volumes, and the roles of the rest.
void add_copies(ClusterCopies& copies, const Names& names, const Survey::Outcome& survey,
                std::vector<VolumeCopy>& out) {
  std::map<std::pair<NodeId, StorageItem>, size_t> found;
  for (size_t i = 0; i < out.size(); ++i) found.try_emplace({out[i].node, out[i].item}, i);
  for (const auto& [node, doc] : copies.records()) {
    if (!names.contains(node)) continue;
    const auto silent = survey.silent.find(node);
    const VolumeCopy there{{},        node,
                           doc->name, silent == survey.silent.end() ? "" : silent->second,
                           false,     {Presence::kData}};
    for (const auto& [item, record] : doc->copies) {
      const auto same = found.find({node, item});
      if (record.copy.role == CopyRole::kStandby) {
        if (same != found.end() && out[same->second].facts.presence <= Presence::kEmpty)
          out[same->second].node = {};  // it is only the standby's place
        VolumeCopy& copy = out.emplace_back(there);
        copy.item = item;
        copy.verified = record.copy.verified;
        copy.role = record.copy.whole() ? "standby" : "incomplete";
        copy.record = record.copy;
        take_size(copy, record.copy.at_own_path ? item : standby_alias(item), survey);
        if (record.copy.whole()) copy.lag = lag_of(copy, survey);
      } else if (same != found.end()) {
        VolumeCopy* const copy = &out[same->second];
        copy->verified = record.copy.verified;
        copy->record = record.copy;
        for (const CopySet& set : copies.plan().copy_sets)
          if (!set.primary.none() && std::ranges::binary_search(set.items, item))
            copy->role = set.primary == node ? "primary" : "old";
          else if (std::ranges::binary_search(set.elsewhere, item))
            copy->role = set.fate_of(item)->host == node ? "primary" : "old";
      } else if (is_protected_folder(item, node, copies.plan())) {
        VolumeCopy& primary = out.emplace_back(there);
        primary.item = item;
        primary.verified = record.copy.verified;
        primary.role = "primary";
        take_size(primary, item, survey);
      }
    }
    for (const KeptCopy& kept : doc->kept) {
      VolumeCopy& copy = out.emplace_back(there);
      copy.item = {kept.item.kind, kept.name()};
      copy.role = "kept";
      copy.kept = kept;
      copy.facts.bytes = kept.bytes;
      if (kept.bytes < 0) take_size(copy, {Kind::kPath, kept.path}, survey);
      copy.facts.modified = kept.since;
    }
  }
  std::erase_if(out, [](const VolumeCopy& copy) { return copy.node.none(); });
}

/// The projects of protected hosts that have data in the item.
std::vector<std::string> projects_with(const StorageItem& item, const StoragePlan& plan) {
  const auto within = [&](const StorageItem& one) { return lies_in(one, item); };
  std::vector<std::string> out;
  for (const CopySet& set : plan.copy_sets)
    for (const auto& [name, project] : unit_or_empty(set.policy).projects)
      if (std::ranges::any_of(project.items, within) || std::ranges::any_of(project.files, within))
        out.push_back(name);
  return out;
}

/// The slot for which kith has named an anonymous volume `kith-volume-SERVICE.SLOT.HASH`.
struct OwningSlot {
  std::string service;  ///< empty: it is no such volume, or its service is gone
  std::string key;      ///< as in StorageDoc::anonymous
};

OwningSlot owning_slot(const StorageItem& item, const std::vector<ServiceEntry>& services) {
  constexpr std::string_view kOwnPrefix = "kith-volume-";
  if (item.kind != Kind::kVolume || !item.name.starts_with(kOwnPrefix)) return {};
  const std::string slot =
      item.name.substr(kOwnPrefix.size(), item.name.rfind('.') - kOwnPrefix.size());
  const std::string name = slot.substr(0, slot.rfind('.'));
  for (const ServiceEntry& service : services)
    if (service.doc.name == name) return {name, service.doc.id + slot.substr(name.size())};
  return {};
}

void mark_last_used(std::vector<VolumeCopy>& copies, ClusterStorage& storage,
                    const std::vector<ServiceEntry>& services) {
  const auto remembered = storage.remembered();
  const auto used = [&](const VolumeCopy& copy) -> uint64_t {
    const auto doc = remembered.find(copy.node);
    if (doc == remembered.end() || copy.of_copier()) return 0;
    const auto& anonymous = doc->second->anonymous;
    if (const auto at = anonymous.find(owning_slot(copy.item, services).key); at != anonymous.end())
      return at->second;
    const auto* kept = doc->second->find(copy.item);
    return kept == nullptr ? 0 : kept->used;
  };
  for (auto first = copies.begin(); first != copies.end();) {
    const auto end = std::find_if(first, copies.end(),
                                  [&](const VolumeCopy& copy) { return copy.item != first->item; });
    const auto latest = std::ranges::max_element(first, end, {}, used);
    latest->last_used = end - first > 1 && std::ranges::count(first, end, used(*latest), used) == 1;
    first = end;
  }
}

}  // namespace

std::vector<VolumeCopy> volume_copies(Cluster& cluster, const Survey::Outcome& survey) {
  ClusterStorage& storage = *cluster.storage();
  const Names names = node_names(cluster);
  const auto remembered = storage.remembered();
  const auto written_to = [&](const NodeId& node, const StorageItem& item) {
    const auto doc = remembered.find(node);
    return doc != remembered.end() && doc->second->find(item) != nullptr &&
           doc->second->find(item)->used != 0;
  };
  std::vector<VolumeCopy> out;
  for (const auto& [node, answer] : survey.answers)
    for (const auto& [item, facts] : answer.items) {
      if (!names.contains(node) ||
          (item.kind == Kind::kPath ? !written_to(node, item)
                                    : facts.presence == Presence::kMissing))
        continue;
      VolumeCopy& copy = out.emplace_back(VolumeCopy{item, node, names.at(node), {}, false, facts});
      for (const StorageUser& user : answer.users)
        if (std::ranges::count(user.writes, item) + std::ranges::count(user.reads, item) != 0)
          user.service.empty() ? copy.containers.push_back(user.name)
                               : copy.services.push_back(user.service);
    }
  for (const auto& [node, doc] : remembered) {
    if (survey.answers.contains(node)) continue;
    const auto silent = survey.silent.find(node);
    // A reinstalled host has answered for the same disk under its new identity.
    const auto listed = [&, &name = doc->name](const StorageItem& item) {
      return std::ranges::any_of(out, [&](const VolumeCopy& copy) {
        return copy.item == item && copy.host == name && copy.silent.empty();
      });
    };
    for (const auto& [item, kept] : doc->items)
      if (kept.presence != Presence::kMissing && (item.kind == Kind::kVolume || kept.used != 0) &&
          !listed(item))
        out.push_back({item,
                       node,
                       doc->name,
                       silent == survey.silent.end() ? "was removed" : silent->second,
                       !names.contains(node),
                       {kept.presence}});
  }
  add_copies(storage.copies(), names, survey, out);
  std::erase_if(out, [](const VolumeCopy& copy) { return is_anchor(copy.origin()); });
  const std::set<StorageItem> in_sets = items_in_sets(storage.copies().plan());
  const auto users = storage.users();
  const std::vector<ServiceEntry> living = cluster.services();
  for (VolumeCopy& copy : out) {
    copy.projects = projects_with(copy.origin(), storage.copies().plan());
    copy.in_set = in_sets.contains(copy.item);
    copy.written = written_to(copy.node, copy.item);
    if (copy.of_copier() && !copy.in_set) continue;
    std::set<std::string> services(copy.services.begin(), copy.services.end());
    if (const auto named = users.find(copy.item); named != users.end())
      services.insert(named->second.begin(), named->second.end());
    if (const OwningSlot owner = owning_slot(copy.item, living); !owner.service.empty())
      services.insert(owner.service);
    copy.services.assign(services.begin(), services.end());
  }
  std::ranges::sort(
      out, {}, [](const VolumeCopy& copy) { return std::tie(copy.item, copy.host, copy.node); });
  mark_last_used(out, storage, living);
  return out;
}

std::string volumes_json(const std::vector<VolumeCopy>& copies, const Cluster& cluster,
                         const Survey::Outcome& survey) {
  VolumeList out;
  for (const VolumeCopy& copy : copies) {
    VolumeRow& one = out.volumes.emplace_back(
        VolumeRow{.type = text_of(member(to_json(copy.item), "type")),
                  .name = copy.item.name,
                  .node = copy.host,
                  .node_id = copy.node.docker_id(),
                  .reachable = copy.silent.empty(),
                  .node_removed = copy.removed,
                  .state = std::string(to_string(copy.facts.presence)),
                  .bytes_partial = copy.facts.partial,
                  .modified_ms = copy.facts.modified.ms,
                  .verified_ms = copy.verified.ms,
                  .last_used = copy.last_used,
                  .services = copy.services,
                  .containers = copy.containers,
                  .orphan = copy.services.empty() && copy.containers.empty() && !copy.kept &&
                            !copy.item.name.starts_with("kith-restic-"),
                  .projects = copy.projects});
    if (copy.facts.bytes >= 0) one.bytes = copy.facts.bytes;
    if (one.bytes && one.modified_ms != 0) one.modified = rfc3339(copy.facts.modified);
    if (one.verified_ms != 0) one.verified = rfc3339(copy.verified);
    if (!copy.role.empty()) one.role = copy.role;
    if (copy.lag) one.lag_ms = std::chrono::ceil<std::chrono::milliseconds>(*copy.lag).count();
    if (copy.kept) one.path = copy.kept->path;
    if (const char* reason = kept_reason(copy)) one.kept_reason = reason;
  }
  out.unchecked = unchecked_hosts(cluster, survey);
  return dump(to_json(out));
}

std::string prune_json(std::span<const PruneVerdict> verdicts, const Cluster& cluster,
                       const Survey::Outcome& survey) {
  PruneList out{{}, unchecked_hosts(cluster, survey)};
  for (const auto& [copy, stays] : verdicts) {
    KeptRow& row = out.kept.emplace_back(KeptRow{.name = copy.item.name,
                                                 .node = copy.host,
                                                 .node_id = copy.node.docker_id(),
                                                 .reachable = copy.silent.empty(),
                                                 .bytes_partial = copy.facts.partial,
                                                 .since_ms = copy.facts.modified.ms,
                                                 .reason = kept_reason(copy)});
    if (copy.facts.bytes >= 0) row.bytes = copy.facts.bytes;
    if (is_definition(copy.origin())) row.definition_of = project_defined_by(copy.origin());
    if (!stays.empty()) row.stays = stays;
  }
  return dump(to_json(out));
}

std::string writers_json(std::span<const DataOwner> owners, const Cluster& cluster,
                         const Survey::Outcome& survey) {
  const Names names = node_names(cluster);
  Json writers = Json::array();
  for (const auto& [node, answer] : survey.answers) {
    if (!names.contains(node)) continue;
    for (const Reason& reason : outside_writers({node, names.at(node), answer}, owners))
      writers.push_back({{"code", reason.name()},
                         {"fault", is_second_instance(reason)},
                         {"service", reason.slot.service},
                         {"node", reason.host},
                         {"container", reason.details.front()},
                         {"text", reason.text()}});
  }
  return dump({{"writers", std::move(writers)},
               {"unchecked", silent_json(names, survey)},
               {"complete", survey.complete}});
}

std::string plan_json(const std::vector<ServicePreview>& services,
                      std::span<const std::string> specs, Cluster& cluster,
                      const Survey::Outcome& survey) {
  const Names names = node_names(cluster);
  Json out = Json::array();
  for (const ServicePreview& service : services) {
    Json hosts = Json::array();
    for (const NodeId& host : service.hosts)
      hosts.push_back(names.contains(host) ? names.at(host) : host.docker_id());
    Json mounts = Json::array();
    for (const StorageNeed& need : service.needs) {
      mounts.push_back(to_json(need.item));
      mounts.back().update({{"data", need.data},
                            {"nodes", hosts_with(need.item, names, *cluster.storage(), survey)}});
    }
    out.push_back(
        {{"name", service.name},
         {"nodes", std::move(hosts)},
         {"reason", service.reason},
         {"tied_by",
          service.survival == "no" || service.survival == "degraded" ? service.after_loss : ""},
         {"survival", service.survival},
         {"survival_reason", service.after_loss},
         {"waits", service.waits},
         {"storage_fault", static_cast<bool>(service.storage_fault)},
         {"storage_fault_code", service.storage_fault.name()},
         {"storage_fault_text", service.storage_fault.draft_text()},
         {"storage_fault_nodes",
          hosts_with(service.storage_fault.item, names, *cluster.storage(), survey)},
         {"mounts", std::move(mounts)}});
  }
  return dump({{"services", std::move(out)},
               {"containers", other_writers(drafted_owners(services, specs), names, survey)},
               {"unchecked", silent_json(names, survey)},
               {"complete", survey.complete}});
}

}  // namespace kith
