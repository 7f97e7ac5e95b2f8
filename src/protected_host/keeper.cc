#include "protected_host/keeper.h"

#include <algorithm>
#include <utility>

#include "protected_host/caveats.h"
#include "protected_host/parent_folders.h"

namespace kith::protected_host {
namespace {

constexpr Duration kAfterFailure = std::chrono::seconds(2);

}  // namespace

void Keeper::begin_pass(HostOrders orders) {
  orders_ = std::move(orders);
  ended_.clear();
  gated_.reset();
  stops_.clear();
  stopping_.clear();
  std::erase_if(units_, [&](const auto& one) { return !orders_.units.contains(one.first); });
  for (const auto& [unit, order] : orders_.units)
    units_.try_emplace(unit, site_, unit).first->second.begin_pass();
}

/// One after the other, each unit would stay down while the next one's containers stop.
std::vector<Effect> Keeper::stop_together() {
  Stop all;
  for (auto& [unit, stop] : std::exchange(stops_, {})) {
    stopping_.push_back(unit);
    std::ranges::move(stop.containers, std::back_inserter(all.containers));
  }
  return {std::move(all)};
}

std::vector<Effect> Keeper::step(Sight& sight, Now now) {
  stopping_.clear();
  for (auto& [unit, keeper] : units_) {
    if (ended_.contains(unit)) continue;
    const bool stops = orders_.units.at(unit).goal == UnitOrder::Goal::kStop;
    if (!stops && !stops_.empty()) break;
    at_ = unit;
    Step step(sight, now);
    keeper.advance(step, orders_, [&](UnitMemory next) {
      std::map<std::string, UnitMemory> memory = sight.memory;
      memory[at_] = std::move(next);
      commit(step, std::move(memory));
    });
    std::vector<Effect> effects = std::move(step).finish();
    if (stops && !effects.empty() && std::holds_alternative<Stop>(effects.back())) {
      stops_[unit] = std::get<Stop>(std::move(effects.back()));
      effects.pop_back();
    }
    if (!effects.empty()) return effects;
    ended_.emplace(unit, Status{});
  }
  if (!stops_.empty()) return stop_together();
  at_.clear();
  Step step(sight, now);
  if (!gated_) commit(step, sight.memory);
  if (!gated_) gated_ = Status{};
  return std::move(step).finish();
}

void Keeper::failed(const Error& error) {
  if (at_.empty()) return void(gated_ = Status(fail(error)));
  for (const std::string& unit : stopping_.empty() ? std::vector{at_} : stopping_) {
    stops_.erase(unit);
    units_.at(unit).pass_failed();
    ended_.insert_or_assign(unit, fail(error));
  }
}

HostReport Keeper::report(const Sight& sight, Instant now) const {
  HostReport out;
  for (const auto& [unit, keeper] : units_) {
    const Status& ended = ended_.at(unit);
    out.units.emplace(unit, ended ? Result<UnitCandidates>(keeper.found()) : fail(ended.error()));
    const auto& [unfit, accepted, trials] = keeper.verdict();
    out.unfit.insert(unfit.begin(), unfit.end());
    out.accepted.insert(accepted.begin(), accepted.end());
    out.trials.insert(trials.begin(), trials.end());
    out.again =
        std::min(out.again, ended ? keeper.next_deadline(sight.docker, now) : now + kAfterFailure);
  }
  for (auto [unit, marks] : sight.marks) {
    std::vector<const Inspected*> live;
    for (const std::string& id : marks[UnitMarks::Kind::kLive])
      if (const Inspected* seen = sight.docker.find(id); seen != nullptr && seen->active())
        live.push_back(seen);
    for (const std::string& project : later_waves(live))
      out.stops_later.insert(unit + "/" + project);
  }
  if (gated_ && !*gated_) out.gate_fault = gated_->error().message;
  for (const auto& [unit, memory] : sight.memory) out.served[unit] = memory.served.projects;
  return out;
}

ProjectPhase Keeper::phase_of(const std::string& unit, const std::string& project) const {
  return units_.contains(unit) ? units_.at(unit).phase_of(project) : ProjectPhase::kAway;
}

void Keeper::commit(Step& step, std::map<std::string, UnitMemory> memory) const {
  std::vector<GateRule> rules;
  for (const auto& [unit, order] : orders_.units)
    if (GateRule rule = rule_of(step.sight.docker, memory[unit].served, unit, order);
        !rule.projects.empty() || !rule.items.empty())
      rules.push_back(std::move(rule));
  std::erase_if(memory, [](const auto& one) {
    return one.second.served.projects.empty() && one.second.preparation.empty() &&
           one.second.own_tags.empty();
  });
  step.commit(std::move(memory), std::move(rules));
}

GateRule Keeper::rule_of(const DockerView& docker, GateRule served, const std::string& unit,
                         const UnitOrder& order) const {
  GateRule rule = std::move(served);
  rule.unit = unit;
  const Subject subject = Subject::of_unit(unit);
  rule.refusal =
      order.runs_on.empty()
          ? "this container is moving, or this host has yet to learn that it has the newest "
            "data. kith then starts it, or `kith status` says why not. If that shows the other "
            "hosts as down and they are off, run `kith start --alone -p " +
                subject.name + "`"
          : "this container's project runs on " + order.runs_on + ". To run it here, use " +
                subject.move_command(orders_.host);
  if (order.goal == UnitOrder::Goal::kApart || !order.unit || order.first) return rule;
  auto present = docker.projects();
  const std::set<StorageItem>& unchecked = order.unit->unchecked;
  for (const auto& [name, project] : order.unit->projects) {
    UnitProject checked{.items = project.items, .links = project.links};
    std::erase_if(checked.items, [&](const StorageItem& item) { return unchecked.contains(item); });
    // A new project can take over the data of an earlier one.
    if (unchecked.contains(order.unit->definition(name))) {
      checked.links.clear();
      rule.add_data(name, checked);
      continue;
    }
    // This host's own project of that name must go on working.
    const bool own = !rule.projects.contains(name) &&
                     std::ranges::any_of(present[name], [](const Inspected* one) {
                       return one->state != Inspected::State::kCreated;
                     });
    own ? rule.add_data(name, checked) : rule.add(name, project.folder.empty(), checked);
  }
  const auto runs_on_it = [&](const StorageItem& item) {
    return std::ranges::any_of(order.unit->projects, [&](const auto& mate) {
      return phase_of(unit, mate.first) >= ProjectPhase::kReady &&
             std::ranges::any_of(mate.second.items, [&](auto& own) { return overlap(own, item); });
    });
  };
  // No project waits for one that only reads its data, or that waits itself for its containers or
  // for what it reads. Those may not come for a long time.
  for (const auto& [name, project] : order.unit->projects) {
    const auto data = rule.data.find(name);
    if (data == rule.data.end()) continue;
    const ProjectPhase phase = phase_of(unit, name);
    const bool waits = phase == ProjectPhase::kArriving ||
                       (phase == ProjectPhase::kHeld && !order.held.contains(name));
    std::erase_if(data->second, [&, &own = project](const StorageItem& item) {
      const auto link = own.links.find(item.name);
      const StorageItem place{item.kind, link == own.links.end() ? item.name : link->second};
      return !order.absent.contains(item) && (!own.writes(place) || (waits && runs_on_it(place)));
    });
  }
  for (const StorageItem& item : order.unit->items())
    if (!is_definition(item) && !unchecked.contains(item)) rule.items.insert(item);
  return rule;
}

std::optional<UnitCandidates> Keeper::survey(Step& step, const HostUnit& unit,
                                             const std::string& docker_root,
                                             RehearsalRequest* request) const {
  const std::vector<StorageItem> none;
  Surroundings around{unit, none, docker_root, site_.data_dir};
  find_aliases(step, around);
  release_read_folders(step, around);
  UnitCandidates out;
  for (const auto& [project, containers] : step.sight.docker.projects()) {
    UnitCandidate& candidate = out[project];
    if (unit.skipped.contains(project) || (request && !request->projects.contains(project)))
      continue;
    // The record knows an image that a later build has replaced, and the standby has that image.
    const Result<Definition>* known =
        unit.projects.contains(project) ? step.definition(unit.definition(project)) : nullptr;
    std::span<const Container> before;
    if (known != nullptr && *known) before = (*known)->containers;
    Definition definition{.containers = follow(before, containers, [](auto&) { return true; })};
    candidate = read_project(step, around, project, false, definition);
    candidate.lasts = candidate.lasts || candidate.summary.runs;
    candidate.caveats = caveats_of(step, containers);
    if (request == nullptr) continue;
    definition.address = site_.address;
    // Compose may be about to start it.
    for (Container& one : definition.containers)
      one.wanted =
          one.wanted || step.sight.docker.find(one.id)->state == Inspected::State::kCreated;
    request->projects[project] = std::move(definition);
  }
  if (std::set<Caveat> passing = passing_containers(step); !passing.empty())
    out[kNoProject].caveats = std::move(passing);
  return step.asks() ? std::nullopt : std::optional(std::move(out));
}

}  // namespace kith::protected_host
