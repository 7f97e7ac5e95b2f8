#include "node/peers/invitations.h"

#include <algorithm>
#include <utility>

#include "gossip/hello.h"
#include "node/store/keys.h"
#include "node/store/replica.h"

namespace kith {

Status Invitations::issue(const ClusterKey& token, std::string text, Duration ttl,
                          Endpoint witness_at, Now now) {
  if (ttl <= Duration{} || ttl > kMaxTtl)
    return fail(ErrorCode::kInvalid, "an invitation must last from 1 second to 7 days");
  if (text.empty() || text.size() > kMaxText)
    return fail(ErrorCode::kInvalid,
                "an invitation's text must have 1 to " + std::to_string(kMaxText) + " bytes");
  if (find(token.id()) != nullptr || ctx_.keys.wire().find(token.id()) != nullptr)
    return fail(ErrorCode::kConflict, "this token is in use; draw a new one");
  if (invitations_.size() == kMaxInvitations) {
    const auto spent = std::ranges::find_if(invitations_, [&](const Invitation& one) {
      return judge(one, now) != InvitationAnswer::kGranted;
    });
    if (spent == invitations_.end())
      return fail(ErrorCode::kTooLarge,
                  "this host has " + std::to_string(kMaxInvitations) +
                      " open invitations, which is the limit. Restart its agent to revoke them");
    invitations_.erase(spent);
  }
  invitations_.push_back({token, std::move(text), now.mono + ttl, ctx_.keys.ring().primary_id(),
                          std::move(witness_at)});
  has_news_ = true;
  return {};
}

void Invitations::each_for_witness(
    Now now, const std::function<void(const ClusterKey&, const Endpoint&)>& visit) const {
  for (const Invitation& one : invitations_)
    visit(witness_token(one.token),
          judge(one, now) == InvitationAnswer::kGranted ? one.witness_at : Endpoint{});
}

std::string Invitations::spend_on_witness(const ClusterKey& token, const NodeId& witness, Now now) {
  for (Invitation& one : invitations_) {
    if (witness_token(one.token) != token) continue;
    const InvitationAnswer answer = judge(one, now);
    if (answer == InvitationAnswer::kExpired) return "its invitation has expired";
    if (answer == InvitationAnswer::kGranted) one.text.clear(), one.witness = witness;
    // Not again after a removal, which leaves a tombstone.
    if (one.witness == witness && !ctx_.store.docs().removed(WitnessDoc{token.id()}.key()))
      return {};
  }
  return "its invitation is used up, or was revoked by a change of the cluster key";
}

Invitations::Invitation* Invitations::find(uint64_t token_id) {
  const auto at = std::ranges::find_if(
      invitations_, [&](const Invitation& one) { return one.token.id() == token_id; });
  return at == invitations_.end() ? nullptr : &*at;
}

InvitationAnswer Invitations::judge(const Invitation& invitation, Now now) const {
  const SharedRing& ring = ctx_.keys.ring();
  if (invitation.text.empty()) return InvitationAnswer::kUsed;
  if (now.mono >= invitation.expires) return InvitationAnswer::kExpired;
  if (invitation.cluster_key != ring.primary_id() || ring.rotating())
    return InvitationAnswer::kRevoked;
  return InvitationAnswer::kGranted;
}

void Invitations::accepted(uint64_t stream) {
  if ((!invitations_.empty() || !ctx_.catalog.witness_docs().empty()) &&
      streams_.links().alive(stream))
    callers_.try_emplace(stream);
}

void Invitations::data(uint64_t stream, ByteView bytes, Now now) {
  const auto at = callers_.find(stream);
  if (at == callers_.end()) return streams_.links().data(stream, bytes, now, ctx_.out.streams);
  Caller& caller = at->second;
  if (caller.channel) return shake_hands(stream, *caller.channel, bytes, now);
  caller.hello.insert(caller.hello.end(), bytes.begin(), bytes.end());
  const auto key_id = key_id_of_hello(caller.hello);
  if (!key_id) return;
  const Bytes hello = std::move(caller.hello);
  const Invitation* invitation = find(*key_id);
  if (invitation == nullptr) {
    callers_.erase(at);
    if (!divert_(stream, *key_id, hello, now))
      streams_.links().data(stream, hello, now, ctx_.out.streams);
    return;
  }
  caller.channel = SecureChannel::server(ctx_.setup.identity, KeyRing(invitation->token),
                                         cluster_id_of(ctx_.setup.cluster));
  shake_hands(stream, *caller.channel, hello, now);
}

void Invitations::shake_hands(uint64_t stream, SecureChannel& channel, ByteView bytes, Now now) {
  std::vector<Bytes> ignored;
  Bytes reply;
  if (!channel.receive(bytes, ignored, reply)) return streams_.close(stream);
  if (!reply.empty()) ctx_.out.streams.emplace_back(StreamWrite{stream, std::move(reply)});
  // Not before: a hello alone may be a replay.
  if (!channel.established()) return;
  if (Invitation* invitation = find(channel.key_id()))
    if (auto sealed = channel.seal(redeem(stream, *invitation, now)))
      ctx_.out.streams.emplace_back(StreamWrite{stream, std::move(*sealed)});
  streams_.close(stream);
}

Bytes Invitations::redeem(uint64_t stream, Invitation& invitation, Now now) {
  const InvitationAnswer answer = judge(invitation, now);
  std::string frame(1, static_cast<char>(answer));
  if (answer == InvitationAnswer::kGranted) {
    frame += std::exchange(invitation.text, {});
    const std::string& source = streams_.source(stream);
    ctx_.events.note("cluster", "invitation", {}, ctx_.setup.name,
                     "a single-use invitation of " + ctx_.setup.name + " was used" +
                         (source.empty() ? "" : " from " + source),
                     now);
  }
  return {frame.begin(), frame.end()};
}

}  // namespace kith
