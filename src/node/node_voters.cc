// Node: who votes on leases.

#include <algorithm>

#include "node/node.h"

namespace kith {
namespace {

constexpr Duration kVotersPause = std::chrono::seconds(10);
/// A voter that is away for longer is replaced, if there is anybody else.
constexpr Duration kVoterGone = std::chrono::minutes(10);
constexpr size_t kUsualVoters = 5;
constexpr const char* kVoterLabel = "io.kith.voter";  ///< of a node: yes, or no

std::string label_of(const NodeView& node) {
  const auto at = node.labels.find(kVoterLabel);
  return at == node.labels.end() ? std::string() : at->second;
}

}  // namespace

std::string Node::names_of(const VoterList& list) const {
  std::string out;
  for (const NodeId& voter : list.voters)
    out += (out.empty() ? "" : ", ") + (voter == self() ? setup_.name : catalog_.name_of(voter));
  return out;
}

bool Node::present_voter(const NodeId& node) const {
  const Member* member = swim_.find(node);
  return node == self() || (member != nullptr && member->present());
}

bool Node::can_vote(const VoterList& list) const {
  const auto here = std::count_if(list.voters.begin(), list.voters.end(),
                                  [this](const NodeId& node) { return present_voter(node); });
  return static_cast<size_t>(here) >= list.majority();
}

bool Node::votes() const {
  return std::any_of(leases_.begin(), leases_.end(),
                     [this](const auto& one) { return one.second.list().has(self()); });
}

/// So many of them were removed from the cluster that the rest is no majority. To be out of reach
/// is not enough: beyond a cut they go on granting leases.
bool Node::given_up(const VoterList& list) const {
  const auto left = std::ranges::count_if(list.voters, [this](const NodeId& node) {
    return present_voter(node) || catalog_.roster().contains(node);
  });
  return static_cast<size_t>(left) < list.majority();
}

/// The group that a new service gets; 0: one has to be made first. The same on both sides of a cut,
/// since another service of its name may run on the other.
uint64_t Node::usable_voters() const {
  if (leases_.empty() || given_up(leases_.begin()->second.list())) return 0;
  return leases_.begin()->first;
}

/// What this host would propose as the first list of a group; refused at once where a `Founding`
/// could be seen to come to nothing.
Result<std::vector<NodeId>> Node::first_voters() const {
  const std::vector<NodeView>& nodes = work_.nodes();
  std::vector<NodeId> here;
  for (const NodeView& node : nodes)
    if (present_voter(node.id) && label_of(node) != "no") here.push_back(node.id);
  const std::string label = "io.kith.failover=majority: ";
  if (!synced_)
    return fail(ErrorCode::kConflict,
                label + "this host does not know yet what the others know; try again in a moment");
  if (nodes.size() < kFewestVoters)
    return fail(ErrorCode::kConflict,
                label + "three hosts have to vote, and this cluster has " +
                    std::to_string(nodes.size()) +
                    ": of two, neither can tell whether the other is dead or cut off. Add a "
                    "witness: any machine that runs kith with `engine: {docker: none}`");
  if (here.size() < kFewestVoters || here.size() * 2 <= nodes.size())
    return fail(ErrorCode::kConflict,
                label +
                    "the first voters are chosen by more than half of the hosts, at least three, "
                    "and in reach are " +
                    std::to_string(here.size()) + " of " + std::to_string(nodes.size()) +
                    "; `kith node rm` those that are gone for good");
  std::sort(here.begin(), here.end());
  here.resize(here.size() >= kUsualVoters ? kUsualVoters : kFewestVoters);
  return here;
}

/// One voter more or less, where somebody asked for it by a node's label, a voter is gone, or there
/// are enough hosts for the usual number; empty: all is well. Who is lost goes after another came.
std::vector<NodeId> Node::next_voters(const VoterList& list, Now now) const {
  std::vector<NodeId> spare;
  bool asked = false;
  std::set<NodeId> stays;
  for (const NodeView& node : work_.nodes()) {
    const std::string label = label_of(node);
    if (label == "no") continue;
    const Member* member = swim_.find(node.id);
    if (!list.has(node.id)) {
      // Who has just started grants nothing yet: with a voter away nobody would have a majority.
      if (member == nullptr || member->state != MemberState::kAlive ||
          now.mono - member->since < 2 * kLeaseTime)
        continue;
      spare.insert(label == "yes" ? spare.begin() : spare.end(), node.id);
      asked = asked || label == "yes";
      continue;
    }
    const bool gone =
        !present_voter(node.id) && (member == nullptr || now.mono - member->since >= kVoterGone);
    if (!gone) stays.insert(node.id);
  }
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

/// The first of the voters that are here sees to the list, and to its document.
void Node::tend_voters(Now now) {
  if (!synced_ || leaving_ || now.mono < voters_not_before_) return;
  voters_not_before_ = now.mono + kVotersPause;
  if (votes_ != votes()) publish_info(now);
  for (auto& [group, leases] : leases_) {
    const VoterList& list = leases.list();
    const auto first = std::find_if(list.voters.begin(), list.voters.end(),
                                    [this](const NodeId& node) { return present_voter(node); });
    if (first == list.voters.end() || *first != self()) continue;
    if (voters_on_record_[group] < list.number)
      (void)edit(WriteVoters{{group, list.number, list.voters}});
    const std::vector<NodeId> next = next_voters(list, now);
    if (next.empty() || leases.proposing()) continue;
    LeaseEffects effects;
    (void)leases.propose(next, now.mono, effects);
    carry_out(effects, group, now);
  }
}

/// For people; `waits`: no copy runs.
std::string Node::lease_words(const ServiceDoc& service, bool waits) const {
  const auto at = leases_.find(service.voters);
  if (at == leases_.end()) return "waits for its lease: its voters are not known here yet";
  const VoterList& list = at->second.list();
  const std::string names = names_of(list);
  if (!can_vote(list))
    return "needs a lease from " + std::to_string(list.majority()) + " of its voters (" + names +
           "), and fewer are in reach; if they are gone for good, `kith node rm` them, then remove "
           "the service and create it anew";
  if (waits)
    return "waits for its lease from its voters (" + names +
           "): whoever had it before may run it for 20 s more";
  return "it has a lease from its voters (" + names + ")";
}

}  // namespace kith
