#include "protected_host/unit_keeper.h"

#include <algorithm>
#include <cassert>

#include "base/defects.h"
#include "failover/storage_groups.h"
#include "projects/operations/operation.h"
#include "protected_host/arrival.h"
#include "protected_host/parent_entries.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"

namespace kith::protected_host {
namespace {

using Goal = UnitOrder::Goal;
using Mark = UnitMarks::Kind;

constexpr size_t kMaxProjectTrouble = 400;
constexpr const char* kLostUpdate =
    "it was updated just before its host stopped, and the new container has been removed since. "
    "The "
    "previous version may not fit its data. Run `docker compose up -d`, or `docker run`, again";
constexpr Duration kPermitPoll = std::chrono::milliseconds(200);
/// Docker says nothing when a program closes its port, or a share answers again.
constexpr Duration kUnfitRecheck = std::chrono::seconds(5);

bool only_reads(const UnitProject& project, const StorageItem& item) {
  return std::ranges::any_of(project.read_only, [&](const StorageItem& outer) {
    return lies_in(item, outer) && !project.waits_for(outer);
  });
}

/// What a project only reads is copied by itself, so its copy may be from before a mounted path was
/// made. Docker would put an empty folder there.
std::string missing_source(Step& step, const UnitOrder& order, const std::string& project,
                           const Definition& definition) {
  for (const Container& one : definition.containers)
    for (const StorageItem& item : one.copied)
      if (one.wanted && item.kind == StorageItem::Kind::kPath && covers(order.placed, item) &&
          only_reads(order.unit->projects.at(project), item) &&
          step.path(item.name).kind == PathFacts::Kind::kMissing)
        return "container " + one.name + " reads " + item.text() +
               ", which the copy on this host lacks. It starts once you have put that there";
  return {};
}

/// Docker would start it on an outdated folder, or on an empty one. A stopped one that `arrives`
/// could not be created, and would later pass for removed.
std::string absent_source(const UnitOrder& order, const Definition& definition, bool arrives) {
  for (const Container& one : definition.containers)
    for (const StorageItem& item : one.copied)
      for (const StorageItem& absent : order.absent)
        if ((one.wanted || arrives) && overlap(item, absent))
          return "container " + one.name + " waits for " + absent.text();
  return {};
}

/// The copier finds a missing disk only under an item. A project can mount a path that is none yet,
/// and a new one may have no definition to go by.
std::string missing_disk(Step& step, const UnitOrder& order, const Definition* definition,
                         std::span<const Inspected* const> present) {
  std::map<StorageItem, bool> mounts;
  if (definition != nullptr) {
    for (const Container& one : definition->containers)
      if (one.wanted) mounts.insert(one.mounts.begin(), one.mounts.end());
  } else {
    for (const Inspected* seen : present) mounts.insert(seen->mounts.begin(), seen->mounts.end());
  }
  for (const auto& [item, writes] : mounts)
    if (item.kind == StorageItem::Kind::kPath && !covers(order.placed, item) &&
        !is_left_out(*order.unit, item) &&
        Coverage{}.role_of(item.name, writes) == MountRole::kData &&
        step.path(item.name).kind == PathFacts::Kind::kMissing && step.path(item.name).unmounted)
      return item.name + " is not there, because its disk is not mounted";
  return {};
}

/// A mount of a system folder such as `/` is a tool of the host, which must run without the unit.
bool writes_above(const Inspected& container, const std::set<StorageItem>& items) {
  return std::ranges::any_of(container.mounts, [&](const auto& mount) {
    const auto is_below = [&](const StorageItem& item) { return lies_in(item, mount.first); };
    return mount.second && Coverage{}.role_of(mount.first.name, true) == MountRole::kData &&
           std::ranges::any_of(items, is_below);
  });
}

/// No pattern of the gate can name a rest, since it would match the host's own containers.
bool writes_in_rest(const Inspected& container, const Surroundings& around) {
  return std::ranges::any_of(container.mounts, [&](const auto& mount) {
    return mount.second && !is_left_out(around.unit, mount.first) &&
           rest_holding(around, mount.first);
  });
}

/// Whether the project has stopped, or has lost a container, since it was listed.
bool falls_short_of(const UnitProject& listed, const UnitProject& found) {
  return listed.runs && !(found.runs && std::ranges::includes(found.containers, listed.containers));
}

/// Of a fresh container's mark.
std::string project_in(const std::string& fresh) {
  return fresh.substr(fresh.find('.') + 1);
}

/// Whether the project has left the list to go on here, unprotected. Only the home skips one.
bool stays_here(const UnitOrder& order, const std::string& project) {
  const HostUnit& unit = *order.unit;
  const bool is_home = order.at_home || order.new_home;
  if (unit.projects.contains(project) || order.outdated.contains(project)) return false;
  return unit.behind.contains(project) ? is_home != unit.behind_on.contains(project)
                                       : is_home && unit.skipped.contains(project);
}

/// kith never removes a running container.
[[maybe_unused]] bool runs_any(const DockerView& docker, const std::set<std::string>& ids) {
  return std::ranges::any_of(ids, [&](const std::string& id) {
    return docker.find(id) != nullptr && docker.find(id)->active();
  });
}

/// With the projects that use a namespace or the volumes of one of their containers.
std::set<std::string> with_dependents(const DockerView& docker, const UnitOrder& order) {
  std::set<std::string> out = order.restoring;
  for (size_t before = 0; std::exchange(before, out.size()) != out.size();)
    for (const auto& [id, partner] : docker.containers)
      for (const auto& [other, seen] : docker.containers)
        if (out.contains(partner.project) && seen.partners.contains(partner.name) &&
            order.unit->projects.contains(seen.project))
          out.insert(seen.project);
  return out;
}

}  // namespace

struct UnitKeeper::Turn {
  Step& step;
  const HostOrders& orders;
  const UnitOrder& order;
  const CommitMemory& commit;
  const std::string& name;
  const DockerView& docker = step.sight.docker;
  UnitMarks& marks = step.sight.marks[name];
  UnitMemory memory = step.sight.memory.contains(name) ? step.sight.memory.at(name) : UnitMemory{};
  std::map<std::string, std::vector<const Inspected*>> present = docker.projects();
  std::set<std::string> restoring = with_dependents(docker, order);
  std::string author = {};  ///< of the definitions that describe the containers here

