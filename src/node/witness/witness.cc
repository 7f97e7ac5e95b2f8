#include "node/witness/witness.h"

#include <algorithm>
#include <set>
#include <utility>

#include "gossip/announcement.h"
#include "lease/wire.h"

namespace kith::witness {
namespace {

constexpr const char* kLinkKeyRow = "link-key";
constexpr const char* kOutlineRow = "outline";

constexpr Duration kWitnessTick = std::chrono::seconds(1);
/// A member polls twice a second.
constexpr Duration kMemberSilence = std::chrono::seconds(2);
constexpr Duration kSessionSilence = std::chrono::seconds(10);
constexpr Duration kLongestDialPause = std::chrono::seconds(8);
constexpr Duration kDiskProbeEvery = std::chrono::seconds(10);
constexpr Duration kDiskHangs = std::chrono::seconds(15);
constexpr Duration kLongestFarewell = std::chrono::seconds(5);
constexpr size_t kMaxWrites = 16;

std::optional<ClusterKey> stored_link_key(const Setup& setup) {
  const auto row = setup.meta.find(kLinkKeyRow);
  ClusterKey key;
  if (row == setup.meta.end() || row->second.size() != key.secret.size()) return std::nullopt;
  std::ranges::copy(row->second, key.secret.begin());
  return key;
}

}  // namespace

Witness::Witness(Setup setup, Rng rng, Now now)
    : setup_(std::move(setup)),
      rng_(rng),
      enrolled_(stored_link_key(setup_).has_value()),
      keys_(stored_link_key(setup_).value_or(setup_.token)),
      links_(setup_.identity, keys_, cluster_id_of(setup_.cluster), *this),
      mailbox_(setup_.boot, setup_.meta),
      remembers_since_(now.mono - (enrolled_ ? Duration{} : kLeaseTime)),
      tick_at_(now.mono),
      dial_at_(now.mono),
      probe_at_(now.mono) {
  if (auto frame = decode_frame(setup_.meta[kOutlineRow]))
    if (auto* outline = std::get_if<Outline>(&*frame)) follow(std::move(*outline), now.mono);
}

// --- Streams -----------------------------------------------------------------------------------

void Witness::stream_accepted(uint64_t stream, Now now) {
  links_.accepted(stream, now, out_.streams);
}

void Witness::stream_connected(uint64_t stream, Now now) {
  links_.connected(stream, now, out_.streams);
}

void Witness::stream_data(uint64_t stream, ByteView bytes, Now now) {
  links_.data(stream, bytes, now, out_.streams);
}

void Witness::stream_closed(uint64_t stream, const Error& why, Now now) {
  links_.closed(stream, why, now);
}

void Witness::send(uint64_t stream, Frame frame) {
  links_.send(stream, encode(std::move(frame)), out_.streams);
}

/// A host that was removed still has the link key.
bool Witness::admits(const NodeId& peer, uint64_t key_id) const {
  return key_id == keys_.primary().id() &&
         (outline_.members.empty() ||
          std::ranges::count(outline_.members, peer, &Outline::Member::node) != 0);
}

void Witness::link_established(uint64_t stream, Now now) {
  if (!links_.make_tunnel(stream)) return links_.close(stream, out_.streams);
  sessions_[stream] = {links_.peer(stream), now.mono};
  send(stream, Hello{setup_.name, KITH_VERSION, setup_.address});
}

void Witness::link_lost(uint64_t stream, const Error& why, bool, Now) {
  sessions_.erase(stream);
  if (why.code != ErrorCode::kUnauthentic || stream % 2 == 0 || !refusal_.empty()) return;
  refusal_ = enrolled_ ? "it was removed, or the hosts that it reaches have yet to learn of it"
                       : "its invitation is used up, or was revoked by a restart of the agent that "
                         "gave it. A witness that has lost its disk needs a new one too";
}

void Witness::link_frame(uint64_t stream, ByteView bytes, Now now) {
  auto frame = decode_frame(bytes);
  if (!frame || !admits(links_.peer(stream), links_.key_id(stream)) ||
      std::holds_alternative<Enrolment>(*frame) == enrolled_)
    return;
  Session& session = sessions_.at(stream);
  if (enrolled_) {
    note_isolation(now.mono);
    heard_[session.member] = session.heard = now.mono;
  }
  std::visit(
      [&]<class One>(One& one) {
        if constexpr (requires { this->hear(stream, std::move(one), now); })
          this->hear(stream, std::move(one), now);
      },
      *frame);
}

bool Witness::hears(const NodeId& member, Instant now) const {
  const auto at = heard_.find(member);
  return at != heard_.end() && now < at->second + kMemberSilence;
}

/// The members dial too, since either side may be behind NAT.
void Witness::dial(Now now) {
  std::map<Endpoint, NodeId> missing;
  bool any = false;
  for (const auto& [node, address] : outline_.members)
    if (hears(node, now.mono))
      any = true;
    else if (!address.host.empty())
      missing[address] = node;
  if (any && missing.empty()) {
    dial_pause_ = {};
    return;
  }
  if (now.mono < dial_at_) return;
  dial_pause_ = std::clamp(2 * dial_pause_, kWitnessTick, kLongestDialPause);
  dial_at_ = now.mono + dial_pause_;
  if (!any)
    for (const Endpoint& seed : setup_.seeds) missing.try_emplace(seed);
  for (const auto& [address, node] : missing)
    (void)links_.open(address, node, LinkPurpose::kPing, keys_, now, out_.streams);
  const Endpoint own{setup_.lan_address(), setup_.address.port};
  if (own.host.empty()) return;
  const Bytes plain =
      encode_announcement({setup_.identity.id(), setup_.boot, ++announcements_, own});
  out_.datagrams.push_back(
      {{kBroadcastHost, own.port},
       seal_announcement(plain, keys_.primary(), cluster_id_of(setup_.cluster))});
}

void Witness::stop(Now now) {
  stops_by_ = std::min(stops_by_, now.mono + kLongestFarewell);
  for (const auto& [stream, session] : sessions_) send(stream, Nudge{});
}

NodeEffects Witness::advance(Now now) {
  links_.advance(now, out_.streams);
  const auto holds_on = [&](const Outline::Member& member) {
    return hears(member.node, now.mono) && !let_go_.contains(member.node);
  };
  if (stops_by_ != kNever &&
      (now.mono >= stops_by_ || std::ranges::none_of(outline_.members, holds_on)))
    out_.stop = "";
  if (now.mono >= tick_at_) {
    tick_at_ = now.mono + kWitnessTick;
    std::erase_if(sessions_, [&](const auto& one) {
      if (now.mono < one.second.heard + kSessionSilence) return false;
      links_.close(one.first, out_.streams);
      return true;
    });
    dial(now);
    if (now.mono >= probe_at_ && writes_.empty()) {
      probe_at_ = now.mono + kDiskProbeEvery;
      write({}, now.mono, [](Now) {});
      // Only a write that changes something shows that this fault is over.
      if (const std::string time = std::to_string(now.wall.ms); !write_fault_.empty())
        write({{"probe", Bytes(time.begin(), time.end())}}, now.mono, [](Now) {});
    }
  }
  return std::exchange(out_, {});
}

// --- Disk --------------------------------------------------------------------------------------

/// Without rows it only probes the disk. What fails is asked for again.
void Witness::write(Mailbox::Rows rows, Instant now, std::function<void(Now)> then) {
  if (writes_.size() >= kMaxWrites) return;
  writes_[++last_write_] = {now, rows.empty(), std::move(then)};
  out_.persists.emplace_back(Persist{last_write_, {}}).batch.meta = std::move(rows);
}

void Witness::written(uint64_t persist, const Status& status, Now now) {
  const Write done = std::move(writes_.extract(persist).mapped());
  (done.probes ? probe_fault_ : write_fault_) = status ? "" : status.error().message;
  status ? done.then(now) : void(probe_at_ = now.mono + kDiskProbeEvery);
}

std::string Witness::store_fault(Instant now) const {
  if (!writes_.empty() && now >= writes_.begin()->second.began + kDiskHangs)
    return "its disk hangs";
  if (!probe_fault_.empty()) return probe_fault_;
  return write_fault_.empty() ? mailbox_fault_ : write_fault_;
}

// --- Frames ------------------------------------------------------------------------------------

void Witness::hear(uint64_t, Enrolment enrolment, Now now) {
  refusal_ = std::move(enrolment.refusal);
  if (!refusal_.empty()) return;
  const ClusterKey key = enrolment.link_key;
  write({{kLinkKeyRow, {key.secret.begin(), key.secret.end()}}}, now.mono, [this, key](Now at) {
    if (std::exchange(enrolled_, true)) return;
    keys_ = KeyRing(key);
    for (const auto& [stream, session] : std::exchange(sessions_, {}))
      links_.close(stream, out_.streams);
    tick_at_ = dial_at_ = at.mono;
    dial_pause_ = {};
  });
}

void Witness::hear(uint64_t, Outline outline, Now now) {
  follow(std::move(outline), now.mono);
  const Bytes row = encode(outline_);
  if (row != setup_.meta[kOutlineRow])
    write({{kOutlineRow, row}}, now.mono, [this, row](Now) { setup_.meta[kOutlineRow] = row; });
}

/// The sender may be behind another member, so nothing that it leaves out is forgotten.
void Witness::follow(Outline outline, Instant now) {
  std::set<NodeId> gone(outline_.gone.begin(), outline_.gone.end());
  gone.insert(outline.gone.begin(), outline.gone.end());
  std::map<NodeId, Endpoint> members;
  for (const Outline* one : {&outline_, &outline})
    for (const auto& [node, address] : one->members)
      if (!gone.contains(node) && (!members.contains(node) || !address.host.empty()))
        members[node] = address;
  outline_ = {outline.name, {}, {}, {gone.begin(), gone.end()}};
  for (const auto& [node, address] : members) outline_.members.push_back({node, address});
  for (const auto& [group, number, voters] : outline.voters) {
    const VoterList list{number, voters};
    const Leases::Voter self{group, setup_.identity.id(), setup_.boot, remembers_since_};
    leases_.try_emplace(group, self, list, setup_.meta[voters_key(group)], rng_.split(), now)
        .first->second.adopt(list, now);
  }
  for (const auto& [group, leases] : leases_)
    outline_.voters.push_back({group, leases.list().number, leases.list().voters});
}

void Witness::hear(uint64_t stream, Poll poll, Now now) {
  refusal_.clear();
  if (poll.lets_go && stops_by_ != kNever) let_go_.insert(sessions_.at(stream).member);
  if (!poll.deposits.empty() && writes_.empty()) {
    const auto rows = mailbox_.accept(poll);
    mailbox_fault_ = rows ? "" : rows.error().message;
    if (rows && !rows->empty())
      write(*rows, now.mono, [this, stored = *rows](Now) mutable {
        mailbox_.stored(std::move(stored));
        for (const auto& [other, session] : sessions_) send(other, Nudge{});
      });
  }
  Answer answer;
  mailbox_.read(poll.read, answer);
  answer.other_side = !sides_.counts_for(sessions_.at(stream).member, std::move(poll.reaches),
                                         poll.primaries, now.mono);
  answer.silent = std::ranges::any_of(leases_, [&](const auto& one) {
    return one.second.list().has(setup_.identity.id()) && !one.second.grants(now.mono);
  });
  for (const auto& [node, address] : outline_.members)
    if (hears(node, now.mono)) answer.hears.push_back(node.short_id());
  answer.writing = !writes_.empty();
  answer.stops = stops_by_ != kNever;
  answer.store_fault = store_fault(now.mono);
  send(stream, std::move(answer));
}

/// It never asks, so all that it says answers the sender.
void Witness::hear(uint64_t stream, LeaseFrame frame, Now now) {
  const auto message = decode_lease_message(frame.message);
  if (!message) return;
  const NodeId from = sessions_.at(stream).member;
  const uint64_t next_group =
      Founding::after(leases_.empty() ? Founding::kNoGroup : leases_.begin()->first);
  LeaseEffects effects;
  if (const auto at = leases_.find(message->group); at != leases_.end()) {
    at->second.hear(from, *message, now.mono, effects);
  } else if (message->group == next_group) {
    if (!founding_ || founding_->id() != next_group)
      founding_.emplace(next_group, setup_.identity.id(), setup_.boot,
                        setup_.meta[voters_key(next_group)], rng_.split());
    founding_->hear(from, *message, now.mono, effects);
  }
  const auto reply = [this, stream](const std::vector<LeaseSend>& all) {
    for (const LeaseSend& one : all) send(stream, LeaseFrame{kith::encode(one.message)});
  };
  reply(effects.sends);
  const std::string row = voters_key(message->group);
  for (const LeaseEffects::Keep& keep : effects.keeps)
    if (setup_.meta[row] == keep.state)
      reply(keep.then);
    else
      write({{row, keep.state}}, now.mono, [this, row, keep, reply](Now) {
        setup_.meta[row] = keep.state;
        reply(keep.then);
      });
}

void Witness::note_isolation(Instant now) {
  const auto answers = [&](const NodeId& voter) {
    return voter == setup_.identity.id() || hears(voter, now);
  };
  for (auto& [group, leases] : leases_)
    if (std::cmp_less(std::ranges::count_if(leases.list().voters, answers),
                      leases.list().majority()))
      leases.cut_off(now);
}

Standing Witness::standing(Now now) const {
  Standing out{outline_.name.empty() ? setup_.name : outline_.name, enrolled_};
  out.votes = std::ranges::any_of(
      leases_, [&](const auto& one) { return one.second.list().has(setup_.identity.id()); });
  for (const auto& [node, address] : outline_.members)
    out.members.push_back({address, hears(node, now.mono)});
  const bool is_alone = std::ranges::none_of(out.members, &Standing::Member::connected);
  out.refused = is_alone && !refusal_.empty();
  out.votes = out.votes && !out.refused;
  for (const auto& [address, connected] : out.members)
    if (!connected && !is_alone)
      out.warnings.push_back("this witness does not reach the host " + address.text() +
                             ". If that is up, open TCP port " +
                             std::to_string(setup_.address.port) + " there or here");
  if (is_alone)
    out.warnings.push_back(
        refusal_.empty()
            ? "this witness reaches no host of the cluster. If they are up, open TCP port " +
                  std::to_string(setup_.address.port) + " on the hosts or here"
            : "the cluster refuses this witness: " + refusal_ +
                  ". Run `kith invite --witness` on a host of the cluster, and `kith install "
                  "--witness --join -` here");
  if (const std::string fault = store_fault(now.mono); !fault.empty())
    out.warnings.push_back("this witness cannot store changes: " + fault);
  return out;
}

}  // namespace kith::witness
