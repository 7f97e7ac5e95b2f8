#include "inplace/docker/unit_keeper.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "failover/storage_groups.h"
#include "inplace/docker/injected_files.h"
#include "inplace/docker/marks.h"
#include "inplace/docker/project_reader.h"
#include "io/loop.h"
#include "volumes/copier/places.h"

namespace kith::inplace {
namespace {

using Goal = UnitOrder::Goal;

constexpr size_t kMaxTrouble = 400;
constexpr Duration kPermitPoll = std::chrono::milliseconds(200);

std::string definition_file(const HostUnit& unit, const std::string& project) {
  return unit.definition(project).name + "/" + kDefinitionFile;
}

/// It has a file for each other project that this host had when its task began.
std::string earlier_projects(const UnitFiles& files) {
  return files.top + "/earlier";
}

}  // namespace

void UnitKeeper::begin_pass() {
  fresh_ = marks_in(files_.fresh);
  was_open_ = is_there(files_.permit);
}

Result<UnitCandidates> UnitKeeper::carry_out(const UnitOrder& order) {
  Status done;
  awaits_permit_ = order.goal == Goal::kServe && !was_open_ && !marks_in(files_.owed).empty();
  if (order.unit) author_ = site_.author + order.unit->restore;
  if (order.goal != Goal::kServe && order.goal != Goal::kStop) {
    starter_.forget();
    stopping_.clear();
    ailments_ = {};
    definitions_.clear();  // a promotion or a restore may replace them
    create_at_ = Instant::min();
  }
  if (order.goal >= Goal::kHold && order.goal <= Goal::kStop && order.unit) load(order);
  switch (order.goal) {
    case Goal::kApart:
    case Goal::kStandBy:
      while (!cleared_.empty()) withdraw(StorageItem(cleared_.begin()->first));
      break;
    case Goal::kHold:
      return record(order, Stops::kNotOwners);
    case Goal::kServe:
      return serve(order);
    case Goal::kPrepare:
      done = prepare(order);
      break;
    case Goal::kStop:
      done = stop(order);
      break;
    case Goal::kRelease:
    case Goal::kDiscard:
      done = end(order);
      break;
  }
  return done ? Result<UnitCandidates>() : fail(done.error());
}

Instant UnitKeeper::next_deadline() const {
  Instant next = std::min(starter_.next_deadline(), ailments_.next_deadline());
  if (awaits_permit_) next = std::min(next, read_now().mono + kPermitPoll);
  for (const auto& [project, since] : stopping_) next = std::min(next, since + kStopCountsAfter);
  return uncreated_.empty() || create_at_ == Instant::min() ? next : std::min(next, create_at_);
}

// --- Definitions ---------------------------------------------------------------------------------

void UnitKeeper::load(const UnitOrder& order) {
  const HostUnit& unit = *order.unit;
  std::erase_if(definitions_, [&](const auto& one) { return !unit.projects.contains(one.first); });
  unreadable_.clear();
  for (const auto& [project, summary] : unit.projects) {
    if (order.first || definitions_.contains(project) ||
        !covers(order.placed, unit.definition(project)))
      continue;
    const auto text = volumes::read_file(definition_file(unit, project));
    auto definition = text ? definition_from_json(*text) : fail(text.error());
    if (definition)
      definitions_[project] = std::move(*definition);
    else if (definition.error().code != ErrorCode::kNotFound)
      unreadable_[project] = definition.error().message;
  }
}

Status UnitKeeper::store(const HostUnit& unit, const std::string& project, Definition next) {
  const std::string path = definition_file(unit, project);
  if (definitions_.contains(project) && definitions_.at(project) == next && is_there(path))
    return {};
  withdraw(unit.definition(project));
  if (Status written = volumes::replace_file(path, to_json(next)); !written) return written;
  definitions_[project] = std::move(next);
  return {};
}

void UnitKeeper::withdraw(const StorageItem& definition) {
  (void)unlink(files_.clearance(definition).c_str());
  cleared_.erase(definition);
}

void UnitKeeper::clear(const UnitOrder& order, const std::string& project) {
  const Definition& definition = definitions_.at(project);
  const StorageItem item = order.unit->definition(project);
  Clearance next{cleared_[item].serial, {}, definition.items};
  const std::set<std::string> needed = definition.needed_images(
      [&](const std::string& id) { return site_.docker.find(id) != nullptr; });
  for (const auto& [peer, keys] : order.images)
    if (std::ranges::includes(keys, needed)) next.peers.insert(peer);
  if (next == cleared_[item]) return;
  next.serial = volumes::random_number();
  std::error_code shows_below;
  std::filesystem::create_directories(files_.top, shows_below);
  if (volumes::replace_file(files_.clearance(item), to_json(next))) cleared_[item] = next;
}

const Container* UnitKeeper::recorded(const std::string& id) const {
  for (const auto& [project, definition] : definitions_)
    if (const Container* one = definition.find(id)) return one;
  return nullptr;
}

Status UnitKeeper::keep(const UnitOrder& order, const std::string& project, Definition next,
                        Stops stops) {
  const Instant now = read_now().mono;
  // Meanwhile the standby keeps the project as it was while it ran.
  if (stops == Stops::kOwnersIfLasting && definitions_.contains(project) &&
      stops_one(definitions_.at(project).containers, next.containers) &&
      now < stopping_.try_emplace(project, now).first->second + kStopCountsAfter) {
    withdraw(order.unit->definition(project));
    return {};
  }
  stopping_.erase(project);
  for (Container& one : next.containers)
    if (const Observed* seen = site_.docker.find(one.id); seen != nullptr && seen->pid != 0 &&
                                                          one.injected.empty() &&
                                                          examined_.insert(one.id).second)
      one.injected = injected_files(site_.docker, *seen).value_or(one.injected);
  if (Status stored = store(*order.unit, project, std::move(next)); !stored) return stored;
  clear(order, project);
  return {};
}

Result<UnitCandidates> UnitKeeper::record(const UnitOrder& order, Stops stops) {
  const HostUnit& unit = *order.unit;
  if (!was_open_ || !is_there(files_.permit)) stops = Stops::kNotOwners;
  const std::set<std::string> owed = marks_in(files_.owed);
  const auto owner_decides = [&](const std::string& id) {
    return stops != Stops::kNotOwners && !owed.contains(id) && !starter_.watches(id);
  };
  ailments_.update(site_.docker.containers, read_now().mono);
  auto projects = site_.docker.projects();
  for (const auto& [project, summary] : unit.projects) projects[project];
  std::erase_if(stopping_, [&](const auto& one) { return !unit.projects.contains(one.first); });
  UnitCandidates out;
  for (const auto& [project, containers] : projects) {
    if (unit.skipped.contains(project)) continue;
    const bool known = definitions_.contains(project);
    if (known ? definitions_.at(project).author != author_
              : unreadable_.contains(project) && containers.empty()) {
      out[project] = {unit.projects.at(project)};
      out[project].summary.trouble = known ? uncreated_[project] : unreadable_.at(project);
      if (known) clear(order, project);
      continue;
    }
    Definition next = known ? definitions_.at(project) : Definition{.author = author_};
    next.address = site_.address;
    next.containers = follow(next.containers, containers, owner_decides);
    auto candidate = read_project(site_.docker, unit, order.placed, project, next);
    if (!candidate) return fail(candidate.error());
    // An update gives it new containers, and does not make it a new project.
    if (is_there(earlier_projects(files_) + "/" + project)) candidate->created = {};
    UnitProject& summary = candidate->summary;
    for (const Container& one : next.containers) {
      starter_.describe(one.id, summary);
      summary.starting = summary.starting || (one.wanted && owed.contains(one.id));
      if (const Observed* seen = site_.docker.find(one.id))
        if (const auto ailment = ailments_.of(*seen)) summary.not_up[one.name] = *ailment;
    }
    if (uncreated_.contains(project) && !uncreated_.at(project).empty())
      summary.trouble = uncreated_.at(project);
    summary.trouble.resize(std::min(summary.trouble.size(), kMaxTrouble));
    const bool exists = !next.containers.empty() || !next.items.empty();
    if (unit.projects.contains(project) && (known || (exists && stops != Stops::kNotOwners)))
      if (Status kept = keep(order, project, std::move(next), stops); !kept)
        return fail(kept.error());
    if (stopping_.contains(project))
      out[project] = {unit.projects.at(project)};
    else if (exists)
      out[project] = std::move(*candidate);
  }
  for (const std::string& id : fresh_) unmark(files_.fresh, id);
  return out;
}

// --- Taking over ---------------------------------------------------------------------------------

/// From now on the gate knows the containers of each project that is recorded here.
Status UnitKeeper::own(const UnitOrder& order) {
  GateRule& served = memory_.served = {order.unit->name};
  for (const auto& [project, definition] : definitions_) {
    if (definition.author != author_) continue;
    served.projects.insert(project);
    if (definition.folder.empty()) served.names.insert(project);
  }
  for (const StorageItem& item : order.unit->items())
    if (!is_definition(item)) served.items.insert(item);
  return site_.commit();
}

Status UnitKeeper::create(const UnitOrder& order, const std::set<std::string>* only) {
  Definitions next = definitions_;
  auto troubles =
      recreate(site_.docker, {*order.unit, order.placed, memory_.served, author_, site_.address},
               next, only);
  create_at_ = read_now().mono + Starter::kRetry;
  if (!troubles) return fail(troubles.error());
  uncreated_ = std::move(*troubles);
  for (auto& [project, definition] : next) {
    for (const Container& one : definition.containers) {
      const bool exists = site_.docker.find(one.id) != nullptr;
      const bool arrives = definitions_.at(project).author != author_;
      if (exists ? one.wanted && recorded(one.id) == nullptr : arrives) mark(files_.owed, one.id);
    }
    if (Status stored = store(*order.unit, project, std::move(definition)); !stored) return stored;
  }
  return {};
}

Status UnitKeeper::prepare(const UnitOrder& order) {
  if (order.first) return {};
  for (const std::string& id : marks_in(files_.owed)) unmark(files_.owed, id);
  if (Status removed = volumes::remove_tree(earlier_projects(files_)); !removed) return removed;
  for (const auto& [project, containers] : site_.docker.projects())
    if (!order.unit->projects.contains(project)) mark(earlier_projects(files_), project);
  const bool returns = std::ranges::any_of(
      definitions_, [&](const auto& one) { return one.second.author != author_; });
  // Their project has left the unit on another host, so the gate is about to forget them.
  for (const auto& [id, seen] : site_.docker.containers)
    if (returns && seen.recordable() && memory_.served.projects.contains(seen.project) &&
        !definitions_.contains(seen.project))
      if (Status removed = site_.docker.remove(id); !removed) return removed;
  if (Status made = create(order, nullptr); !made) return made;
  if (const auto seen = record(order, Stops::kNotOwners); !seen) return fail(seen.error());
  for (const auto& [project, definition] : definitions_)
    for (const Container& one : definition.containers)
      if (one.wanted) mark(files_.owed, one.id);
  for (const std::string& id : std::exchange(memory_.held, {})) mark(files_.owed, id);
  return own(order);
}

Status UnitKeeper::start_owed() {
  // Docker does not repeat a start that the gate has refused.
  for (const std::string& id : marks_in(files_.refused)) {
    const Observed* seen = site_.docker.find(id);
    const Container* known = recorded(id);
    if (seen != nullptr && seen->restarts &&
        (known != nullptr
             ? known->wanted
             : !definitions_.contains(seen->project) && seen->state != Observed::State::kCreated))
      mark(files_.owed, id);
    unmark(files_.refused, id);
  }
  std::set<std::string> sound;
  for (const std::string& id : marks_in(files_.owed))
    if (const Observed* seen = site_.docker.find(id);
        recorded(id) == nullptr && (seen == nullptr || definitions_.contains(seen->project)))
      unmark(files_.owed, id);  // another has replaced it
  for (const auto& [project, definition] : definitions_)
    for (const Container& one : definition.containers)
      if (one.sound) sound.insert(one.id);
  return starter_.advance(sound);
}

Result<UnitCandidates> UnitKeeper::serve(const UnitOrder& order) {
  DockerState& docker = site_.docker;
  if (was_open_) {
    std::set<std::string> missing = marks_in(files_.owed);
    std::erase_if(missing, [&](const auto& id) { return docker.find(id) || starter_.watches(id); });
    if (missing.empty()) uncreated_.clear();
    if (!missing.empty() && read_now().mono >= create_at_)
      if (Status made = create(order, &missing); !made) return fail(made.error());
    if (Status started = start_owed(); !started) return fail(started.error());
  }
  auto found = record(order, Stops::kOwnersIfLasting);
  if (!found || !is_there(files_.permit)) return found;
  const GateRule before = memory_.served;
  if (Status owned = own(order); !owned) return fail(owned.error());
  // Those that ran before the gate knew them.
  const std::set<std::string> live = marks_in(files_.live);
  for (const auto& [id, seen] : docker.containers)
    if (memory_.served.matches(seen) && seen.active() && !live.contains(id))
      mark(files_.live, id);
    else if (!memory_.served.matches(seen) && before.matches(seen))
      unmark(files_.live, id);
  const std::set<std::string> unseen = marks_in(files_.fresh);
  for (const std::string& id : live)
    if (docker.find(id) == nullptr && !unseen.contains(id)) unmark(files_.live, id);
  std::erase_if(examined_, [&](const std::string& id) { return docker.find(id) == nullptr; });
  return found;
}

// --- Giving up -----------------------------------------------------------------------------------

Status UnitKeeper::stop(const UnitOrder& order) {
  // A later pass can outlast the task, and would write over the definitions of a restore.
  if (order.unit && (recorded_stop_ != order.task || !fresh_.empty()) &&
      record(order, Stops::kOwners))
    recorded_stop_ = order.task;
  (void)unlink(files_.permit.c_str());
  std::vector<const Observed*> running;
  for (const std::string& id : marks_in(files_.live))
    if (const Observed* seen = site_.docker.find(id); seen != nullptr && seen->active()) {
      running.push_back(seen);
      if (seen->recordable() && !memory_.served.projects.contains(seen->project))
        memory_.held.insert(id);
    }
  (void)site_.commit();
  stop_containers(site_.docker, running);
  return {};
}

Status UnitKeeper::end(const UnitOrder& order) {
  const UnitMemory before = memory_;
  const HostUnit unit{before.served.unit};
  if (order.goal == Goal::kDiscard)
    for (const auto& [id, seen] : site_.docker.containers)
      if (seen.recordable() && before.served.projects.contains(seen.project))
        if (Status removed = site_.docker.remove(id); !removed) return removed;
  memory_ = {};
  if (Status opened = site_.commit(); !opened) {
    memory_ = before;
    return opened;
  }
  if (order.goal == Goal::kRelease) {
    for (const std::string& project : before.served.projects) {
      const std::string path = definition_file(unit, project);
      definitions_[project] =
          definition_from_json(volumes::read_file(path).value_or("")).value_or(Definition{});
      for (const Container& one : definitions_[project].containers)
        if (one.wanted && !was_open_) mark(files_.owed, one.id);
      (void)unlink(path.c_str());
    }
    for (const std::string& id : before.held) mark(files_.owed, id);
    (void)start_owed();
    starter_.forget();
  }
  return volumes::remove_tree(files_.top);
}

}  // namespace kith::inplace