  [[nodiscard]] const HostUnit& unit() const { return *order.unit; }
  [[nodiscard]] StorageItem item_of(const std::string& project) const {
    return HostUnit{name}.definition(project);
  }
  /// Null unless it has been read.
  [[nodiscard]] const Definition* definition(const std::string& project) const {
    const auto at = step.sight.definitions.find(item_of(project));
    return at == step.sight.definitions.end() || !at->second ? nullptr : &*at->second;
  }
  void mark(Mark kind, const std::string& file, bool there) { step.mark(name, kind, file, there); }
  /// A shutdown or a prune may have removed it, and left its image.
  [[nodiscard]] bool can_run(const Container& one) const {
    return docker.find(one.id) != nullptr || (one.wanted && step.has_image(one.image));
  }
  /// Whether the project's opening must start the container, or create it again. A stopped one that
  /// is absent would then pass for removed, as it is if its volumes have gone too.
  [[nodiscard]] bool owes(const Container& one) const {
    if (const Inspected* seen = docker.find(one.id)) return one.wanted && !seen->active();
    return one.wanted || std::ranges::all_of(one.copied, [&](const StorageItem& item) {
             return item.kind != StorageItem::Kind::kVolume || docker.volumes.contains(item.name);
           });
  }
  [[nodiscard]] std::set<std::string> needed_images(const std::string& project) const {
    const Definition& known = *definition(project);
    return known.needed_images([&](const std::string& id) { return can_run(*known.find(id)); });
  }
  [[nodiscard]] bool has_containers(const std::string& project) const {
    return present.contains(project) && !present.at(project).empty();
  }
  /// Whether the container belongs to that project of the unit, or mounts its data.
  [[nodiscard]] bool concerns(const std::string& project, const Inspected& seen) const {
    GateRule rule;
    rule.add_data(project, unit().projects.at(project));
    return seen.kind != Inspected::Kind::kOfKith &&
           (seen.project == project ||
            (!unit().projects.contains(seen.project) && !rule.projects_of(seen).empty()));
  }
  /// In any project, also if kith has since created it again.
  [[nodiscard]] bool has_recorded(const std::string& id) const {
    const auto is_it = [&](const Container& one) { return one.id == id || one.twins.contains(id); };
    return std::ranges::any_of(unit().projects, [&](const auto& one) {
      return definition(one.first) && std::ranges::any_of(definition(one.first)->containers, is_it);
    });
  }
  /// Whether a shutdown, or a prune after a boot, has removed a fresh container unseen, and it may
  /// have replaced a recorded one. The data is then newer than the definition.
  [[nodiscard]] bool is_lost_update(const std::string& fresh) const {
    const std::string id = fresh.substr(0, fresh.find('.'));
    const Definition* known = definition(project_in(fresh));
    if (known == nullptr || docker.find(id) != nullptr || has_recorded(id)) return false;
    // Otherwise its owner has removed the project.
    const auto would_return = [&](const Container& one) {
      return one.wanted && !docker.find(one.id) &&
             (!marks[Mark::kOpen].contains(project_in(fresh)) ||
              marks[Mark::kOwed].contains(one.id) || step.shutting_down());
    };
    return std::ranges::any_of(known->containers, would_return);
  }
  [[nodiscard]] bool has_lost_update(const std::string& project) const {
    return std::ranges::any_of(marks[Mark::kFresh], [&](const std::string& fresh) {
      return project_in(fresh) == project && is_lost_update(fresh);
    });
  }
  [[nodiscard]] std::vector<const Inspected*> running_on(const std::string& project) const {
    std::vector<const Inspected*> out;
    for (const std::string& id : marks[Mark::kLive])
      if (const Inspected* seen = docker.find(id);
          seen && seen->active() && concerns(project, *seen))
        out.push_back(seen);
    return out;
  }
};

void UnitKeeper::Project::become(ProjectPhase next) {
  assert(may_become(phase, next));
  if (next < ProjectPhase::kReady) stopping_since = kNever;
  phase = next;
}

void UnitKeeper::begin_pass() {
  removed_ = stopped_ = ended_ = false;
  creating_.clear();
  preparation_.begin_pass();
}

ProjectPhase UnitKeeper::phase_of(const std::string& project) const {
  return projects_.contains(project) ? projects_.at(project).phase : ProjectPhase::kAway;
}

void UnitKeeper::advance(Step& step, const HostOrders& orders, const CommitMemory& commit) {
  Turn turn{step, orders, orders.units.at(name_), commit, name_};
  const UnitOrder& order = turn.order;
  found_.clear();
  verdict_ = {};
  awaits_permit_ =
      order.goal == Goal::kServe && !turn.marks.permit && !turn.marks[Mark::kOwed].empty();
  if (order.goal >= Goal::kRelease) return end(turn);
  if (order.goal != Goal::kServe && order.goal != Goal::kStop) {
    starter_.forget();
    ailments_ = {};
  }
  if (order.unit && order.goal != Goal::kServe && !turn.marks.permit) hold_unlisted(turn);
  if (order.goal == Goal::kStop) return stop(turn);
  remove_deleted(turn);
  if (step.over()) return;
  if (order.goal < Goal::kHold) return stand_by(turn);
  if (order.goal == Goal::kPrepare && order.first) return;
  if (order.goal == Goal::kPrepare) begin_task(turn);
  classify(turn);
  if (step.over()) return;
  if (order.goal == Goal::kServe) return serve(turn);
  if (order.goal == Goal::kPrepare) create(turn);
  if (!step.over()) record(turn, Stops::kNotOwners);
  if (step.over() || order.goal == Goal::kHold) return;
  open(turn);
  for (const std::string& id : std::exchange(turn.memory.held, {}))
    turn.mark(Mark::kOwed, id, true);
  own(turn);
}

Instant UnitKeeper::next_deadline(const DockerView& docker, Instant now) const {
  Instant next = std::min(starter_.next_deadline(docker, now), ailments_.next_deadline());
  next = std::min(next, preparation_.next_deadline(now));
  if (awaits_permit_) next = std::min(next, now + kPermitPoll);
  const auto is_silent = [](const auto& one) {
    return one.second.unseen && !one.second.summary.trouble.empty();
  };
  if (!verdict_.unfit.empty() || !verdict_.trials.empty() || std::ranges::any_of(found_, is_silent))
    next = std::min(next, now + kUnfitRecheck);
  for (const auto& [name, project] : projects_) {
    if (project.stopping_since != kNever)
      next = std::min(next, project.stopping_since + kStopCountsAfter);
    if (!project.trouble.empty()) next = std::min(next, now + Starter::kRetry);
  }
  return next;
}

// --- Without the unit ----------------------------------------------------------------------------

void UnitKeeper::stand_by(Turn& turn) {
  projects_.clear();
  meant_to_run_.clear();
  for (const auto& [item, clearance] : std::map(turn.step.sight.clearances))
    if (clearance && item.name.starts_with(turn.item_of("").name)) turn.step.clear(item, {});
  if (turn.order.coming)
    preparation_.advance(turn.step, turn.order, turn.memory, [&] { turn.commit(turn.memory); });
  else
    preparation_.withdraw(turn.step, turn.memory, std::nullopt);
  if (turn.step.over()) return;
  if (!turn.order.unit) return turn.commit(turn.memory);
  // The owner may use the name again for a project of this host.
  for (const std::string& project : std::set(turn.memory.served.projects))
    if (!turn.unit().projects.contains(project) && !turn.has_containers(project))
      turn.memory.served.forget(project);
  if (!turn.order.at_home) note_own_tags(turn.docker, turn.unit(), turn.memory);
  turn.commit(turn.memory);
  if (turn.order.judges()) verdict_ = standby_verdict(turn.step, turn.orders, turn.order);
}

/// The owner has removed these projects on another host.
void UnitKeeper::remove_deleted(Turn& turn) {
  if (!turn.order.unit || removed_) return;
  Remove remove;
  for (const std::string& project : turn.memory.served.projects) {
    const bool deleted = (turn.order.outdated.contains(project) &&
                          std::ranges::count(turn.unit().removed, project) != 0) ||
                         defective(Defect::kAbsentProjectRemoved);
    if (!deleted || turn.unit().projects.contains(project)) continue;
    for (const Inspected* seen : turn.present[project])
      if (!seen->active()) remove.containers.insert(seen->id);
  }
  removed_ = true;
  assert(!runs_any(turn.docker, remove.containers));
  if (!remove.containers.empty()) turn.step.add(std::move(remove));
}

// --- Each project's phase ------------------------------------------------------------------------

void UnitKeeper::classify(Turn& turn) {
  using enum ProjectPhase;
  const UnitOrder& order = turn.order;
  turn.author = site_.author + turn.unit().restore;
  std::erase_if(projects_,
                [&](const auto& one) { return !turn.unit().projects.contains(one.first); });
  const bool serves = order.goal >= Goal::kServe;
  for (const auto& [name, summary] : turn.unit().projects) {
    Project& project = projects_[name];
    // Its owner must not start a stopped project on data that has been refused since.
    const bool refused = order.held.contains(name) && !summary.runs;
    const bool open = serves && turn.marks[Mark::kOpen].contains(name) && !refused;
    const bool served = turn.memory.served.projects.contains(name);
    if (order.left.contains(name) && (order.left.at(name) || !open)) {
      project = {kLeft};
      continue;
    }
    // One that is open is recorded once more, so that an undo finds it as it ran.
    if (turn.restoring.contains(name) && !open) {
      project = {kRestoring};
      continue;
    }
    // Until the copier has taken a new definition on, only a file of this task counts.
    const StorageItem item = turn.item_of(name);
    const bool counts = (!order.first && covers(order.placed, item)) || (open && served);
    const Result<Definition>* stored = counts ? turn.step.definition(item) : nullptr;
    if (counts && stored == nullptr) continue;
    const Definition* definition = turn.definition(name);
    // Only a folder without the file says that there is no definition.
    const bool unreadable = counts && !*stored &&
                            (stored->error().code != ErrorCode::kNotFound ||
                             turn.step.path(item.name).kind != PathFacts::Kind::kFolder);
    std::string lacks =
        !open && (definition != nullptr ? definition->author == turn.author : served)
            ? missing_disk(turn.step, order, definition, turn.present[name])
            : "";
    if (turn.step.asks()) continue;
    if (lacks.empty() && !open && definition != nullptr && !order.held.contains(name))
      lacks = absent_source(order, *definition, definition->author != turn.author);
    if (unreadable || !lacks.empty())
      project.trouble = unreadable ? stored->error().message : lacks;
    if (unreadable || !lacks.empty() || (order.held.contains(name) && !open)) {
      project.become(kHeld);
    } else if (definition != nullptr ? definition->author != turn.author
                                     : served && !open && order.outdated.contains(name)) {
      if (project.phase <= kHeld) project.trouble.clear();
      project.become(kArriving);
    } else {
      if (project.phase <= kHeld) project.trouble.clear();
      project.become(kReady);
      if (open) project.become(kOpen);
    }
  }
}

// --- Recording -----------------------------------------------------------------------------------

void UnitKeeper::clear(Turn& turn, const std::string& name) const {
  if (turn.has_lost_update(name)) return turn.step.clear(turn.item_of(name), {});
  const Definition& definition = *turn.definition(name);
  Clearance next{0, {}, definition.items};
  // Their first copy has a connection of its own, and no standby takes over before it has ended.
  if (turn.unit().has_fates())
    std::erase_if(next.items, [&](const StorageItem& item) {
      return covers({turn.unit().joining.begin(), turn.unit().joining.end()}, item);
    });
  // The list follows the containers after a moment, and not at all in a handover. Only what both
  // call read-only may lag, such as a new disk in a parent.
  std::erase_if(next.items, [&](const StorageItem& item) {
    const UnitProject& listed = turn.unit().projects.at(name);
    const auto is_read_there = [&](const auto& parent) {
      return !parent.second && path_within(item.name, parent.first) && !listed.writes(item);
    };
    return (only_reads(listed, item) || std::ranges::any_of(listed.parents, is_read_there)) &&
           only_reads(found_.at(name).summary, item);
  });
  // One that has yet to arrive can name data that was deleted or passed on after its last round.
  if (definition.author != turn.author)
    std::erase_if(next.items, [&](const StorageItem& item) {
      return !turn.unit().projects.at(name).writes(item);
    });
  const std::set<std::string> needed = turn.needed_images(name);
  for (const auto& [peer, keys] : turn.order.images)
    if (std::ranges::includes(keys, needed)) next.peers.insert(peer);
  turn.step.clear(turn.item_of(name), std::move(next));
}

UnitKeeper::Reading UnitKeeper::read(Turn& turn, const Surroundings& around,
                                     const std::string& name,
                                     std::span<const Inspected* const> containers,
                                     Stops stops) const {
  const Definition* known = turn.definition(name);
  const Definition before = known != nullptr ? *known : Definition{.author = turn.author};
  const ProjectPhase phase = phase_of(name);
  Reading out{before, {}};
  // A project that is new has no permit of its own yet, and nothing to wait for.
  out.by_owner =
      stops != Stops::kNotOwners && !turn.order.updating.contains(name) &&
      (phase == ProjectPhase::kOpen || (known == nullptr && phase != ProjectPhase::kHeld));
  // Without the permit, the fence or a refused start may have stopped it.
  assert(!out.by_owner || turn.marks.permit);
  const auto owner_decides = [&](const std::string& id) {
    return out.by_owner && !turn.marks[Mark::kOwed].contains(id) && !starter_.watches(id);
  };
  Definition& next = out.definition;
  next.address = site_.address;
  next.containers = follow(before.containers, containers, owner_decides);
  // A systemd unit's `compose down` is undone by its `compose up` at the next boot.
  if (stops_one(before.containers, next.containers) && turn.step.shutting_down()) {
    out.by_owner = false;
    next.containers = follow(before.containers, containers, owner_decides);
  }
  out.candidate =
      read_project(turn.step, around, name,
                   phase == ProjectPhase::kHeld || turn.order.held.contains(name), next);
  // The same before its first record, which leaves only the list to show what ran.
  if (known == nullptr && projects_.contains(name) &&
      falls_short_of(turn.unit().projects.at(name), next.summary()) && turn.step.shutting_down())
    out.candidate.unseen = true;
  if (!projects_.contains(name) || out.candidate.unseen || !out.by_owner) return out;
  // The look is slow, so it waits while kith brings a container up.
  for (Container& one : next.containers)
    if (const Inspected* seen = turn.docker.find(one.id);
        seen != nullptr && (owner_decides(one.id) || before.find(one.id) == nullptr))
      examine(turn, *seen, one, out);
  return out;
}

/// Compose copies inline configs and secrets into a container before each start.
void UnitKeeper::examine(Turn& turn, const Inspected& seen, Container& recorded,
                         Reading& reading) const {
  if (seen.compose_files.empty() ||
      (examined_.contains(seen.id) && examined_.at(seen.id) == seen.started))
    return;
  // Docker mounts all of a container for the look, and would create a missing folder.
  for (const auto& [item, writes] : seen.mounts)
    if (seen.pid == 0 && item.kind == StorageItem::Kind::kPath &&
        turn.step.path(item.name).real.empty())
      return;
  const auto found = turn.step.injected(seen.id);
  if (found) recorded.injected = merge_injected(recorded.injected, *found);
  // Docker waits for a share that is down at each look, and all projects would wait with it.
  const auto is_share = [&](const auto& mount) {
    const auto volume = turn.docker.volumes.find(mount.first.name);
    return volume != turn.docker.volumes.end() && volume->second.remote;
  };
  if (found || (seen.pid == 0 && std::ranges::any_of(seen.mounts, is_share)))
    reading.examined[seen.id] = seen.started;
  else if (found.error().code != ErrorCode::kNotFound && seen.pid != 0)
    reading.candidate.summary.trouble = "the configs and secrets of container " + seen.name +
                                        " cannot be recorded: " + found.error().message;
}

void UnitKeeper::keep(Turn& turn, const std::string& name, Reading reading, Stops stops) {
  Project& project = projects_.at(name);
  const Definition* known = turn.definition(name);
  // Only the host whose containers a definition describes rewrites it, and never during a restore.
  assert(known == nullptr || known->author == turn.author);
  assert(project.phase == ProjectPhase::kHeld || project.phase >= ProjectPhase::kReady);
  Definition& next = reading.definition;
  const bool exists = !next.containers.empty() || !next.items.empty();
  // After a power cut it must not come back on data that a renamed project has taken over.
  const auto succeeds_it = [&](const std::string& file) {
    const Inspected* seen = turn.docker.find(file.substr(0, file.find('.')));
    return seen != nullptr && seen->recordable() && file == seen->id + "." + name;
  };
  const bool replaced =
      next.containers.empty() && std::ranges::any_of(turn.marks[Mark::kFresh], succeeds_it);
  const bool stopping = stops == Stops::kOwnersIfLasting && known != nullptr && !replaced &&
                        stops_one(known->containers, next.containers);
  project.stopping_since = stopping ? std::min(project.stopping_since, turn.step.now.mono) : kNever;
  UnitCandidate& found = found_[name] = {.summary = turn.unit().projects.at(name), .unseen = true};
  found.summary.awaits_health = false;
  if (reading.candidate.unseen) found.summary.trouble = reading.candidate.summary.trouble;
  // Meanwhile the standby keeps the project as it was while it ran.
  if (reading.candidate.unseen ||
      (stopping && turn.step.now.mono < project.stopping_since + kStopCountsAfter)) {
    if (reading.candidate.unseen) project.stopping_since = kNever;
    return turn.step.clear(turn.item_of(name), {});
  }
  project.stopping_since = kNever;
  UnitProject& summary = reading.candidate.summary;
  bool all_run = true;
  const std::set<std::string>& was_unproven = turn.unit().projects.at(name).unproven;
  // After `docker compose down`, nothing else tells how it ended.
  if (next.containers.empty()) summary.unproven = was_unproven;
  for (const Container& one : next.containers) {
    const Inspected* seen = turn.docker.find(one.id);
    // The agent may have ended after it created this one in the place of a pruned one.
    const auto was_owed = [&](const Container& old) {
      return old.replica == one.replica && turn.marks[Mark::kOwed].contains(old.id);
    };
    if (known != nullptr && one.wanted && seen != nullptr &&
        seen->state == Inspected::State::kCreated &&
        std::ranges::any_of(known->containers, was_owed))
      turn.mark(Mark::kOwed, one.id, true);
    summary.starting = summary.starting || (project.phase >= ProjectPhase::kReady && one.wanted &&
                                            turn.marks[Mark::kOwed].contains(one.id));
    all_run = all_run && (!one.wanted || (seen && seen->state == Inspected::State::kRunning));
    if (seen == nullptr) continue;
    starter_.describe(*seen, summary);
    if (const auto ailment = ailments_.of(*seen)) summary.not_up[one.name] = *ailment;
    if (ailments_.is_unproven(*seen, was_unproven.contains(one.name)))
      summary.unproven.insert(one.name);
  }
  summary.failures =
      ailments_.failures(next.containers, turn.docker, turn.unit().projects.at(name));
  summary.awaits_health = summary.starting && all_run;
  if (!project.trouble.empty()) summary.trouble = project.trouble;
  summary.trouble.resize(std::min(summary.trouble.size(), kMaxProjectTrouble));
  if (!reading.by_owner) reading.candidate.deleted.clear();
  reading.candidate.removed = !exists;
  // The host may have stopped between the record of a removal and the edit of the unit.
  const bool was_removed = known != nullptr && known->containers.empty() && known->items.empty();
  if (exists || reading.by_owner || was_removed) found = std::move(reading.candidate);
  if (known == nullptr && (!exists || !reading.by_owner)) return;
  for (const auto& [id, started] : reading.examined) examined_[id] = started;
  turn.step.store(turn.item_of(name), std::move(next));
  clear(turn, name);
}

void UnitKeeper::record(Turn& turn, Stops stops) {
  const HostUnit& unit = turn.unit();
  if (!turn.marks.permit) stops = Stops::kNotOwners;
  Surroundings around{unit, turn.order.placed, turn.orders.docker_root, site_.data_dir};
  around.absent = {turn.order.absent.begin(), turn.order.absent.end()};
  around.at_home = turn.order.at_home;
  around.stands_in = !turn.order.at_home && !turn.order.new_home;
  around.arrived = turn.order.arrived;
  find_aliases(turn.step, around);
  release_read_folders(turn.step, around);
  for (const auto& [name, summary] : unit.projects) turn.present[name];
  const auto is_ours = [&](const std::string& name) {
    const Definition* definition = turn.definition(name);
    return phase_of(name) >= ProjectPhase::kReady ||
           (phase_of(name) == ProjectPhase::kHeld && definition &&
            definition->author == turn.author);
  };
  std::map<std::string, Reading> readings;
  for (const auto& [name, containers] : turn.present)
    if (projects_.contains(name) ? is_ours(name)
                                 : !unit.skipped.contains(name) && !containers.empty() &&
                                       !(turn.memory.served.projects.contains(name) &&
                                         turn.order.outdated.contains(name)))
      readings.emplace(name, read(turn, around, name, containers, stops));
  for (auto& [name, project] : projects_)
    if (project.phase == ProjectPhase::kLeft)
      project.trouble = on_copy_obstacle(turn.step, turn.orders, turn.order, name);
    else if (const Definition* definition = turn.definition(name))
      for (const Container& one : definition->containers) (void)turn.can_run(one);
  // One that stays on the list stops its project's rounds, so that project waits for this host.
  std::set<std::string> recorded = turn.marks[Mark::kFresh];
  std::erase_if(recorded, [&](const std::string& file) {
    const bool unread = turn.order.goal < Goal::kServe && projects_.contains(project_in(file)) &&
                        turn.definition(project_in(file)) == nullptr;
    return unread || turn.is_lost_update(file);
  });
  if (turn.step.asks()) return;
  verdict_.trials = turn.step.sight.trials.take_due();

  ailments_.update(turn.docker.containers, turn.step.now.mono, turn.docker.exits);
  for (const auto& [name, project] : projects_) {
    if (readings.contains(name)) continue;
    UnitCandidate& found = found_[name] = {.summary = unit.projects.at(name), .unseen = true};
    // The owner has started it on its copy, and its containers are yet to be created.
    const auto is_its = [&, definition = turn.item_of(name)](const auto& taken) {
      return taken.first == definition || (taken.second.on_copy && found.summary.uses(taken.first));
    };
    found.summary.starting = found.summary.starting && (std::ranges::any_of(unit.taking, is_its) ||
                                                        project.phase == ProjectPhase::kArriving);
    found.summary.awaits_health = false;
    found.summary.trouble = project.trouble.substr(0, kMaxProjectTrouble);
    // The restore also waits for the word of a reader that is left.
    if (turn.restoring.contains(name) && turn.running_on(name).empty())
      found.summary.trouble = kStoppedForRestore + turn.order.restore;
    if (project.phase == ProjectPhase::kRestoring) {
      turn.step.clear(turn.item_of(name), {});
      continue;
    }
    // Without fates, a failover does without a project whose first copy has not ended.
    found.removed = (project.phase == ProjectPhase::kArriving && !turn.definition(name)) ||
                    defective(Defect::kUnseenProjectDropped);
    if (turn.definition(name) == nullptr) continue;
    // The list can be newer than the copy that it was started on, and a standby gets only the
    // images that are listed. Its rounds would wait for the others for as long as it is held.
    if (project.phase != ProjectPhase::kLeft) {
      const std::set<std::string> needed = turn.needed_images(name);
      for (const UnitImage& image : turn.definition(name)->summary().images)
        if (needed.contains(image.key) &&
            std::ranges::count(found.summary.images, image.key, &UnitImage::key) == 0)
          found.summary.images.insert(image);
    }
    clear(turn, name);
  }
  for (auto& [name, reading] : readings) {
    // An update gives it new containers, and does not make it a new project.
    if (turn.marks[Mark::kEarlier].contains(name)) reading.candidate.created = {};
    if (projects_.contains(name))
      keep(turn, name, std::move(reading), stops);
    else
      found_[name] = std::move(reading.candidate);
  }
  meant_to_run_.clear();
  for (const auto& [name, project] : projects_)
    if (const Definition* definition = turn.definition(name);
        definition != nullptr && project.phase >= ProjectPhase::kReady)
      for (const Container& one : definition->containers)
        if (one.wanted) meant_to_run_.insert(one.id);
  for (const std::string& file : recorded) turn.mark(Mark::kFresh, file, false);
  std::erase_if(examined_, [&](const auto& one) { return turn.docker.find(one.first) == nullptr; });
}

// --- Taking over ---------------------------------------------------------------------------------

/// The list can lose a project between two tasks, and no definition would then start it again.
void UnitKeeper::hold_unlisted(Turn& turn) const {
  const size_t before = turn.memory.held.size();
  for (const std::string& id : meant_to_run_)
    if (const Inspected* seen = turn.docker.find(id);
        seen != nullptr && !seen->active() && stays_here(turn.order, seen->project))
      turn.memory.held.insert(id);
  if (turn.memory.held.size() != before) turn.commit(turn.memory);
}

void UnitKeeper::begin_task(Turn& turn) {
  if (std::exchange(prepared_task_, turn.order.task) == turn.order.task) return;
  projects_.clear();
  for (const Mark kind : {Mark::kOpen, Mark::kOwed, Mark::kEarlier})
    for (const std::string& file : std::set(turn.marks[kind])) turn.mark(kind, file, false);
  for (const auto& [name, containers] : turn.present)
    if (!turn.unit().projects.contains(name) && !containers.empty() &&
        !turn.memory.served.projects.contains(name))
      turn.mark(Mark::kEarlier, name, true);
}

void UnitKeeper::create(Turn& turn) {
  if (!creating_.empty()) adopt(turn);
  std::map<std::string, std::string> lacking;
  for (auto& [name, project] : projects_) {
    const Definition* definition = turn.definition(name);
    if (project.phase > ProjectPhase::kArriving && turn.has_lost_update(name))
      lacking[name] = kLostUpdate;
    if (definition == nullptr || project.phase != ProjectPhase::kArriving) continue;
    lacking[name] = missing_source(turn.step, turn.order, name, *definition);
    // A first home that was replaced has its own files, like any standby.
    const NodeId& home = turn.unit().home;
    if (turn.order.at_home && (home.none() || home == turn.unit().origin)) continue;
    project.hosts_entries = hosts_entries(turn.step, turn.unit(), name, turn.memory.served.items);
    for (const auto& [link, text] : definition->entry_links) project.hosts_entries.erase(link);
  }
  // The owner has removed that image too, so the tag is free for the projects that arrive.
  const auto is_gone = [&](const std::string& tag) { return turn.step.tag(tag).key.empty(); };
  const bool freed = !lacking.empty() && std::erase_if(turn.memory.own_tags, is_gone) != 0;
  if (turn.step.asks()) return;
  if (freed) turn.commit(turn.memory);
  Create plan;
  for (auto& [name, project] : projects_) {
    const Definition* definition = turn.definition(name);
    if (definition == nullptr || project.phase < ProjectPhase::kArriving) continue;
    const std::set<std::string>& owed = turn.marks[Mark::kOwed];
    Create repair;
    if (project.phase != ProjectPhase::kArriving) {
      plan_repair(turn.docker, turn.order, name, *definition, owed, repair);
      if (repair.jobs.empty()) project.trouble.clear();
      if (repair.jobs.empty()) continue;
    }
    if (turn.step.now.mono < project.create_at) continue;
    project.create_at = turn.step.now.mono + Starter::kRetry;
    if (!lacking[name].empty())
      project.trouble = lacking[name];
    else if (project.phase == ProjectPhase::kArriving)
      project.trouble = plan_arrival(turn.docker, turn.order, name, *definition,
                                     turn.memory.served.projects.contains(name), plan);
    else
      plan_repair(turn.docker, turn.order, name, *definition, owed, plan);
  }
  if (plan.definitions.empty()) return;
  std::set<std::string> arriving;
  for (const auto& [name, definition] : plan.definitions)
    if (phase_of(name) == ProjectPhase::kArriving) arriving.insert(name);
  for (auto& [name, why] : provide(turn.docker, turn.order, arriving, turn.memory, plan))
    projects_.at(name).trouble = std::move(why);
  for ([[maybe_unused]] const auto& [name, ids] : plan.replaced)
    assert(!runs_any(turn.docker, ids));
  provided_ = {.networks = plan.networks, .hosts_tags = plan.hosts_tags};
  for (const auto& [name, definition] : plan.definitions) creating_.insert(name);
  if (!creating_.empty()) turn.step.add(std::move(plan));
}

/// A container that could not be created stays in the definition as it was, and is owed.
void UnitKeeper::adopt(Turn& turn) {
  for (const std::string& name : std::exchange(creating_, {})) {
    Project& project = projects_.at(name);
    const Definition before = *turn.definition(name);
    Definition next = before;
    project.trouble = adopt_created(turn.step.sight, name, next);
    // The attempt may have taken longer than the pause between two.
    project.create_at =
        project.trouble.empty() ? Instant::min() : turn.step.now.mono + Starter::kRetry;
    const bool arrives = project.phase == ProjectPhase::kArriving;
    if (arrives && !(has_only_recorded(turn.docker, name, next) &&
                     has_recorded_volumes(turn.docker, turn.unit(), next))) {
      if (project.trouble.empty())
        project.trouble = "its earlier containers or volumes cannot be removed";
      project.create_at = turn.step.now.mono + Starter::kRetry;
      continue;
    }
    for (const Container& one : next.containers) {
      const bool exists = turn.docker.find(one.id) != nullptr;
      if (exists ? one.wanted && before.find(one.id) == nullptr : arrives)
        turn.mark(Mark::kOwed, one.id, true);
      // The owner may have stopped it on the other host since.
      if (arrives) turn.mark(Mark::kRefused, one.id, false);
      if (!exists && project.trouble.empty())
        project.create_at = turn.step.now.mono + Starter::kRetry;
    }
    adopt_provisions(turn.docker, provided_, arrives, next);
    if (arrives) next.hosts_entries = std::move(project.hosts_entries);
    if (arrives) next.disks.clear();
    // Those are of an earlier turn, whose data has been replaced.
    for (const std::string& file : std::set(turn.marks[Mark::kFresh]))
      if (arrives && project_in(file) == name) turn.mark(Mark::kFresh, file, false);
    next.author = turn.author;
    next.address = site_.address;
    turn.step.store(turn.item_of(name), std::move(next));
    if (arrives) project.become(ProjectPhase::kReady);
  }
}

void UnitKeeper::shut_for_restore(Turn& turn, const std::string& name) {
  // A dependent names its partners by their IDs, so it has to arrive together with them.
  if (const Definition* definition = turn.definition(name); definition != nullptr &&
                                                            !turn.order.restoring.contains(name) &&
                                                            phase_of(name) == ProjectPhase::kOpen) {
    Definition next = *definition;
    next.author = "restore " + turn.order.restore;
    turn.step.store(turn.item_of(name), std::move(next));
  }
  turn.mark(Mark::kOpen, name, false);
}

/// Gives each project that is ready its part of the permit, and takes it from the others.
void UnitKeeper::open(Turn& turn) {
  const bool one_held = defective(Defect::kOneHoldsAll) && !turn.order.held.empty();
  // A restore would undo a stop that has yet to count, or cut a restart in half.
  const bool restore_waits = std::ranges::any_of(projects_, [&](const auto& one) {
    return turn.restoring.contains(one.first) && one.second.stopping_since != kNever;
  });
  for (auto& [name, project] : projects_) {
    if (turn.restoring.contains(name)) {
      if (!restore_waits) shut_for_restore(turn, name);
      continue;
    }
    if (project.phase < ProjectPhase::kReady || one_held) {
      turn.mark(Mark::kOpen, name, defective(Defect::kGateOpenForAll));
      continue;
    }
    const Definition* definition = turn.definition(name);
    // The containers of an earlier turn could be of an older version than the data.
    assert(definition == nullptr || definition->author == turn.author);
    // A project gets no permit for data that is elsewhere or cannot be used.
    assert(turn.marks[Mark::kOpen].contains(name) ||
           (!turn.order.left.contains(name) && !turn.order.held.contains(name)));
    if (definition != nullptr && !turn.marks[Mark::kOpen].contains(name))
      for (const Container& one : definition->containers)
        if (turn.owes(one)) turn.mark(Mark::kOwed, one.id, true);
    turn.mark(Mark::kOpen, name, true);
    project.become(ProjectPhase::kOpen);
  }
}

/// The gate knows the containers of each project that is recorded here. It forgets those of a
/// project that has left the unit only if this host has its newest data, and no standby would
/// start it too. A new task shows the latter, since its lease is from after the edit.
void UnitKeeper::own(Turn& turn) const {
  GateRule next{name_};
  for (const auto& [name, summary] : turn.unit().projects)
    if (const Definition* definition = turn.definition(name);
        definition != nullptr && definition->author == turn.author)
      next.add(name, definition->folder.empty(), summary);
  const GateRule& before = turn.memory.served;
  const auto is_leaving = [&](const std::string& name) {
    return turn.order.leaving.contains(name) && turn.marks[Mark::kOpen].contains(name);
  };
  for (const std::string& name : before.projects) {
    const bool listed = turn.unit().projects.contains(name);
    const bool outdated =
        turn.order.outdated.contains(name) && !turn.marks[Mark::kOpen].contains(name);
    if (!next.projects.contains(name) &&
        (listed || is_leaving(name) || (outdated && turn.has_containers(name))))
      next.add(name, before.names.contains(name), {});
  }
  for (const StorageItem& item : turn.unit().items())
    if (!is_definition(item)) next.items.insert(item);
  const Surroundings around{turn.unit(), turn.order.placed, turn.orders.docker_root,
                            site_.data_dir};
  for (const auto& [id, seen] : turn.docker.containers) {
    const bool is_hosts = turn.unit().skipped.contains(seen.project) ||
                          (!turn.order.at_home && !before.above.contains(id) &&
                           turn.marks[Mark::kEarlier].contains(seen.project));
    if (!is_hosts && seen.kind != Inspected::Kind::kOfKith && !next.matches(seen) &&
        (writes_above(seen, next.items) || (turn.order.at_home && writes_in_rest(seen, around))))
      next.above.insert(id);
  }
  turn.memory.served = std::move(next);
  turn.commit(turn.memory);
  for (const std::string& name : std::set(turn.marks[Mark::kOpen]))
    if (!projects_.contains(name) && !is_leaving(name)) turn.mark(Mark::kOpen, name, false);
}

/// It waits for data, and has no definition that would say which containers are meant to run.
bool UnitKeeper::awaits_first_record(Turn& turn, const std::string& name) const {
  const bool only_reads_it = turn.order.left.contains(name) && !turn.order.left.at(name);
  return (phase_of(name) == ProjectPhase::kHeld || only_reads_it) &&
         turn.definition(name) == nullptr;
}

/// Docker does not repeat a start that the gate has refused.
void UnitKeeper::owe_refused(Turn& turn) const {
  const auto may_start = [&](const Inspected& seen) {
    if (!seen.recordable()) return false;
    if (!projects_.contains(seen.project))
      return !turn.memory.served.projects.contains(seen.project) ||
             turn.marks[Mark::kOpen].contains(seen.project);
    const Definition* definition = turn.definition(seen.project);
    return definition == nullptr ? phase_of(seen.project) >= ProjectPhase::kReady
                                 : definition->author == turn.author && definition->find(seen.id);
  };
  for (const std::string& id : std::set(turn.marks[Mark::kRefused])) {
    const Inspected* seen = turn.docker.find(id);
    if (seen != nullptr && awaits_first_record(turn, seen->project)) continue;
    if (seen != nullptr && may_start(*seen)) turn.mark(Mark::kOwed, id, true);
    turn.mark(Mark::kRefused, id, false);
  }
  for (const std::string& id : std::set(turn.marks[Mark::kOwed])) {
    const Inspected* seen = turn.docker.find(id);
    const auto records_it = [&](const auto& one) {
      return turn.definition(one.first) != nullptr && turn.definition(one.first)->find(id);
    };
    // Another has replaced it.
    if (seen == nullptr ? std::ranges::none_of(projects_, records_it) : !may_start(*seen))
      turn.mark(Mark::kOwed, id, false);
  }
}

void UnitKeeper::start_owed(Turn& turn) {
  std::set<std::string> due;
  std::set<std::string> sound;
  const auto awaits_restore = [&](const Inspected& seen) {
    return std::ranges::any_of(turn.restoring, [&](const std::string& name) {
      return projects_.contains(name) && turn.concerns(name, seen);
    });
  };
  for (const std::string& id : turn.marks[Mark::kOwed])
    if (const Inspected* seen = turn.docker.find(id);
        seen != nullptr && turn.order.goal == Goal::kServe && !awaits_restore(*seen) &&
        (!projects_.contains(seen->project) || phase_of(seen->project) == ProjectPhase::kOpen))
      due.insert(id);
  for (const auto& [name, project] : projects_)
    if (const Definition* definition = turn.definition(name))
      for (const Container& one : definition->containers)
        if (one.sound) sound.insert(one.id);
  // The gate would refuse them.
  assert(due.empty() || turn.marks.permit);
  starter_.advance(turn.step, due, sound);
}

/// A project that was expected may have been left.
void UnitKeeper::end_preparation(Turn& turn) {
  if (turn.memory.preparation.empty()) return;
  std::set<std::string> needed;
  for (const auto& [name, project] : projects_)
    if (const Definition* definition = turn.definition(name))
      for (const auto& [network, request] : definition->networks) needed.insert(network);
  preparation_.withdraw(turn.step, turn.memory, needed);
  if (!turn.step.over()) turn.commit(turn.memory);
}

void UnitKeeper::serve(Turn& turn) {
  std::vector<const Inspected*> strays;
  for (const auto& [name, project] : projects_) {
    if (project.phase == ProjectPhase::kRestoring)
      for (const Inspected* seen : turn.running_on(name)) {
        if (std::ranges::count(strays, seen) == 0) strays.push_back(seen);
        // No definition brings an outside container back.
        if (seen->recordable() && seen->project != name) turn.mark(Mark::kOwed, seen->id, true);
      }
    if (project.phase != ProjectPhase::kLeft || defective(Defect::kGateOpenForAll)) continue;
    turn.mark(Mark::kOpen, name, false);
    for (const Inspected* seen : turn.present[name])
      if (seen->active() && turn.marks[Mark::kLive].contains(seen->id)) {
        strays.push_back(seen);
        if (awaits_first_record(turn, name)) turn.mark(Mark::kRefused, seen->id, true);
      }
  }
  if (!strays.empty() && !std::exchange(stopped_, true)) return turn.step.add(stop_order(strays));
  if (turn.marks.permit) create(turn);
  if (turn.marks.permit && !turn.step.over()) start_owed(turn);
  if (!turn.step.over()) record(turn, Stops::kOwnersIfLasting);
  if (turn.step.over() || !turn.marks.permit) return;
  const GateRule before = turn.memory.served;
  open(turn);
  own(turn);
  owe_refused(turn);
  // Those that ran before the gate knew them.
  const GateRule& served = turn.memory.served;
  for (const auto& [id, seen] : turn.docker.containers)
    if (served.matches(seen) ? seen.active() : before.matches(seen))
      turn.mark(Mark::kLive, id, served.matches(seen));
  for (const std::string& id : std::set(turn.marks[Mark::kLive]))
    if (turn.docker.find(id) == nullptr) turn.mark(Mark::kLive, id, false);
  end_preparation(turn);
}

// --- Giving up -----------------------------------------------------------------------------------

void UnitKeeper::stop(Turn& turn) {
  // A later pass can outlast the task, and would write over the definitions of a restore.
  const auto is_unrecorded = [&](const std::string& file) { return !turn.is_lost_update(file); };
  if (turn.order.unit && !stopped_ &&
      (stopped_task_ != turn.order.task ||
       std::ranges::any_of(turn.marks[Mark::kFresh], is_unrecorded))) {
    classify(turn);
    // It starts nothing now, and lets go of those that the owner has stopped or removed.
    if (!turn.step.over()) start_owed(turn);
    if (!turn.step.over()) record(turn, Stops::kOwners);
    if (turn.step.over()) return;
    stopped_task_ = turn.order.task;
  }
  found_.clear();
  if (std::exchange(stopped_, true)) return;
  turn.step.add(RemovePermit{name_});
  const auto hold_if_outside = [&](const Inspected& seen) {
    if (seen.recordable() && (!turn.memory.served.projects.contains(seen.project) ||
                              (turn.order.unit && (turn.unit().skipped.contains(seen.project) ||
                                                   stays_here(turn.order, seen.project)))))
      turn.memory.held.insert(seen.id);
  };
  std::vector<const Inspected*> running;
  for (const std::string& id : turn.marks[Mark::kLive])
    if (const Inspected* seen = turn.docker.find(id); seen != nullptr && seen->active()) {
      running.push_back(seen);
      hold_if_outside(*seen);
    }
  // The next task begins without these marks.
  for (const std::string& id : turn.marks[Mark::kOwed])
    if (const Inspected* seen = turn.docker.find(id)) hold_if_outside(*seen);
  turn.commit(turn.memory);
  if (!running.empty()) turn.step.add(stop_order(running, turn.order.hands_over));
}

/// Without the gate, a container from an earlier turn could start on outdated data.
void UnitKeeper::end(Turn& turn) {
  projects_.clear();
  if (ended_) {
    starter_.advance(turn.step, std::set(turn.marks[Mark::kOwed]), {});
    if (turn.step.over() || std::exchange(stopped_, true)) return;
    starter_.forget();
    return turn.step.add(RemoveMarks{name_});
  }
  const std::set<std::string>& served = turn.memory.served.projects;
  for (const std::string& name : served) (void)turn.step.definition(turn.item_of(name));
  if (!turn.step.over()) preparation_.withdraw(turn.step, turn.memory, std::nullopt);
  if (turn.step.over()) return;
  const bool abandoned = turn.order.goal == Goal::kAbandon;
  // A standby has its copy of the definition out of that place.
  const auto outdated = [&](const std::string& name) {
    return abandoned ? !turn.marks.permit && !turn.step.sight.definitions.at(turn.item_of(name))
                     : turn.order.outdated.contains(name);
  };
  Remove remove;
  for (const std::string& name : served)
    for (const Inspected* seen : turn.present[name])
      if (outdated(name) && !seen->active()) remove.containers.insert(seen->id);
  if (!remove.containers.empty() && !std::exchange(removed_, true))
    return turn.step.add(std::move(remove));
  // The gate stays, and a later pass tries again.
  if (!remove.containers.empty()) return;
  turn.commit({});
  ended_ = true;
  for (const std::string& id : std::set(turn.marks[Mark::kOwed]))
    if (abandoned && !turn.marks.permit) turn.mark(Mark::kOwed, id, false);
  for (const std::string& name : served) {
    const Definition* definition = turn.definition(name);
    if (definition == nullptr || outdated(name)) continue;
    for (const Container& one : definition->containers)
      if (one.wanted && !turn.marks.permit && !abandoned) turn.mark(Mark::kOwed, one.id, true);
    turn.step.add(StoreDefinition{turn.item_of(name), std::nullopt});
  }
  for (const std::string& id : turn.memory.held)
    if (!abandoned && std::ranges::none_of(served, outdated)) turn.mark(Mark::kOwed, id, true);
  end(turn);
}

}  // namespace kith::protected_host
