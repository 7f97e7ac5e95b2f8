// Node: applies the decisions of Compatibility to streams and edits.

#include <utility>

#include "node/node.h"

namespace kith {

/// False if the frame is used up: it was a greeting, or its sender is refused.
bool Node::screen_frame(uint64_t stream, ByteView frame, Now now) {
  const NodeId peer = links_.peer(stream);
  const bool greeting = frame[0] == kGreetingFrame;
  // A peer that begins with any other frame is kith 0.1.0.
  std::optional<Greeting>& said = talks_[stream].greeting;
  if (!said) said = greeting ? decode_greeting(frame.subspan(1)).value_or(Greeting{}) : Greeting{};
  // For every frame: what the peer said on this stream outranks gossip about an earlier start.
  compatibility_.learn(peer, *said, now.mono);
  if (!compatibility_.refuses(peer)) return !greeting;

  // A caller that reads greetings hangs up by itself: a reset from here would discard our greeting,
  // and with it the reason. kith 0.1.0 gives its name only after its keyring digest.
  const bool just_called = links_.purpose(stream) == LinkPurpose::kServe && !talks_[stream].session;
  const bool reads_greetings = said->capabilities.max_protocol >= kProtocolWithFeatures;
  if (just_called && (reads_greetings || frame[0] == kRingFrame)) return false;
  if (const auto message = decode_message(frame.subspan(1)); frame[0] == kMessageFrame && message)
    for (const Rumor& rumor : message->rumors)
      if (const auto* alive = std::get_if<MemberRumor>(&rumor); alive && alive->subject == peer)
        compatibility_.learn(peer, {alive->name, said->capabilities, said->in_use}, now.mono);
  end_tunnels_with(peer, compatibility_.refusal(peer));
  links_.drop_peer(peer, now, out_.streams);
  return false;
}

void Node::skip_record(const std::string& key) {
  compatibility_.skipped(key);
  dirty_ = true;
}

Status Node::may_write(const std::string& key, std::string_view body) const {
  std::set<NodeId> others;
  if (!required_features(body).empty()) {
    if (!synced_)
      return fail(ErrorCode::kUnavailable,
                  "this agent does not know the versions of the other nodes yet. Try again in a "
                  "few seconds");
    for (const auto& [node, entry] : catalog_.roster()) others.insert(node);
    for (const Peer& peer : swim_.peers()) others.insert(peer.id);
    others.erase(self());
  }
  return compatibility_.check_write(key, body, others);
}

Result<Drafted> Node::compatible(Result<Drafted> drafted, const DocStore& docs) const {
  if (!drafted) return drafted;
  const Document* before = docs.find(drafted->key);
  drafted->body = with_required_features(drafted->key, std::move(drafted->body),
                                         before == nullptr ? std::string_view() : before->body);
  const Status allowed = drafted->remove ? compatibility_.check_removal(drafted->key, docs)
                                         : may_write(drafted->key, drafted->body);
  if (!allowed) return fail(allowed.error());
  return drafted;
}

/// Datagrams reach peers whose version is not known yet. A document that requires a feature is
/// therefore only offered, and fetched over a stream after the greetings.
bool Node::streams_only(ByteView envelope) {
  if (as_text(envelope).find("\"requires\"") == std::string_view::npos) return false;
  const auto document = decode_document(envelope);
  return document && !required_features(document->body).empty();
}

}  // namespace kith
