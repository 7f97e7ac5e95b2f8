#include "failover/kept_data.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/listed.h"
#include "base/old_disk.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "state/damaged_copy.h"
#include "state/data_jobs.h"
#include "state/deleted_copy.h"
#include "state/in_place.h"
#include "state/parent_rest.h"
#include "state/unit_service.h"

namespace kith {
namespace {

bool is_closed_copy(const VolumeCopy& copy) {
  return copy.record && copy.record->role == CopyRole::kClosed;
}

std::string may_be_last_copy(const PruneView& view) {
  return "it may be the last copy, since " + listed(view.unseen) + " did not answer";
}

/// One pass over the view, so that no verdict has to search all copies.
class PrunePlanner {
 public:
  explicit PrunePlanner(const PruneView& view) : view_(view) {
    for (const VolumeCopy& one : view.copies) {
      if (!one.kept) continue;
      ++listed_[one.node];
      if (!view.named.contains(one.item.name)) staying_[one.node].push_back(*one.kept);
    }
  }

  /// Nothing if the user's words leave it open.
  [[nodiscard]] std::optional<std::string> verdict_of_user(const VolumeCopy& copy) const {
    if (!copy.silent.empty()) return copy.host + " " + copy.silent;
    if (view_.agreed && !view_.agreed->contains(copy.item.name))
      return "it was not listed for removal";
    return view_.named.contains(copy.item.name) ? std::optional<std::string>("") : std::nullopt;
  }

  /// Why the user has to name it, whatever its primary has.
  [[nodiscard]] std::string obstacle(const VolumeCopy& copy) const {
    if (copy.kept)
      return copy.kept->earlier() && !copy.kept->id.starts_with(kOldDiskPrefix)
                 ? "its files may exist nowhere else, and it expires by itself"
                 : "its files may exist nowhere else";
    if (!copy.of_copier() && !is_closed_copy(copy)) return "it may be the only or the newest copy";
    if (!view_.unseen.empty() && !view_.sources.contains(copy.item)) return may_be_last_copy(view_);
    if (!copy.record || copy.facts.bytes < 0) return copy.host + " could not measure it";
    if (const auto kept = staying_.find(copy.node); kept != staying_.end())
      if (std::string why = why_kept_data_needs(copy.item, kept->second); !why.empty()) return why;
    if (const auto count = listed_.find(copy.node);
        count != listed_.end() && count->second >= kMaxKeptListed)
      return "it may hold files of kept data that is not listed yet";
    return {};
  }

  /// Data is of little use without the containers that wrote it, so this comes first.
  PruneVerdict judge_data(const VolumeCopy& copy) {
    PruneVerdict out{copy, verdict_of_user(copy).value_or(why_data_stays(copy))};
    if (!copy.of_copier()) return out;
    for (const std::string& project : copy.projects.empty() ? kAnyProject : copy.projects)
      if (std::string& stays = data_[{copy.node, copy.kept.has_value(), project}];
          stays.empty() && !out.stays.empty())
        stays = copy.item.name;
    return out;
  }

  [[nodiscard]] PruneVerdict judge_definition(const VolumeCopy& copy) const {
    return {copy, verdict_of_user(copy).value_or(why_definition_stays(copy))};
  }

 private:
  /// Data whose project is not known any more may be that of any definition.
  inline static const std::vector<std::string> kAnyProject = {""};

  [[nodiscard]] std::string why_data_stays(const VolumeCopy& copy) const {
    static const Differences kNone;
    if (std::string why = obstacle(copy); !why.empty()) return why;
    const auto found = view_.compared.find(copy.node);
    return why_copy_is_needed(view_.sources, found == view_.compared.end() ? kNone : found->second,
                              copy.item, *copy.record);
  }

  /// A definition that no data takes along may be all that is left of its project, so the user has
  /// to name it.
  [[nodiscard]] std::string why_definition_stays(const VolumeCopy& copy) const {
    if (!view_.unseen.empty()) return may_be_last_copy(view_);
    bool has_data = false;
    for (const std::string& project : {project_defined_by(copy.origin()), kAnyProject.front()}) {
      const auto data = data_.find({copy.node, copy.kept.has_value(), project});
      if (data == data_.end()) continue;
      if (!data->second.empty()) return "it may belong to " + data->second + ", which stays";
      has_data = true;
    }
    if (has_data) return {};
    return copy.kept ? "it may exist nowhere else, and it expires by itself"
                     : "it may be the only record of the project";
  }

