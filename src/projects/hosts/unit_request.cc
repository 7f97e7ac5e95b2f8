#include "projects/hosts/unit_request.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "failover/copy_sets.h"
#include "failover/homecoming.h"
#include "failover/part_fates.h"
#include "failover/policy.h"
#include "failover/storage_groups.h"
#include "projects/hosts/unit_fates.h"
#include "projects/protection_checks.h"
#include "state/host_facts.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"
#include "state/sync_choice.h"

namespace kith {
namespace {

/// Of a unit's JSON. It must fit a service's document, in which its quotes are escaped.
constexpr size_t kMaxUnitSize = size_t{50} * 1024;

/// On the home. A new one keeps the projects that it had before. A project that stayed behind is
/// still on the old one, and stays listed until its owner gives it up or starts it here.
void follow_home(HostUnit& unit, const UnitCandidates& present, const ClusterView& view,
                 WallTime since) {
  std::erase_if(unit.behind_on, [&](const auto& one) {
    return present.contains(one.first) && is_gone(view, one.second);
  });
  const NodeId before = unit.home.none() ? unit.origin : unit.home;
  if (before == view.self) return;
  unit.home = view.self;
  for (const auto& [name, why] : unit.behind)
    if (!present.contains(name) && unit.behind_on.emplace(name, before).second &&
        is_gone(view, before))
      unit.accepted.erase(name);
  const UnitCandidates guests = wanted_by(unit, present, since);
  for (const auto& [name, candidate] : wanted_by(unit, present, std::nullopt))
    if (!guests.contains(name) && !unit.behind.contains(name) &&
        !defective(Defect::kNewHomeTakesAll))
      unit.skipped.insert(name);
}

/// Docker forwards such a port only at the address that it is bound to.
std::optional<UnitWarning> bound_ports_warning(const HostUnit& unit, const std::string& floating) {
  UnitWarning out{"bound_port", {}, {}};
  for (const auto& [name, project] : unit.projects) {
    std::string ports;
    for (const UnitPort& port : project.ports)
      if (Ipv4::parse(port.address) && port.address != floating &&
          !port.address.starts_with("127."))
        ports += (ports.empty() ? "" : ", ") + port.address + ":" + std::to_string(port.number) +
                 "/" + port.protocol;
    if (ports.empty()) continue;
    out.message += (out.names.empty() ? "" : ", ") + name + " (" + ports + ")";
    out.names.push_back(name);
  }
  if (floating.empty() || out.names.empty()) return std::nullopt;
  out.message = "Ports at one address of this host, which do not answer at " + floating + ": " +
                out.message +
                ". After a move they are at the standby's own address. To make one follow, publish "
                "it without an address";
  return out;
}

/// Without the projects that kith runs or protects for another host, and those that this host's own
/// unit skips. An item has only one set.
UnitCandidates unclaimed(UnitCandidates found, const HostUnit& unit, const ClusterView& view) {
  for (const auto& [name, other] : all_projects(view)) {
    const bool concerns_this_host =
        other.set != nullptr &&
        (other.set->primary == view.self || other.set->record.standbys.contains(view.self));
    std::erase_if(found, [&, &key = name, &project = other](const auto& one) {
      return !unit.projects.contains(one.first) &&
             (project.unit ? concerns_this_host && project.unit->projects.contains(one.first)
                           : key == one.first && !project.services.empty());
    });
    if (other.set == nullptr || name == unit.name) continue;
    if (other.unit && name == unit_name_of(view.name_of(view.self)))
      for (const std::string& skipped : other.unit->skipped)
        if (!unit.projects.contains(skipped)) found.erase(skipped);
    for (auto& [project, candidate] : found)
      for (const StorageItem& item : candidate.summary.items)
        if (std::ranges::any_of(other.set->items,
                                [&](const StorageItem& theirs) { return overlap(item, theirs); }))
          candidate.obstacles.push_back(name + " has protected data in " + item.text() +
                                        " too. Use another name, or leave it out with --exclude " +
                                        shell_word(on_disk(item.name)));
  }
  return found;
}

/// A project must not come to share its fate with data that is left on another host. Only the owner
/// knows which of the two hosts' data it is meant to have.
void refuse_left_data(const CopySet& set, const HostUnit& unit, const std::string& name,
                      UnitCandidate& candidate, const ClusterView& view) {
  const auto ties = [&](const UnitProject& project, const StorageItem& item) {
    return project.items.contains(item) && project.waits_for(item);
  };
  for (const StorageItem& item : candidate.summary.items) {
    const auto left = std::ranges::find_if(set.elsewhere, [&](const StorageItem& one) {
      return overlap(item, one) && !set.fate_of(one)->users().empty();
    });
    if (candidate.unseen || left == set.elsewhere.end() || !ties(candidate.summary, item) ||
        (unit.projects.contains(name) && ties(unit.projects.at(name), item)))
      continue;
    const PartFate& part = *set.fate_of(*left);
    const std::string holder = view.name_of(part.host);
    candidate.obstacles.push_back(
        "It mounts " + item.text() + ", whose newest data is on another host. To use the copy on " +
        view.name_of(view.self) + ", run `kith start --on-copy -p " + *part.users().begin() + "`" +
        (holder.empty() ? ""
                        : ". To use the data on " + holder + ", remove that mount and run " +
                              Subject::of_unit(unit.name).move_command(holder)));
    candidate.summary.read_only.insert(item);
  }
}

/// A host that is losing its lease can add an item or a project to a part that another host is
/// taking over. No host then has all of that part, so it would run nowhere. Each project stays with
/// its definition, and gives up each item of the other side that is new, shared, or in its place on
/// the project's own host. No data is deleted, and that host lists again what the project mounts.
void untie_split_parts(HostUnit& unit, const CopySet& set, const ClusterView& view) {
  const auto is_here = [&](const StorageItem& item) {
    const PublishedCopy* own = copies_on(view, view.self).find(item);
    const CopyRank highest = highest_rank(view.placement->storage, {item});
    const auto taking = unit.taking.find(item);
    // No host claims a new item while its part is left.
    if (taking != unit.taking.end() && highest.generation <= taking->second.after)
      return taking->second.host == view.self && !taking->second.on_copy;
    if (own == nullptr || own->copy.role == CopyRole::kStandby) return false;
    const CopyRank& rank = own->copy.rank;
    if (taking != unit.taking.end() && rank.generation <= taking->second.after) return false;
    return rank.generation >= set.record.copy.rank.generation || !rank.below(highest);
  };
  for (const PartFate& part : set.fates) {
    if (part.state != PartFate::State::kLeft) continue;
    for (const StorageItem& item : part.items) {
      const auto lies_in_it = [&](const StorageItem& one) { return lies_in(one, item); };
      const auto has_it = [&](const auto& one) {
        return part.projects.contains(one.first) &&
               std::ranges::any_of(one.second.items, lies_in_it) &&
               is_here(unit.definition(one.first)) == is_here(item);
      };
      const PublishedCopy* own = copies_on(view, view.self).find(item);
      const bool has_own = !is_here(item) && own != nullptr && own->copy.role == CopyRole::kPrimary;
      // A definition arrives with all its data. So the owner has deleted this here, and the list
      // has it from an edit that has won over the removal.
      const bool deleted = own == nullptr && !unit.taking.contains(item);
      if (!has_own && !deleted && !unit.joining.contains(item) &&
          std::ranges::none_of(unit.projects, has_it))
        continue;
      for (auto& [name, project] : unit.projects)
        if (part.projects.contains(name) && is_here(unit.definition(name)) != is_here(item))
          std::erase_if(project.items, lies_in_it);
    }
  }
}

/// Gives the unit each shape that all agents know.
void use_features(HostUnit& unit, const ClusterView& view) {
  const auto knows_rests = [](const NodeEntry& node) {
    return node.info &&
           std::ranges::count(node.info->capabilities.features, kParentRestsFeature) != 0;
  };
  unit.by_writers = true;
  unit.has_rests =
      unit.has_rests || (unit.has_fates() && std::ranges::all_of(view.nodes, knows_rests));
}

/// Whether it lies in a parent folder, and no project has listed it for another reason. Entries
/// come and go, so no host keeps a copy of a deleted one.
bool was_entry(const HostUnit& unit, const StorageItem& item) {
  return may_be_entry(unit, item) && std::ranges::none_of(unit.projects, [&](const auto& one) {
           const UnitProject& project = one.second;
           const auto holds_it = [&](const auto& parent) {
             return path_within(item.name, parent.first);
           };
           return project.items.contains(item) &&
                  (item.name == project.folder || std::ranges::none_of(project.parents, holds_it));
         });
}

/// Its folder must not become a part of a parent's rest until the keeper has spared it.
void skip_project(HostUnit& unit, const std::string& name) {
  const auto skipped = unit.projects.extract(name);
  for (auto& [key, project] : unit.projects)
    for (const auto& [parent, writes] : project.parents)
      if (skipped && unit.has_rests && skipped.mapped().folder != parent &&
          path_within(skipped.mapped().folder, parent))
        project.spared.insert(skipped.mapped().folder);
}

}  // namespace

std::string to_json(const UnitRequest& request) {
  return dump({{"all", request.all},
               {"project", request.project},
               {"address", request.address},
               {"standby", request.standby},
               {"failover", request.failover},
               {"skip", request.skip},
               {"exclude", request.exclude},
               {"include", request.include},
               {"stay", request.stay ? Json(*request.stay) : Json()},
               {"return_after", request.return_after},
               {"sync", request.sync},
               {"copies", request.copies},
               {"dry_run", request.dry_run}});
}

Result<UnitRequest> unit_request_from(const std::string& json) {
  const auto posted = parse_json(json);
  if (!posted) return fail(posted.error());
  const auto names = [&](const char* key) {
    std::set<std::string> out;
    for (const Json& one : field(*posted, {key})) out.insert(text_of(&one));
    out.erase("");
    return out;
  };
  const Json& stay = field(*posted, {"stay"});
  UnitRequest out{field(*posted, {"all"}) == true,
                  text_at(*posted, "project"),
                  text_at(*posted, "address"),
                  text_at(*posted, "standby"),
                  text_at(*posted, "failover"),
                  names("skip"),
                  names("exclude"),
                  names("include"),
                  stay.is_boolean() ? std::optional(stay == true) : std::nullopt,
                  field(*posted, {"dry_run"}) == true,
                  text_at(*posted, "return_after"),
                  text_at(*posted, "sync")};
  if (const Json& given = field(*posted, {"return_after"}); !given.is_null() && given != "")
    if (const auto wait = duration_from(out.return_after);
        !wait || *wait < Homecoming::kShortestWait || *wait > Homecoming::kLongestWait)
      return fail(ErrorCode::kInvalid, "--return-after " +
                                           (given.is_string() ? out.return_after : dump(given)) +
                                           " must be a time from 5s to 24h, such as 90s or 10m");
  const Json& sync = field(*posted, {"sync"});
  if (sync.is_boolean()) out.sync = dump(sync);
  if (!sync.is_null() && sync != "" && !sync_choice_from(out.sync))
    return fail(ErrorCode::kInvalid, "sync " + dump(sync) + " must be true, false or auto");
  if (const Json& copies = field(*posted, {"copies"}); copies == 2 || copies == 3)
    out.copies = copies.get<uint32_t>();
  else if (!copies.is_null() && copies != 0)
    return fail(ErrorCode::kInvalid, "copies " + dump(copies) + " must be 2 or 3");
  if (!out.all && out.project.empty())
    return fail(ErrorCode::kInvalid, "name a project, or ask for all");
  if (!out.address.empty() && out.address != "none" && !Ipv4::parse(out.address))
    return fail(ErrorCode::kInvalid, "'" + out.address +
                                         "' is not an IPv4 address. Choose an unused one of the "
                                         "hosts' LAN, such as 192.168.1.50");
  if (!std::set<std::string>{"", "auto", "majority", "manual"}.contains(out.failover))
    return fail(ErrorCode::kInvalid, "--failover " + out.failover +
                                         " is not offered in place. Use auto, majority or manual");
  return out;
}

namespace {

std::string why_not_here(const ClusterView& view, const std::string& name) {
  for (const auto& [unit_name, host] : all_projects(view))
    if (host.unit && host.setting && host.unit->projects.contains(name))
      return name + " is protected with the host " + host.setting->home +
             ". Change its settings there, while it runs there";
  return project_named(view, name).services.empty()
             ? "Docker has no project or container " + name +
                   " on this host. `docker compose ls -a` lists the projects"
             : "kith runs " + name + " itself. Run `kith eject` in its folder first";
}

std::string why_none_here(const ClusterView& view) {
  for (const auto& [unit_name, host] : all_projects(view))
    if (host.unit && host.setting && host.set->owner() == view.self)
      return "The projects here are protected with the host " + host.setting->home +
             ". Change their settings there, while they run there";
  return "There is no container to protect. Start a project first";
}

}  // namespace

Result<UnitProposal> UnitProposal::begin(const UnitRequest& request, const ClusterView& view) {
  const std::string self = view.name_of(view.self);
  UnitProposal out;
  out.request_ = request;
  out.before_ = {unit_name_of(self), view.self};
  const std::map<std::string, Project> projects = all_projects(view);
  for (const auto& [name, project] : projects)
    if (project.unit && project.setting && project.setting->home == self) out.before_.name = name;
  if (const auto at = projects.find(out.before_.name); at != projects.end()) {
    const Project& host = at->second;
    if (!host.unit && !host.services.empty())
      return fail(ErrorCode::kConflict,
                  "the stack " + host.name + " has the name that kith needs. Deploy it as another");
    if (host.unit && !host.set->primary.none() && host.set->owner() != view.self)
      return fail(ErrorCode::kConflict,
                  "this host's projects run on " + view.name_of(host.set->owner()) +
                      ". Run `kith move --all " + self +
                      "` first. If they cannot return, make that host their home with `kith move "
                      "--all --home " +
                      view.name_of(host.set->owner()) + "`, and protect them there");
    if (host.unit) out.before_ = *host.unit;
  }
  HostUnit& unit = out.unit_ = out.before_;
  unit.anchored = unit.anchored || out.before_.projects.empty();
  use_features(unit, view);
  unit.all = unit.all || request.all;
  unit.stay = request.stay.value_or(unit.stay);
  unit.return_after = duration_from(request.return_after).value_or(unit.return_after);
  if (!request.all) unit.skipped.erase(*unit.chosen.insert(request.project).first);
  if (const auto sync = sync_choice_from(request.sync); sync && !request.all) {
    unit.sync[request.project] = sync == SyncChoice::kOn;
    if (sync == SyncChoice::kAuto) unit.sync.erase(request.project);
  }
  unit.skipped.insert(request.skip.begin(), request.skip.end());
  unit.excluded.insert(request.exclude.begin(), request.exclude.end());
  for (const std::string& name : request.include)
    if (unit.skipped.erase(name) + unit.excluded.erase(name) == 0)
      out.refusals_.push_back("--include " + name + ": that is neither skipped nor excluded");
  for (const std::string& name : unit.skipped) skip_project(unit, name);
  unit.behind.clear();
  unit.behind_on.clear();
  return out;
}

StorageQuestion UnitProposal::take(const UnitCandidates& found, const ClusterView& view) {
  found_ = unclaimed(found, before_, view);
  std::set<std::string> named = request_.skip;
  if (!request_.all) named.insert(request_.project);
  for (const std::string& name : named)
    if (!found_.contains(name) && !before_.projects.contains(name) &&
        !before_.skipped.contains(name))
      refusals_.push_back(why_not_here(view, name));
  added_ = wanted_by(unit_, found_, std::nullopt);
  const CopySet* set = project_named(view, unit_.name).set;
  std::erase_if(added_, [&](const auto& one) {
    // This host's containers of a project that is left on another one are outdated.
    const bool left =
        set != nullptr && std::ranges::binary_search(set->elsewhere, unit_.definition(one.first));
    return left || !adds_to(unit_, one.first, one.second);
  });
  return unit_question(unit_, added_);
}

std::vector<NodeId> UnitProposal::possible_standbys(const ClusterView& view) const {
  const CopySet* set = project_named(view, unit_.name).set;
  std::vector<NodeId> out;
  for (const NodeEntry& node : view.nodes)
    if (!node.self && is_reachable(node.view) && node.view.engine.present &&
        node.view.availability == Availability::kActive &&
        (request_.standby.empty() || request_.standby == node.view.name) &&
        (set == nullptr || set->record.standbys.empty() ||
         set->record.standbys.contains(node.view.id)))
      out.push_back(node.view.id);
  return out;
}

UnitDecision UnitProposal::decide(const ClusterView& view, const SurveyOutcome& survey) const {
  UnitDecision out{plan_unit(unit_, added_, possible_standbys(view), view, survey),
                   project_named(view, unit_.name).setting.value_or(Protection{}), refusals_};
  HostUnit& unit = out.plan.unit;
  const bool is_new = before_.projects.empty();
  if (is_new) out.setting = {.directory = {}, .home = view.name_of(view.self)};
  out.setting.standby = view.name_of(out.plan.standby);
  if (out.plan.sd_card) out.setting.interval = "10s";
  if (!request_.failover.empty()) out.setting.failover = request_.failover;
  if (request_.all && !request_.sync.empty()) out.setting.sync = request_.sync;
  if (request_.copies != 0) out.setting.copies = request_.copies;
  const auto has_docker = [](const NodeEntry& node) {
    return node.view.engine.present && node.view.liveness != Liveness::kLeft;
  };
  if (std::cmp_less(std::ranges::count_if(view.nodes, has_docker), request_.copies) &&
      request_.copies == 3)
    out.refusals.emplace_back(kThreeCopiesNeed);
  if (!request_.address.empty())
    out.setting.address = request_.address == "none" ? "" : request_.address;
  unit.accepted.clear();
  for (const auto& [name, why] : unit.behind) unit.accepted.insert(name);

  const std::vector<std::string> shared =
      out.plan.standby.none() ? shared_addresses(view)
                              : shared_addresses(view, {view.self, out.plan.standby});
  out.refusals.insert(out.refusals.end(), shared.begin(), shared.end());
  if (shared.empty() && (out.plan.standby.none() || !survey.answers.contains(view.self))) {
    for (const auto& [node, why] : survey.silent)
      out.refusals.push_back(view.name_of(node) + " " + why + ". Run `kith doctor` there");
    std::vector<std::string> others;
    for (const NodeEntry& node : view.nodes)
      if (!node.self && node.view.engine.present) others.push_back(node.view.name);
    if (!request_.standby.empty())
      out.refusals.push_back(
          "--standby " + request_.standby +
          (is_new ? " is no other host whose Docker is up and takes tasks. See `kith node ls`"
                  : " is not the standby that is up. To change it, run `kith eject --all` first"));
    else if (survey.silent.empty() && !others.empty())
      out.refusals.push_back(
          "No standby is up and takes tasks. `kith node ls` shows the state of " + listed(others));
    else if (survey.silent.empty() && is_new)  // a restore can leave a protected host alone
      out.refusals.emplace_back(
          "A standby needs a second host with Docker. Run `kith invite` here, and `kith install "
          "--join -` there");
  }
  for (const NodeId& host : {view.self, out.plan.standby})
    if (const auto at = survey.answers.find(host);
        at != survey.answers.end() && at->second.host && !at->second.host->gate_fault.empty())
      out.refusals.push_back("On " + view.name_of(host) + ", " + at->second.host->gate_fault);
  if (!request_.all && unit.behind.contains(request_.project) &&
      !before_.behind.contains(request_.project))
    out.refusals.push_back(request_.project + " cannot follow to the standby");
  else if (unit.projects.empty() && refusals_.empty())
    out.refusals.emplace_back(unit.behind.empty() ? why_none_here(view)
                                                  : "No project can follow to the standby");
  if (const size_t size = to_json(unit).size(); size > kMaxUnitSize)
    out.refusals.push_back("The list of containers, mounts and images takes " +
                           std::to_string(size) + " bytes, and the limit is " +
                           std::to_string(kMaxUnitSize) + ". Leave projects out with --skip");
  out.json = json_of(out, view);
  return out;
}

bool UnitProposal::is_outdated(const ClusterView& view) const {
  const HostUnit* now = project_named(view, unit_.name).unit;
  return now != nullptr && *now != before_;
}

std::string UnitProposal::json_of(const UnitDecision& decision, const ClusterView& view) const {
  const HostUnit& unit = decision.plan.unit;
  const auto bytes_of = [&](const std::string& name) {
    return decision.plan.bytes.contains(name) ? decision.plan.bytes.at(name) : -1;
  };
  Json projects = Json::array();
  std::map<std::string, std::set<std::string>> neighbours;
  for (const auto& [name, project] : unit.projects) {
    Json items = Json::array();
    // The list of a held project still has what this request excludes.
    for (const StorageItem& item : project.items)
      if (const std::string shown = on_disk(item.name); std::ranges::none_of(
              unit.excluded, [&](const std::string& one) { return path_within(shown, one); }))
        items.push_back(shown);
    projects.push_back(
        {{"name", name},
         {"containers", project.containers},
         {"items", std::move(items)},
         {"bytes", bytes_of(name)},
         {"unmounted", found_.contains(name) ? Json(found_.at(name).unmounted) : Json::object()},
         {"unfit", unfit_on(unit, {.items = {}, .projects = {name}},
                            &copies_on(view, decision.plan.standby))},
         {"new", !before_.projects.contains(name)}});
    for (const auto& [other, candidate] : found_)
      if (unit.behind.contains(other) && found_.contains(name) &&
          are_linked(found_.at(name), candidate))
        neighbours[other].insert(name);
  }
  Json behind = Json::array();
  for (const auto& [name, why] : unit.behind)
    behind.push_back(
        {{"name", name},
         {"reason", why},
         {"neighbours", neighbours[name]},
         {"containers",
          found_.contains(name) ? Json(found_.at(name).summary.containers) : Json::array()},
         {"bytes", bytes_of(name)}});
  std::set<Caveat> caveats;
  // One that stays behind joins after its fix, without another plan.
  for (const auto& [name, candidate] : found_)
    if (name == kNoProject ? unit.all : unit.projects.contains(name) || unit.behind.contains(name))
      caveats.insert(candidate.caveats.begin(), candidate.caveats.end());
  Json warnings = Json::array();
  std::vector<UnitWarning> all = unit_warnings(caveats, decision.setting.address);
  if (auto ports = bound_ports_warning(unit, decision.setting.address))
    all.push_back(std::move(*ports));
  for (const UnitWarning& one : all)
    warnings.push_back({{"code", one.code}, {"names", one.names}, {"message", one.message}});
  const std::string& failover = decision.setting.failover;
  return dump({{"name", unit.name},
               {"primary", view.name_of(view.self)},
               {"standby", view.name_of(decision.plan.standby)},
               {"failover", failover != "auto"                                   ? failover
                            : is_witnessed(unit.name, view.nodes, view.services) ? "majority"
                                                                                 : "manual"},
               {"address", decision.setting.address},
               {"stay", unit.stay},
               {"sync", decision.setting.sync},
               {"copies", decision.setting.copies},
               {"project_sync", unit.sync},
               {"return_after_ms",
                (unit.return_after == Duration{} ? Homecoming::kFirstWait : unit.return_after) /
                    std::chrono::milliseconds(1)},
               {"projects", std::move(projects)},
               {"behind", std::move(behind)},
               {"skipped", unit.skipped},
               {"excluded", unit.excluded},
               {"shares", unit.shares},
               {"warnings", std::move(warnings)},
               {"refusals", decision.refusals}});
}

bool may_follow_changes(const Project& host, const ClusterView& view) {
  const CopySet* set = host.set;
  if (!host.unit) return false;
  // The missing disk of one part must not keep the others' changes from the standby.
  const auto is_the_cause = [&](const PartFate& part) {
    return part.state == PartFate::State::kHeld &&
           part.why.starts_with(set->unfit.at(view.self).cause);
  };
  if (set->unfit.contains(view.self) && std::ranges::none_of(set->fates, is_the_cause))
    return false;
  return set->phase == CopySet::Phase::kUnclaimed ||
         (set->primary == view.self &&
          (set->phase == CopySet::Phase::kServing || set->phase == CopySet::Phase::kCopying));
}

UnitChanges changes_of(const HostUnit& unit, const UnitCandidates& found, const Project& host,
                       const ClusterView& view, WallTime since) {
  const bool at_home = is_home(unit, view);
  UnitCandidates present = unclaimed(found, unit, view);
  HostUnit next = unit;
  if (at_home) follow_home(next, present, view, since);
  // A host that is protected itself takes its new projects, unless they are linked to its guests.
  HostUnit asking = next;
  for (const auto& [name, other] : at_home ? std::map<std::string, Project>{} : all_projects(view))
    if (other.unit && other.unit->all && other.setting &&
        other.setting->home == view.name_of(view.self))
      asking.all = false;
  // Only the keeper's word that the owner has removed a project takes it off the list.
  std::set<std::string> removed;
  for (const auto& [name, project] : unit.projects) {
    const auto at = present.find(name);
    if (at == present.end()) continue;
    next.deleted.insert(at->second.deleted.begin(), at->second.deleted.end());
    if (at->second.removed) removed.insert(present.extract(at).key());
  }
  for (const std::string& name : removed) {
    // The last one stays, since a unit without projects would count as a new one.
    if (removed.size() == unit.projects.size()) {
      next.projects[name] = {};
      continue;
    }
    next.projects.erase(name);
    next.removed.push_back(name);
  }
  UnitChanges out{std::move(next),
                  wanted_by(asking, present, at_home ? std::nullopt : std::optional(since))};
  std::erase_if(out.next.behind, [&](const auto& one) {
    const auto on = out.next.behind_on.find(one.first);
    return on == out.next.behind_on.end() ? at_home && !out.added.contains(one.first)
                                          : on->second == view.self && !present.contains(one.first);
  });
  std::erase_if(out.next.accepted, [&](auto& name) { return !out.next.behind.contains(name); });
  for (const auto& [name, candidate] : out.added)
    if (const UnitProject& its = candidate.summary;
        at_home && unit.behind.contains(name) && !candidate.unseen)
      out.next.behind_data[name] = {
          .folder = its.folder, .items = its.items, .files = its.files, .read_only = its.read_only};
  for (auto& [name, candidate] : out.added)
    refuse_left_data(*host.set, unit, name, candidate, view);
  std::erase_if(out.added, [&](const auto& one) {
    const auto& [name, candidate] = one;
    const auto listed_as = unit.projects.find(name);
    if (listed_as == unit.projects.end()) {
      if (candidate.unseen && out.next.behind.emplace(name, candidate.summary.trouble).second &&
          !at_home)
        out.next.behind_on[name] = view.self;
      return candidate.unseen || unit.accepted.contains(name);
    }
    if (std::ranges::includes(listed_as->second.items, candidate.summary.items) &&
        std::ranges::includes(listed_as->second.files, candidate.summary.files))
      out.next.projects[name] = candidate.summary;
    return candidate.unseen || !adds_to(unit, name, candidate);
  });
  untie_split_parts(out.next, *host.set, view);
  return out;
}

HostUnit settled_unit(const HostUnit& before, HostUnit next, const Project& host,
                      const ClusterView& view) {
  next.anchored = true;
  keep_outer_items(before, next);
  next.joining = joining_items(before, next, items_on_standbys(host, view));
  use_features(next, view);
  const std::vector<StorageItem> earlier = before.items();
  const std::vector<StorageItem> items = next.items();
  const auto is_item = [&](const StorageItem& one) {
    return std::ranges::binary_search(items, one);
  };
  const StorageView& storage = view.placement->storage;
  const auto has_in_place = [&](const StorageItem& item, bool here) {
    return std::ranges::any_of(storage.hosts, [&](const StorageView::Host& one) {
      const PublishedCopy* record = one.copies == nullptr ? nullptr : one.copies->find(item);
      return (one.id == view.self) == here && record != nullptr &&
             record->copy.role != CopyRole::kStandby;
    });
  };
  const auto generation = [&](const StorageItem& one) {
    return highest_rank(storage, {one}).generation;
  };
  std::erase_if(next.taking, [&](const auto& one) {
    // A host that fails just after its claim has not noted whose copy it is, and must claim again.
    const auto has_claimed = [&](const StorageView::Host& its) {
      const PublishedCopy* record = its.copies == nullptr ? nullptr : its.copies->find(one.first);
      return record != nullptr && record->copy.role != CopyRole::kStandby &&
             record->copy.rank.generation > one.second.after && !record->since.empty();
    };
    return !is_item(one.first) || std::ranges::any_of(storage.hosts, has_claimed) ||
           (one.second.on_copy && one.second.host != view.self);
  });
  // The first claim of a new unit is of all its items at once.
  for (const StorageItem& item : items)
    if (!before.projects.empty() && (!std::ranges::binary_search(earlier, item) ||
                                     (!before.has_fates() && !has_in_place(item, true))))
      next.taking[item] = {view.self, generation(item)};
  std::erase_if(next.unchecked, std::not_fn(is_item));
  std::erase_if(next.deleted, [&](const StorageItem& item) {
    const auto overlaps = [&](const StorageItem& one) { return overlap(one, item); };
    // A host that is away may have promoted its copy unheard.
    const auto may_have_it = [&](const StorageView::Host& one) {
      return one.node != nullptr && copies_on(view, one.id).find(item) != nullptr &&
             (!view.reaches(one.id) || was_entry(before, item));
    };
    // This host may have taken over before it could give up its copy from an earlier turn.
    const bool outdated_here = has_in_place(item, true) && host.set != nullptr &&
                               copies_on(view, view.self).find(item)->copy.rank.generation <
                                   host.set->record.copy.rank.generation;
    return std::ranges::any_of(items, overlaps) ||
           !(outdated_here || has_in_place(item, false) ||
             std::ranges::any_of(storage.hosts, may_have_it));
  });
  std::erase_if(next.unfit, [&](const auto& one) { return !next.projects.contains(one.first); });
  std::erase_if(next.behind_on, [&](const auto& one) { return !next.behind.contains(one.first); });
  std::erase_if(next.behind_data,
                [&](const auto& one) { return !next.behind.contains(one.first); });
  std::erase_if(next.removed, [&](const std::string& name) {
    return next.projects.contains(name) || next.behind.contains(name);
  });
  while (next.removed.size() > kMaxRemovedProjects) next.removed.erase(next.removed.begin());
  return next;
}

std::vector<StorageItem> items_on_standbys(const Project& host, const ClusterView& view) {
  if (host.set == nullptr || host.set->record.standbys.empty()) return {};
  std::vector<StorageItem> out = host.set->items;
  const auto& hosts = view.placement->storage.hosts;
  const auto primary = std::ranges::find(hosts, host.set->primary, &StorageView::Host::id);
  if (primary == hosts.end() || primary->copies == nullptr) return {};
  for (const StorageView::Host& one : hosts) {
    if (!host.set->record.standbys.contains(one.id)) continue;
    out = whole_standbys(one, out);
    // It may still have a deleted volume of that name.
    std::erase_if(out, [&](const StorageItem& item) {
      const PublishedCopy* source = primary->copies->find(item);
      return source == nullptr ||
             source->copy.lineage.seed != one.copies->find(item)->copy.lineage.seed;
    });
  }
  return out;
}

bool have_same_choices(const ServiceSpec& one, const ServiceSpec& other) {
  // The failover policy follows the witness. What the owner wants is in the protection's config.
  const auto choices = [](const HostUnit& unit, const ServiceSpec& spec) {
    return std::tie(unit.all, unit.stay, unit.return_after, unit.chosen, unit.skipped,
                    unit.excluded, unit.sync, spec.floating);
  };
  const auto sync = [](const ServiceSpec& spec) {
    return spec.labels.contains(kSyncLabel) ? spec.labels.at(kSyncLabel) : "";
  };
  return one.unit && other.unit && choices(*one.unit, one) == choices(*other.unit, other) &&
         sync(one) == sync(other);
}

NodeId last_holder(const std::string& unit,
                   const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& copies) {
  const std::string prefix = HostUnit{unit}.definition("").name;
  NodeId holder;
  CopyRank highest;
  for (const auto& [node, doc] : copies)
    for (const auto& [item, record] : doc->copies)
      if (item.name.starts_with(prefix) && record.copy.role == CopyRole::kPrimary &&
          highest.below(record.copy.rank)) {
        highest = record.copy.rank;
        holder = node;
      }
  return holder;
}

}  // namespace kith
