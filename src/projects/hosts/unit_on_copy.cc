#include "projects/hosts/unit_on_copy.h"

#include <algorithm>
#include <cassert>

#include "base/defects.h"
#include "base/json.h"
#include "failover/copy_sets.h"
#include "failover/part_fates.h"
#include "failover/unit_moves.h"
#include "projects/hosts/unit_fates.h"
#include "projects/hosts/unit_status.h"

namespace kith {
namespace {

struct LeftProject {
  Project host;
  std::optional<PartFate> part;
};

/// The project's part if that is left, with the left items that it reads and no project writes.
std::optional<PartFate> left_data_of(const CopySet& set, const std::string& project) {
  std::optional<PartFate> out;
  for (const PartFate& part : set.fates) {
    if (part.state != PartFate::State::kLeft || !part.users().contains(project)) continue;
    if (!out) out = {{}, {}, part.state, part.host, {}, {}, {project}};
    out->projects.insert(part.projects.begin(), part.projects.end());
    for (const StorageItem& item : part.items)
      out->items.insert(std::ranges::lower_bound(out->items, item), item);
  }
  return out;
}

Result<LeftProject> find_left(const std::string& project, const ClusterView& view) {
  const auto refuse = [&](const std::string& why) {
    return fail(ErrorCode::kConflict, project + " cannot start on a copy: " + why);
  };
  for (auto& [name, host] : all_projects(view)) {
    if (!unit_or_empty(host).projects.contains(project)) continue;
    const CopySet& set = *host.set;
    std::optional<PartFate> part = left_data_of(set, project);
    const std::string primary = view.name_of(set.primary);
    if (const PartFate* needed = awaited_by(set, project); !part && needed != nullptr)
      return refuse("it waits for the data of " + part_name(*needed) +
                    ". `kith status` shows how to get that");
    if (!part)
      return refuse("it was not left on another host" +
                    (primary.empty() ? "" : ", and has its newest data on " + primary) +
                    ". `kith status` shows its state");
    if (set.phase != CopySet::Phase::kServing)
      return refuse(
          host.subject().text() + " " +
          (set.waits ? set.waits.text() : "is changing hosts. Try again when that is over"));
    if (Status free = view.operations.check(Activity::kStart, name); !free)
      return fail(free.error());
    return LeftProject{std::move(host), std::move(part)};
  }
  return fail(ErrorCode::kNotFound,
              project + " is no project of a protected host. `kith status` lists them");
}

}  // namespace

Result<NodeId> on_copy_host(const std::string& project, const ClusterView& view) {
  const auto left = find_left(project, view);
  return left ? Result<NodeId>(left->host.set->primary) : fail(left.error());
}

std::string on_copy_rehearsal(const std::string& project, const ClusterView& view) {
  const auto left = find_left(project, view);
  return left ? dump({{"unit", left->host.name}, {"copies", left->part->projects}}) : "";
}

Result<OnCopyStart> plan_on_copy(const std::string& project, const ClusterView& view,
                                 const std::string& verdicts) {
  const auto left = find_left(project, view);
  if (!left) return fail(left.error());
  const auto& [host, part] = *left;
  if (host.set->primary != view.self)
    return fail(ErrorCode::kConflict, "the projects have moved meanwhile. Run the command again");
  // A reader never gives up the data of a writer.
  assert(part->projects.empty() || part->projects.contains(project));
  const std::string here = view.name_of(view.self);
  OnCopyStart out{host.service(host.unit->service()), *host.unit};
  std::vector<std::string> empty;
  for (const StorageItem& item : part->items) {
    const PublishedCopy* own = copies_on(view, view.self).find(item);
    if (own == nullptr || !own->copy.whole()) {
      // Without a definition, the keeper would take the project for one that its owner has removed.
      if (is_definition(item))
        return fail(ErrorCode::kConflict,
                    here + " has no record of its containers, so nothing was changed. " +
                        PartVerdict(host, *part, project, view).outage()->text);
      empty.push_back(item.name);
    }
    out.next.taking[item] = {view.self, highest_rank(view.placement->storage, {item}).generation,
                             true};
  }
  for (const std::string& name : part->projects) {
    UnitProject& summary = out.next.projects.at(name);
    if (const Json all = Json::parse(verdicts, nullptr, false); all.contains(name))
      summary.trouble = text_at(all, name.c_str());
    if (!summary.trouble.empty() && !defective(Defect::kOnCopyUnchecked))
      return fail(ErrorCode::kConflict, name + " cannot start on the copy on " + here +
                                            ", so nothing was changed. " + summary.trouble);
    summary.starting = true;
  }
  out.next.projects.at(project).trouble.clear();
  out.next.projects.at(project).starting = true;
  const std::optional<Duration> age = PartVerdict(host, *part, project, view).lag();
  out.json = dump(
      {{"unit", host.name},
       {"projects", part->users()},
       {"node", here},
       {"data_on", is_gone(view, part->host) ? "" : view.name_of(part->host)},
       {"data_reachable", view.reaches(part->host)},
       {"age_ms", age ? Json(std::chrono::ceil<std::chrono::milliseconds>(*age).count()) : Json()},
       {"empty", empty},
       {"half_copied",
        half_copied({.id = part->host, .copies = &copies_on(view, part->host)},
                    {.id = view.self, .copies = &copies_on(view, view.self)}, part->items)}});
  return out;
}

}  // namespace kith
