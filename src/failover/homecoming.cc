#include "failover/homecoming.h"

#include <algorithm>

#include "failover/copy_sets.h"
#include "failover/kept_data.h"
#include "failover/part_fates.h"
#include "failover/terms.h"
#include "failover/unit_moves.h"
#include "state/unit_service.h"

namespace kith {
namespace {

std::string obstacle_of(const CopySet& set, const PartFate& part, const NodeView& home,
                        const CopiesDoc& theirs) {
  const std::string name = part_name(part);
  if (const std::string why = unfit_on(*set.policy.unit, part, &theirs); !why.empty())
    return name + " cannot follow. " + why;
  if (const auto paths = displaced_paths(part, theirs); !paths.empty())
    return home.name + " has files of its own in " + listed(paths) + ". Move them away there";
  if (part.follows_to.contains(home.id))
    return awaits_verdict(*set.policy.unit, part, &theirs)
               ? home.name + " has yet to test " + name + " with its Docker"
               : "";
  return "the copy of " + name + " on " + home.name +
         (part.flawed                              ? " has a flaw"
          : part.state == PartFate::State::kTooOld ? " is too old"
                                                   : " is not complete");
}

std::string refuge_obstacle(const CopySet& set, const StorageView::Host& standby) {
  const NodeView& node = *standby.node;
  if (node.liveness != Liveness::kAlive || !node.runs_tasks ||
      node.availability != Availability::kActive || standby.copies == nullptr)
    return node.name + " is down, drained or paused";
  if (std::string why =
          way_home_obstacle(set, node, *standby.copies, projects_to_leave(set, *standby.copies));
      !why.empty())
    return why;
  if (set.obstacles.contains(node.id)) return "on " + node.name + ", " + set.obstacles.at(node.id);
  if (const Unfit* doubt = start_doubt(standby.info))
    return "on " + node.name + ", " + doubt->cause;
  if (set.record.standbys.at(node.id) != StandbyState::kCurrent)
    return "the copy on " + node.name + " is not current";
  return {};
}

}  // namespace

Duration Homecoming::memory(Duration first_wait) {
  using namespace std::chrono_literals;
  const int64_t seconds = std::min(first_wait, kFirstWait) / 1s;
  const int64_t usual = kFirstWait / 1s;
  return std::max<Duration>(first_wait,
                            1s * (kLongestWait / 1s * seconds * seconds / (usual * usual)));
}

void Homecoming::update(const CopySet& set, bool on_purpose, const NodeId& home, Instant now) {
  const Duration chosen = unit_or_empty(set.policy).return_after;
  first_wait_ = chosen == Duration{} ? kFirstWait : std::clamp(chosen, kShortestWait, kLongestWait);
  if (std::exchange(primary_, set.primary) != set.primary) tried_ = false;
  const auto runs = [&](const PartFate& part) {
    return runs_on_primary(part) && std::ranges::any_of(part.projects, [&](const auto& project) {
             return awaited_by(set, project) == nullptr;
           });
  };
  const auto waits_at_home = [&](const PartFate& part) {
    return part.state == PartFate::State::kLeft && part.host == home && !part.users().empty();
  };
  urgent_ = std::ranges::none_of(set.fates, runs) && std::ranges::any_of(set.fates, waits_at_home);
  const auto standby = set.record.standbys.find(home);
  const bool fit =
      !on_purpose && set.phase == CopySet::Phase::kServing &&
      std::ranges::count(set.candidates, home) != 0 && !set.obstacles.contains(home) &&
      (standby == set.record.standbys.end() || standby->second == StandbyState::kCurrent);
  if (fit_since_ == kNever && last_return_ < now - memory(first_wait_)) returns_ = 0;
  fit_since_ = fit ? std::min(fit_since_, now) : kNever;
}

Duration Homecoming::wait() const {
  const Duration longest = memory(first_wait_);
  Duration out = first_wait_;
  for (uint32_t i = 0; i < returns_ && out < longest; ++i) out *= 2;
  return std::min(out, longest);
}

Instant Homecoming::due() const {
  if (fit_since_ == kNever) return kNever;
  return urgent_ && !tried_ ? fit_since_ : fit_since_ + wait();
}

void Homecoming::begun(Instant now) {
  fit_since_ = kNever;
  last_return_ = now;
  tried_ = true;
  ++returns_;
}

bool moved_on_purpose(const CopySet& set, const TransferDoc* last_move, const CopiesDoc& primary) {
  const Copy& copy = set.record.copy;
  // A restore counts as a command too, and chooses no host. That of one project raises the rank of
  // the others later.
  const auto is_last_command = [&](const Copy& one) {
    return one.restored != 0 && commands_in(one.restored) == commands_in(copy.rank.decisions);
  };
  const bool restored =
      is_last_command(copy) || std::ranges::any_of(primary.copies, [&](const auto& one) {
        const bool own =
            std::ranges::binary_search(set.items, one.first) ||
            (set.policy.unit && one.first.name.starts_with(set.policy.unit->anchor().name));
        return own && is_last_command(one.second.copy);
      });
  const auto is_latest = [&](uint64_t decisions) {
    return restored || commands_in(decisions) == commands_in(copy.rank.decisions);
  };
  if (last_move == nullptr) return false;
  const TransferDoc& move = *last_move;
  if (move.to == set.primary && move.mode == TransferDoc::Mode::kCarry)
    return move.refused.empty() && !move.for_link && !move.for_wish && is_latest(move.decisions);
  if (move.chosen.node != set.primary || set.primary.none()) return false;
  // A move to the primary cancels another one. That raises its rank, as a handover does.
  if ((move.to == set.primary || copy.role == CopyRole::kClosed) && is_latest(move.decisions))
    return true;
  const bool arrived = move.refused.empty() && !set.transfer && !set.overtaken;
  return !arrived && is_latest(move.chosen.decisions);
}

bool chose_unlinked_host(const CopySet& set, const TransferDoc& last_move,
                         const CopiesDoc& primary) {
  const ChosenHost& before = last_move.chosen;
  return (before.node == set.primary ? before.unlinked : last_move.to_unlinked) &&
         moved_on_purpose(set, &last_move, primary);
}

std::string way_home_obstacle(const CopySet& set, const NodeView& home, const CopiesDoc& theirs,
                              const std::set<std::string>& leaves) {
  if (const auto address = set.unlinked.find(home.id); address != set.unlinked.end())
    return home.name + " has no working link in the subnet of " + address->second.text();
  if (!set.has_fates()) return {};
  const StorageItem anchor = set.policy.unit->anchor();
  // Until then, its document may be from before it went down.
  if (const PublishedCopy* record = theirs.find(anchor);
      !set.record.standbys.contains(home.id) || record == nullptr ||
      record->copy.role != CopyRole::kStandby || !record->copy.whole())
    return home.name + " has not answered yet";
  if (theirs.unfit.contains(anchor)) return "on " + home.name + ", " + theirs.unfit.at(anchor);
  for (const PartFate& part : set.fates)
    if (runs_on_primary(part) && !is_among(part, leaves))
      if (std::string why = obstacle_of(set, part, home, theirs); !why.empty()) return why;
  // Without its link, the primary serves nobody.
  return set.unlinked.contains(set.primary) ? "" : why_move_waits(theirs, set.items);
}

Refuge find_refuge(const CopySet& set, const StorageView& view) {
  Refuge out{{}, "there is no standby"};
  for (const StorageView::Host& host : view.hosts) {
    if (host.node == nullptr || !set.record.standbys.contains(host.id)) continue;
    if (std::string why = refuge_obstacle(set, host); !why.empty()) {
      if (out.host.none()) out.obstacle = std::move(why);
      continue;
    }
    std::set<std::string> leaves = projects_to_leave(set, *host.copies);
    if (out.host.none() ||
        leaves.size() < out.leaves.size() + (is_home_of(set, host.node->name) ? 1 : 0))
      out = {host.id, {}, std::move(leaves)};
  }
  return out;
}

std::string return_text(const CopySet& set, const std::string& from) {
  if (!set.policy.unit || set.policy.unit->stay || !is_home_of(set, from)) return {};
  return "The projects return automatically after " + from + " is back. `kith status` says when.";
}

}  // namespace kith
