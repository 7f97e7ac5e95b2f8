#include "node/peers/identity_check.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "base/command_options.h"
#include "node/peers/member_events.h"
#include "node/store/disk_queue.h"

namespace kith {
namespace {

/// Words: the IP address and the hardware addresses of the machine that last held the identity.
constexpr const char* kMachineMeta = "machine";
/// Words: the address and, after 0.5.0, the name of the agent to which this one has yielded.
constexpr const char* kYieldedMeta = "yielded";

std::vector<std::string> words_of_row(const NodeSetup& setup, const char* key) {
  std::vector<std::string> words;
  const auto row = setup.loaded.meta.find(key);
  if (row == setup.loaded.meta.end()) return words;
  std::istringstream text{std::string(as_text(row->second))};
  for (std::string word; text >> word;) words.push_back(word);
  return words;
}

std::vector<std::string> machine_of(const NodeSetup& setup) {
  std::vector<std::string> words{setup.address.host};
  words.insert(words.end(), setup.hardware.begin(), setup.hardware.end());
  return words;
}

}  // namespace

Tenure tenure_at_start(const NodeSetup& setup) {
  if (setup.confirmed || setup.new_identity) return Tenure::kHeld;
  if (setup.loaded.meta.contains(kYieldedMeta)) return Tenure::kYielded;
  const std::vector<std::string> before = words_of_row(setup, kMachineMeta);
  const std::vector<std::string> now = machine_of(setup);
  // Without hardware addresses, a new address from DHCP would look like another machine.
  const bool moved = before.size() > 1 && now.size() > 1 &&
                     std::ranges::find_first_of(before, now) == before.end();
  return moved ? Tenure::kProbation : Tenure::kHeld;
}

IdentityCheck::IdentityCheck(Context& ctx, Streams& streams,
                             std::function<void(Tenure, Now)> changed)
    : ctx_(ctx), streams_(streams), changed_(std::move(changed)) {
  const NodeSetup& setup = ctx_.setup;
  for (const char* key : {kMachineMeta, kYieldedMeta})
    if (const auto words = words_of_row(setup, key); !words.empty()) original_ = words.front();
  if (const auto words = words_of_row(setup, kYieldedMeta); words.size() > 1)
    rival_name_ = words[1];
  if (ctx_.life.tenure == Tenure::kProbation)
    ctx_.events.note("node", "moved", ctx_.self().docker_id(), setup.name, notice(), ctx_.now);
  const bool outdated =
      setup.loaded.meta.contains(kYieldedMeta) ||
      (!setup.hardware.empty() && words_of_row(setup, kMachineMeta) != machine_of(setup));
  if (ctx_.life.tenure == Tenure::kHeld && outdated) store(Tenure::kHeld);
}

void IdentityCheck::store(Tenure tenure) {
  if (tenure == Tenure::kYielded) {
    const std::string rival = original_ + " " + rival_name_;
    return ctx_.disk.stage_meta(kYieldedMeta, Bytes(rival.begin(), rival.end()));
  }
  std::string text;
  for (const std::string& word : machine_of(ctx_.setup)) text += word + " ";
  ctx_.disk.stage_meta(kMachineMeta, Bytes(text.begin(), text.end()));
  ctx_.disk.stage_meta(kYieldedMeta, {});
}

void IdentityCheck::introduce(const NodeId& peer, Introduction& introduction) const {
  if (const Member* member = ctx_.members.find(peer); member != nullptr && member->present())
    introduction.alive_at = member->address.host;
  if (ctx_.life.tenure != Tenure::kHeld) introduction.copy_at = ctx_.setup.address.host;
}

// --- Probation ---------------------------------------------------------------------------------

std::vector<Peer> IdentityCheck::other_hosts() const {
  std::vector<Peer> others;
  for (const auto& [id, member] : ctx_.members.members())
    if (id != ctx_.self()) others.push_back({id, member.address});
  return others;
}

/// By the documents on this disk, which are as old as its data.
bool IdentityCheck::has_data() const {
  const auto copies = ctx_.catalog.copies().find(ctx_.self());
  if (copies != ctx_.catalog.copies().end() && !copies->second->copies.empty()) return true;
  const auto storage = ctx_.catalog.storage().find(ctx_.self());
  return storage != ctx_.catalog.storage().end() &&
         (!storage->second->anonymous.empty() ||
          std::ranges::any_of(storage->second->items,
                              [](const auto& item) { return item.second.used != 0; }));
}

void IdentityCheck::greeted(const std::optional<Introduction>& theirs, const Endpoint& dialled,
                            Now now) {
  if (ctx_.life.tenure != Tenure::kProbation) return;
  if (!dialled.none()) last_peer_ = dialled;
  alive_at_ = theirs ? theirs->alive_at : std::string();
  if (!alive_at_.empty())
    quiet_since_.reset();
  else if (!quiet_since_)
    quiet_since_ = now.mono;
  else if (now.mono - *quiet_since_ >= kProbation && !has_data())
    take_identity(now);
}

void IdentityCheck::advance(Now now) {
  if (now.mono < next_ask_) return;
  if (ctx_.life.tenure != Tenure::kProbation) {
    // The peer has refused the stream on which the probation ended.
    if (ctx_.life.tenure == Tenure::kHeld && !last_peer_.none() &&
        streams_.dial(last_peer_, {}, LinkPurpose::kSync, now) != 0)
      last_peer_ = {};
    return;
  }
  next_ask_ = now.mono + kAskInterval;
  const std::vector<Peer> others = other_hosts();
  if (others.empty() && alive_at_.empty() && now.mono - ctx_.life.started >= kProbation)
    return take_identity(now);
  for (const std::string& host : {original_, alive_at_})
    if (!host.empty() && host != ctx_.setup.address.host)
      streams_.dial({host, ctx_.setup.address.port}, ctx_.self(), LinkPurpose::kSync, now);
  if (!last_peer_.none()) streams_.dial(last_peer_, {}, LinkPurpose::kSync, now);
  if (others.empty()) return;
  const Peer& peer = others[ctx_.rng.below(others.size())];
  streams_.dial(peer.address, peer.id, LinkPurpose::kSync, now);
}

void IdentityCheck::take_identity(Now now) {
  store(Tenure::kHeld);
  next_ask_ = now.mono;
  ctx_.events.note("node", "moved", ctx_.self().docker_id(), ctx_.setup.name,
                   "no other agent has this node's identity, so this machine takes its place", now);
  changed_(Tenure::kHeld, now);
}

void IdentityCheck::yield_to(const MemberRumor& alive, Now now) {
  if (ctx_.life.tenure == Tenure::kYielded) return;
  original_ = alive.address.host;
  rival_name_ = alive.name;
  store(Tenure::kYielded);
  changed_(Tenure::kYielded, now);
}

// --- Reports -----------------------------------------------------------------------------------

std::string IdentityCheck::original_name() const {
  if (!rival_name_.empty()) return rival_name_;
  // This agent's own records have its own name, but it does not enrol while it is on probation.
  const auto entry = ctx_.catalog.roster().find(ctx_.self());
  return entry == ctx_.catalog.roster().end() ? ctx_.setup.name : entry->second.name;
}

std::string IdentityCheck::notice() const {
  if (ctx_.life.tenure == Tenure::kHeld) return {};
  const std::string& options = ctx_.setup.command_options;
  const std::string name = original_name();
  const std::string confirm = suggested("`kith confirm`", options);
  const std::string fix =
      "make this host a new, empty one, run " + suggested("`kith reset`", options) +
      "; its volumes and containers stay. If the original is gone for good, run " + confirm;
  if (ctx_.life.tenure == Tenure::kYielded)
    return "this host is a copy of " + name + ": the agent at " + original_ +
           " has the same identity, and stays. No task runs here. To " + fix +
           ". If this host is the original, its data may be the newer: switch the other one off, "
           "and run " +
           confirm + " here";
  const bool asks = has_data() && !other_hosts().empty();
  const std::string until =
      asks ? "you say which of the two counts" : "the cluster shows that the original is gone";
  const std::string state = !alive_at_.empty() ? "The cluster still sees it alive at " + alive_at_
                            : !quiet_since_ && !other_hosts().empty()
                                ? "No other host has answered yet"
                            : asks ? "The original may only be switched off, and have newer data"
                                   : "That takes about 30 s";
  return "this data_dir comes from another machine, " + name + " at " + original_ +
         ". No task starts here until " + until + ". " + state + ". To " + fix;
}

std::string IdentityCheck::warning(const NodeId& node, const Copy& copy) const {
  const std::string name = member_name(ctx_, node);
  return "two agents run with the identity of " + name + ": a copy of that host has started at " +
         copy.host + ". " + name + " stays, and the copy runs no task. Run `kith reset` on the " +
         "copy to make it a new host";
}

void IdentityCheck::copy_seen(const NodeId& node, const std::string& host, Now now) {
  const Member* member = ctx_.members.find(node);
  if (ctx_.life.tenure != Tenure::kHeld || member == nullptr || !member->present()) return;
  std::erase_if(copies_,
                [&](const auto& one) { return now.mono - one.second.seen >= kCopyMemory; });
  const auto known = copies_.find(node);
  if (known == copies_.end() && copies_.size() >= kMaxCopies) return;
  const Copy copy{host, now.mono};
  if (known == copies_.end() || known->second.host != host) {
    ctx_.events.note("node", "identity clash", node.docker_id(), member->name, warning(node, copy),
                     now);
    ctx_.pass.request();
  }
  copies_.insert_or_assign(node, copy);
}

void IdentityCheck::member_arrived(const NodeId& node) {
  const Member* member = ctx_.members.find(node);
  if (member == nullptr) return;
  std::erase_if(copies_, [&](const auto& copy) {
    return copy.first != node && copy.second.host == member->address.host;
  });
}

void IdentityCheck::report(StatusReport& report) const {
  if (ctx_.life.tenure != Tenure::kHeld) return report.warn_here("host_copied", {}, notice());
  for (const auto& [node, seen] : copies_) {
    const Copy& copy = seen;  // a structured binding cannot be captured
    const Member* original = ctx_.members.find(node);
    const auto is_there = [&](const Peer& peer) { return peer.address.host == copy.host; };
    if (original != nullptr && original->present() && ctx_.now.mono - copy.seen < kCopyMemory &&
        std::ranges::none_of(ctx_.members.peers(), is_there))
      report.warn_here("identity_clash", original->name, warning(node, copy));
  }
}

}  // namespace kith
