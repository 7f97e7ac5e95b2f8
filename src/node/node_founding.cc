// Node: the first majority service, which waits until the hosts have agreed on its voters.

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/node.h"

namespace kith {
namespace {

bool asks_for_majority(std::string_view json) {
  if (json.find("io.kith.failover") == std::string_view::npos) return false;
  const auto spec = parse_service_spec(json);
  return spec && spec->failover == Failover::kMajority;
}

bool makes_majority_service(const Edit& edit) {
  if (const auto* create = std::get_if<CreateService>(&edit))
    return asks_for_majority(create->spec_json);
  const auto* restore = std::get_if<RestoreDocuments>(&edit);
  if (restore == nullptr || restore->dry_run) return false;
  return std::ranges::any_of(restore->backup->entries, [](const Backup::Entry& entry) {
    if (!entry.key.starts_with("service/")) return false;
    // Decoding every service of a large backup would stall the agent.
    if (entry.body.find("majority") == std::string::npos) return false;
    const auto doc = service_from_json(entry.body);
    return doc && doc->spec.failover == Failover::kMajority;
  });
}

}  // namespace

/// Where no voters can be proposed the edit itself is refused, with why.
bool Node::needs_voters(const Edit& edit) const {
  return makes_majority_service(edit) && usable_voters() == 0 && first_voters();
}

/// Of the group after the newest that is known here.
Founding& Node::founding() {
  const uint64_t id =
      Founding::after(leases_.empty() ? Founding::kNoGroup : leases_.begin()->first);
  if (!founding_ || founding_->id() != id)
    founding_.emplace(id, self(), setup_.boot, votes_kept_[id], rng_.split());
  return *founding_;
}

/// Other edits go on meanwhile.
void Node::await_voters(PendingEdit pending, Now now) {
  if (std::exchange(pending.voters_first, true)) {
    const std::string why = disk_fault_.empty() ? "its voters are gone; try again" : disk_fault_;
    return answer(pending.id,
                  fail(ErrorCode::kUnavailable, "not stored, nothing was changed: " + why));
  }
  awaiting_voters_.push_back(std::move(pending));
  if (awaiting_voters_.size() > 1) return;
  std::vector<NodeId> hosts;
  for (const NodeView& node : work_.nodes()) hosts.push_back(node.id);
  std::ranges::sort(hosts);
  LeaseEffects effects;
  founding().propose(std::move(hosts), *first_voters(), now.mono, effects);
  carry_out(effects, founding_->id(), now);
}

/// Lets what waited go on once there is a group, whoever founded it.
void Node::found_voters(Now now) {
  if (awaiting_voters_.empty()) return;
  std::optional<Founded> founded;
  if (usable_voters() == 0) {
    LeaseEffects effects;
    founding().advance(now.mono, effects);
    carry_out(effects, founding_->id(), now);
    founded = founding_->founded();
    if (!founded && founding_->proposing()) return;
  }
  std::vector<PendingEdit> waited = std::exchange(awaiting_voters_, {});
  if (founded || usable_voters() != 0) {
    edits_.insert(edits_.begin(), std::make_move_iterator(waited.begin()),
                  std::make_move_iterator(waited.end()));
    if (founded) edits_.push_front({0, WriteVoters{{founded->group, 0, founded->voters}}});
    return;
  }
  for (const PendingEdit& pending : waited)
    answer(pending.id, fail(ErrorCode::kUnavailable,
                            "io.kith.failover=majority: more than half of the " +
                                std::to_string(work_.nodes().size()) +
                                " hosts have to agree on the first voters, and too few did in "
                                "time; nothing was changed. See `kith status`, and try again"));
}

}  // namespace kith