  const PruneView& view_;
  std::map<NodeId, size_t> listed_;                  ///< how many have an ID
  std::map<NodeId, std::vector<KeptCopy>> staying_;  ///< of those, the ones that are not named
  /// By host, by whether it has an ID, and by project: the first data that stays, or else empty.
  std::map<std::tuple<NodeId, bool, std::string>, std::string> data_;
};

}  // namespace

std::string not_compared(const std::string& host, const Error& error) {
  if (error.code == ErrorCode::kConflict) return host + " no longer has this data";
  return host + " cannot compare its files: " +
         (error.code == ErrorCode::kNotFound ? "that needs kith 0.7.0 there" : error.message);
}

StorageItem standby_alias(const StorageItem& item) {
  return {StorageItem::Kind::kPath, "/run/kith/standby-of/" + item.name};
}

CopySources copy_sources(const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records,
                         const std::map<NodeId, StorageAnswer>& answers, const NodeId& except) {
  CopySources out;
  for (const auto& [node, doc] : records) {
    if (node == except || !answers.contains(node)) continue;
    for (const auto& [item, record] : doc->copies)
      if (const Copy& copy = record.copy; copy.role == CopyRole::kPrimary)
        out.emplace(item, CopySource{item, doc->name, copy.lineage.seed, copy.rank.generation,
                                     copy.lineage, node});
  }
  return out;
}

Result<CopyComparison> comparison_for(const CopySources& sources, const StorageItem& item,
                                      const Copy& own) {
  std::string why = "no other host has confirmed that it has this data";
  for (auto [at, end] = sources.equal_range(item); at != end; ++at) {
    const CopySource& source = at->second;
    if (own.role == CopyRole::kClosed
            ? own.lineage.ancestor_of(source.lineage)
            : source.seed == own.lineage.seed && source.generation == own.rank.generation)
      return CopyComparison{item, source.node, source.host};
    why = "the data on " + source.host + " has another history";
  }
  return fail(why);
}

std::string why_copy_is_needed(const CopySources& sources, const Differences& found,
                               const StorageItem& item, const Copy& own) {
  const auto comparison = comparison_for(sources, item, own);
  if (!comparison) return comparison.error().message;
  // A definition is deleted when the protection ends, and Docker then has the containers.
  if (is_definition(item)) return {};
  const auto difference = found.find(item);
  return difference == found.end()
             ? "its files were not compared with those on " + comparison->source_name
             : difference->second;
}

std::string why_kept_data_needs(const StorageItem& item, std::span<const KeptCopy> kept) {
  for (const KeptCopy& one : kept)
    if (one.item == item && one.shares_files()) return "it holds the other files of " + one.name();
  return {};
}

const KeptCopy* kept_before_move(const CopiesDoc& theirs, std::span<const StorageItem> items) {
  const KeptCopy* out = nullptr;
  for (const KeptCopy& kept : theirs.kept)
    if (kept.completing && std::ranges::binary_search(items, kept.item) &&
        (out == nullptr || kept.needs_room > out->needs_room))
      out = &kept;
  return out;
}

std::string why_move_waits(const CopiesDoc& theirs, std::span<const StorageItem> items) {
  const KeptCopy* kept = kept_before_move(theirs, items);
  if (kept == nullptr) return {};
  if (kept->needs_room == 0) return theirs.name + " is completing its kept data " + kept->name();
  return theirs.name + " lacks room for " + size_text(kept->needs_room) +
         " to complete its kept data " + kept->name() +
         ". Free some space there, or export what you need of it and delete it with `kith volume "
         "rm " +
         shell_word(kept->name()) + "`";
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
  if (kept.id.starts_with(kOldDiskPrefix)) return "the primary has another disk now";
  if (kept.earlier()) return "replaced or removed on the primary";
  if (kept.id.starts_with(kMovedFilesPrefix)) return "moved or removed just before a failover";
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

std::map<NodeId, std::vector<CopyComparison>> comparisons_for(const PruneView& view) {
  const PrunePlanner planner(view);
  std::map<NodeId, std::vector<CopyComparison>> out;
  for (const VolumeCopy& copy : view.copies)
    if (kept_reason(copy) != nullptr && !is_definition(copy.origin()) &&
        !planner.verdict_of_user(copy) && planner.obstacle(copy).empty())
      if (auto comparison = comparison_for(view.sources, copy.item, *copy.record))
        out[copy.node].push_back(std::move(*comparison));
  return out;
}

std::vector<PruneVerdict> plan_prune(const PruneView& view) {
  PrunePlanner planner(view);
  std::vector<PruneVerdict> out;
  for (const bool definitions : {false, true})
    for (const VolumeCopy& copy : view.copies)
      if (kept_reason(copy) != nullptr && is_definition(copy.origin()) == definitions)
        out.push_back(definitions ? planner.judge_definition(copy) : planner.judge_data(copy));
  return out;
}

}  // namespace kith
