#include "failover/kept_data.h"

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "state/damaged_copy.h"
#include "state/data_jobs.h"
#include "state/deleted_copy.h"
#include "state/in_place.h"
#include "state/unit_service.h"

namespace kith {
namespace {

bool is_closed_copy(const VolumeCopy& copy) {
  return copy.record && copy.record->role == CopyRole::kClosed;
}

std::string may_be_last_copy(const PruneView& view) {
  return "it may be the last copy, since " + listed(view.unseen) + " did not answer";
}

/// The kept data on that copy's host, but for what the user gives up.
std::vector<KeptCopy> kept_beside(const VolumeCopy& copy, const PruneView& view) {
  std::vector<KeptCopy> out;
  for (const VolumeCopy& one : view.copies)
    if (one.kept && one.node == copy.node && !view.named.contains(one.item.name))
      out.push_back(*one.kept);
  return out;
}

bool lists_only_some(const NodeId& host, const PruneView& view) {
  const auto is_listed = [&](const VolumeCopy& one) { return one.kept && one.node == host; };
  return std::cmp_greater_equal(std::ranges::count_if(view.copies, is_listed), kMaxKeptListed);
}

/// Why the user has to name it. Empty if another host has confirmed that it has all of it.
std::string why_data_stays(const VolumeCopy& copy, const PruneView& view) {
  if (copy.kept)
    return copy.kept->earlier() ? "its files may exist nowhere else, and it expires by itself"
                                : "its files may exist nowhere else";
  if (!copy.of_copier() && !is_closed_copy(copy)) return "it may be the only or the newest copy";
  if (!view.unseen.empty() && std::ranges::count(view.sources, copy.item, &CopySource::item) == 0)
    return may_be_last_copy(view);
  if (!copy.record || copy.facts.bytes < 0) return copy.host + " could not measure it";
  if (copy.facts.partial) return copy.host + " could not measure all of it in time";
  // Any container can mount a closed copy.
  if (is_closed_copy(copy) &&
      (copy.record->taken.ms == 0 || copy.facts.modified.ms > copy.record->taken.ms))
    return "it may have been written to since it was copied";
  if (std::string why = why_kept_data_needs(copy.item, kept_beside(copy, view)); !why.empty())
    return why;
  if (lists_only_some(copy.node, view))
    return "it may hold files of kept data that is not listed yet";
  return why_copy_is_needed(view.sources, copy.item, *copy.record, copy.facts.bytes,
                            copy.facts.modified);
}

/// Data is of little use without the containers that wrote it. Data whose project is not known any
/// more may be that of any definition. A definition that no data takes along may be all that is
/// left of its project, so the user has to name it.
std::string why_definition_stays(const VolumeCopy& copy, std::span<const PruneVerdict> data,
                                 const PruneView& view) {
  if (!view.unseen.empty()) return may_be_last_copy(view);
  const std::string project = project_defined_by(copy.origin());
  const auto may_belong = [&](const PruneVerdict& one) {
    const VolumeCopy& other = one.copy;
    return !is_definition(other.origin()) && other.node == copy.node && other.of_copier() &&
           other.kept.has_value() == copy.kept.has_value() &&
           (other.projects.empty() || std::ranges::count(other.projects, project) != 0);
  };
  const auto user = std::ranges::find_if(
      data, [&](const PruneVerdict& one) { return !one.stays.empty() && may_belong(one); });
  if (user != data.end()) return "it may belong to " + user->copy.item.name + ", which stays";
  if (std::ranges::any_of(data, may_belong)) return {};
  return copy.kept ? "it may exist nowhere else, and it expires by itself"
                   : "it may be the only record of the project";
}

bool is_confirmed(const StorageItem& item, const StorageAnswer& answer) {
  const Presence presence = answer.items.at(item).presence;
  const auto alias = answer.items.find(standby_alias(item));
  return presence == Presence::kMissing || presence == Presence::kEmpty ||
         (alias != answer.items.end() && alias->second.bytes >= 0);
}

}  // namespace

StorageItem standby_alias(const StorageItem& item) {
  return {StorageItem::Kind::kPath, "/run/kith/standby-of/" + item.name};
}

std::vector<CopySource> copy_sources(
    const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records,
    const std::map<NodeId, StorageAnswer>& answers, const NodeId& except) {
  std::vector<CopySource> out;
  for (const auto& [node, doc] : records) {
    if (node == except || !answers.contains(node)) continue;
    for (const auto& [item, facts] : answers.at(node).items) {
      const PublishedCopy* record = doc->find(item);
      if (record == nullptr || record->copy.role != CopyRole::kPrimary ||
          !is_confirmed(item, answers.at(node)))
        continue;
      out.push_back({item, doc->name, record->copy.lineage.seed, record->copy.rank.generation,
                     facts.presence == Presence::kData || facts.presence == Presence::kFile,
                     facts.partial ? -1 : facts.bytes, facts.modified, record->copy.lineage,
                     record->copy.content});
    }
  }
  return out;
}

std::string why_copy_is_needed(std::span<const CopySource> sources, const StorageItem& item,
                               const Copy& own, int64_t bytes, WallTime written) {
  std::string why = "no other host has confirmed that it has this data";
  for (const CopySource& source : sources) {
    if (source.item != item) continue;
    const bool related =
        own.role == CopyRole::kClosed
            ? own.lineage.ancestor_of(source.lineage)
            : source.seed == own.lineage.seed && source.generation == own.rank.generation;
    // A definition is deleted when the protection ends, and Docker then has the containers.
    if (!related)
      why = "the data on " + source.host + " has another history";
    else if (is_definition(item) || (bytes == 0 && written.ms == 0))
      return {};
    else if (!source.has_data)
      why = source.host + " no longer has this data";
    else if (source.content != own.content)
      why = "the data on " + source.host + " has been replaced since";
    else if (source.bytes < 0)
      why = source.host + " could not measure its own data in time";
    else if (source.modified.ms / 1000 < written.ms / 1000)
      why = "it has newer files than " + source.host;
    else if (source.bytes < bytes / 2)
      why = "it is much larger than the data on " + source.host;
    else
      return {};
  }
  return why;
}

std::string why_kept_data_needs(const StorageItem& item, std::span<const KeptCopy> kept) {
  for (const KeptCopy& one : kept)
    if (one.item == item && one.form == KeptCopy::Form::kDifferences)
      return "it holds the other files of " + one.name();
  return {};
}

std::set<StorageItem> items_in_sets(const StoragePlan& plan) {
  std::set<StorageItem> out;
  for (const CopySet& set : plan.copy_sets)
    for (const auto& items :
         {set.items, set.all_items(), set.elsewhere, unit_or_empty(set.policy).items()})
      out.insert(items.begin(), items.end());
  return out;
}

const char* kept_reason(const KeptCopy& kept) {
  if (kept.form == KeptCopy::Form::kGoodFiles)
    return kept.diverged ? "files changed in a power cut of the primary"
                         : "files seem damaged on the primary";
  if (kept.earlier()) return "replaced or removed on the primary";
  if (kept.id.starts_with(kDamagedCopyPrefix)) return "damaged standby copy";
  if (kept.id.starts_with(kDeletedCopyPrefix)) return "deleted on another host";
  if (kept.id.starts_with(kReplacedFilesPrefix)) return "only the files that a restore replaced";
  if (kept.id.starts_with(kReplacedCopyPrefix)) return "replaced by a restore or by new data";
  // It is no conflict, since the user has nothing to compare or to get back.
  if (is_definition(kept.item)) return "replaced by the primary's record";
  return kept.diverged ? "written on both sides" : "in the way of a copy";
}

const char* kept_reason(const VolumeCopy& copy) {
  if (copy.kept) return kept_reason(*copy.kept);
  if (copy.in_set || copy.removed || (copy.record && copy.record->at_own_path)) return nullptr;
  if (copy.of_copier()) return "former standby copy";
  // Only its host knows whether a container uses a volume.
  if (copy.item.kind != StorageItem::Kind::kVolume || !copy.silent.empty() ||
      !copy.containers.empty() || copy.facts.presence == Presence::kShared)
    return nullptr;
  if (is_closed_copy(copy) && !copy.last_used) return "its service has moved to another host";
  const bool was_used = copy.written || copy.record || copy.item.name.starts_with("kith-volume-");
  return was_used && copy.services.empty() ? "no service or project uses it any more" : nullptr;
}

std::vector<PruneVerdict> plan_prune(const PruneView& view) {
  std::vector<PruneVerdict> out;
  for (const bool definitions : {false, true})
    for (const VolumeCopy& copy : view.copies) {
      if (kept_reason(copy) == nullptr || is_definition(copy.origin()) != definitions) continue;
      std::string stays;
      if (!copy.silent.empty())
        stays = copy.host + " " + copy.silent;
      else if (view.agreed && !view.agreed->contains(copy.item.name))
        stays = "it was not listed for removal";
      else if (!view.named.contains(copy.item.name))
        stays = definitions ? why_definition_stays(copy, out, view) : why_data_stays(copy, view);
      out.push_back({copy, std::move(stays)});
    }
  return out;
}

}  // namespace kith
