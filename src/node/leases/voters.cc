#include "node/leases/voters.h"

#include <algorithm>
#include <set>

#include "node/store/work.h"

namespace kith {
namespace {

/// A voter that is away for longer is replaced, if there is anybody else.
constexpr Duration kVoterGone = std::chrono::minutes(10);
constexpr size_t kUsualVoters = 5;
constexpr const char* kVoterLabel = "io.kith.voter";  ///< of a node: yes, or no

std::string label_of(const NodeView& node) {
  const auto at = node.labels.find(kVoterLabel);
  return at == node.labels.end() ? std::string() : at->second;
}

/// Only one witness votes, so that witnesses are never a majority.
bool is_second_witness(const Context& ctx, const NodeId& node, const auto& voters) {
  const auto is_witness = [&](const NodeId& one) { return ctx.catalog.witness(one) != nullptr; };
  return is_witness(node) && std::ranges::any_of(voters, is_witness);
}

}  // namespace

std::string names_of(const Context& ctx, const VoterList& list) {
  std::string out;
  for (const NodeId& voter : list.voters)
    out += (out.empty() ? "" : ", ") +
           (voter == ctx.self() ? ctx.setup.name : ctx.catalog.name_of(voter));
  return out;
}

bool can_vote(const Context& ctx, const VoterList& list) {
  const auto here = std::count_if(list.voters.begin(), list.voters.end(),
                                  [&](const NodeId& node) { return present_voter(ctx, node); });
  return static_cast<size_t>(here) >= list.majority();
}

/// What this host would propose as the first list of a group; refused at once where a `Founding`
/// could be seen to come to nothing.
Result<std::vector<NodeId>> first_voters(const Context& ctx) {
  const std::vector<NodeView>& nodes = ctx.work.nodes();
  std::vector<NodeId> here;
  for (const NodeView& node : nodes)
    if (present_voter(ctx, node.id) && label_of(node) != "no") here.push_back(node.id);
  const std::string label = "io.kith.failover=majority: ";
  if (!ctx.life.synced)
    return fail(ErrorCode::kConflict,
                label + "this host has not synced with the cluster yet; try again in a moment");
  if (nodes.size() < kFewestVoters)
    return fail(ErrorCode::kConflict,
                label + "three hosts have to vote, and this cluster has " +
                    std::to_string(nodes.size()) +
                    ". With two, neither can tell a dead host from a network partition. Add a "
                    "witness with `kith invite --witness`");
  if (here.size() < kFewestVoters || here.size() * 2 <= nodes.size())
    return fail(ErrorCode::kConflict,
                label +
                    "choosing the first voters needs more than half of the hosts, and at least "
                    "three. Reachable hosts: " +
                    std::to_string(here.size()) + " of " + std::to_string(nodes.size()) +
                    ". Remove hosts that are gone for good with `kith node rm`");
  std::sort(here.begin(), here.end());
  std::vector<NodeId> voters;
  for (const NodeId& node : here)
    if (!is_second_witness(ctx, node, voters)) voters.push_back(node);
  if (voters.size() < kFewestVoters)
    return fail(
        ErrorCode::kConflict,
        label + "three hosts have to vote, and only one of them can be a witness. Add a host");
  voters.resize(voters.size() >= kUsualVoters ? kUsualVoters : kFewestVoters);
  return voters;
}

/// One voter more or less, where somebody asked for it by a node's label, a voter is gone, or there
/// are enough hosts for the usual number; empty: all is well. Who is lost goes after another came.
std::vector<NodeId> next_voters(const Context& ctx, const VoterList& list, Now now) {
  std::vector<NodeId> candidates;
  std::set<NodeId> wanted;
  std::set<NodeId> stays;
  for (const NodeView& node : ctx.work.nodes()) {
    const std::string label = label_of(node);
    if (label == "no") continue;
    const Member* member = ctx.members.find(node.id);
    const Catalog::Witness* witness = ctx.catalog.witness(node.id);
    const bool alive = witness != nullptr
                           ? witness->sight.up
                           : member != nullptr && member->state == MemberState::kAlive;
    const Instant since = witness != nullptr  ? std::min(witness->sight.since, now.mono)
                          : member != nullptr ? member->since
                                              : now.mono - kVoterGone;
    if (!list.has(node.id)) {
      // Who has just started grants nothing yet: with a voter away nobody would have a majority.
      if (!alive || now.mono - since < 2 * kLeaseTime) continue;
      candidates.insert(label == "yes" ? candidates.begin() : candidates.end(), node.id);
      if (label == "yes") wanted.insert(node.id);
      continue;
    }
    const bool gone = !present_voter(ctx, node.id) && now.mono - since >= kVoterGone;
    if (!gone) stays.insert(node.id);
  }
  std::vector<NodeId> spare;
  for (const NodeId& node : candidates)
    if (!is_second_witness(ctx, node, stays) && !is_second_witness(ctx, node, spare))
      spare.push_back(node);
  const bool asked = !spare.empty() && wanted.contains(spare.front());
  std::vector<NodeId> next = list.voters;
  const auto lost = std::find_if(next.begin(), next.end(),
                                 [&](const NodeId& voter) { return !stays.contains(voter); });
  const bool too_few = next.size() < kUsualVoters && next.size() + spare.size() >= kUsualVoters;
  const bool replaced = lost != next.end() && next.size() <= kUsualVoters;
  if (!spare.empty() && (asked || too_few || replaced) && next.size() < kMostVoters)
    next.push_back(spare.front());
  else if (lost != next.end() && next.size() > kFewestVoters)
    next.erase(lost);
  else
    return {};
  std::sort(next.begin(), next.end());
  return next;
}

}  // namespace kith
