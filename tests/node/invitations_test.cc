#include "node/peers/invitations.h"

#include "alone.h"

namespace kith::test::invitations_test {

using namespace std::chrono_literals;
using enum InvitationAnswer;

/// A host that redeems a token at `issuer`, and whose bytes arrive one by one.
struct Joiner {
  Joiner(Alone& at, uint64_t number, const ClusterKey& token)
      : issuer(at),
        stream(number),
        channel(
            SecureChannel::client(self, KeyRing(token), cluster_id_of("test"), at.node->self())) {
    issuer.node->stream_accepted(stream, issuer.now(), issuer.out);
    last = exchange(channel.start());
  }

  /// Returns what it has to send next.
  Bytes exchange(const Bytes& bytes) {
    NodeEffects out;
    for (const uint8_t& byte : bytes)
      issuer.node->stream_data(stream, {&byte, 1}, issuer.now(), out);
    Bytes next;
    for (const StreamCommand& command : out.streams) {
      if (const auto* write = std::get_if<StreamWrite>(&command))
        REQUIRE(channel.receive(write->bytes, frames, next));
      closed = closed || std::holds_alternative<StreamClose>(command);
    }
    return next;
  }
  /// Sends the handshake's last message. Returns the only frame.
  std::string finish() {
    (void)exchange(last);
    REQUIRE(closed);
    REQUIRE(frames.size() == 1);
    return std::string(as_text(frames.front()));
  }

  Alone& issuer;
  uint64_t stream;
  Identity self = Identity::generate();
  SecureChannel channel;
  std::vector<Bytes> frames;
  bool closed = false;
  Bytes last;
};

std::string frame(InvitationAnswer answer, const char* text = "") {
  return static_cast<char>(answer) + std::string(text);
}

ClusterKey invite(Alone& issuer, Duration ttl = 1h) {
  const ClusterKey token = ClusterKey::generate();
  REQUIRE(issuer.node->invite(token, "the key", ttl, issuer.now()));
  return token;
}

TEST_CASE("invitations: of two hosts in mid-handshake, the first to prove itself gets the text") {
  Alone issuer;
  const ClusterKey token = invite(issuer);
  Joiner slow(issuer, 2, token);
  Joiner quick(issuer, 4, token);
  CHECK(quick.finish() == frame(kGranted, "the key"));
  CHECK(slow.finish() == frame(kUsed));
  issuer.settle();
  CHECK(issuer.node->membership().members().size() == 1);
}

TEST_CASE("invitations: one that has expired, or is older than the cluster's key, gives nothing") {
  Alone issuer;
  issuer.settle();
  const ClusterKey brief = invite(issuer, 1s);
  const ClusterKey lasting = invite(issuer);
  issuer.ms += 1000;
  CHECK(Joiner(issuer, 2, brief).finish() == frame(kExpired));
  REQUIRE(issuer.ask(KeyEdit{KeyEdit::kRotate, 0, ClusterKey::generate(), {}, false}));
  CHECK(Joiner(issuer, 4, lasting).finish() == frame(kRevoked));
}

TEST_CASE("invitations: another token gets no byte, and the cluster's key still gets a link") {
  Alone issuer;
  (void)invite(issuer);
  const Joiner stranger(issuer, 2, ClusterKey::generate());
  CHECK(stranger.closed);
  CHECK(stranger.last.empty());
  Joiner member(issuer, 4, issuer.node->keys().ring().primary());
  (void)member.exchange(member.last);
  CHECK_FALSE(member.closed);
  CHECK(member.frames.at(0).at(0) == kGreetingFrame);
}

TEST_CASE("invitations: the limit counts only open ones") {
  Alone issuer;
  CHECK_FALSE(
      issuer.node->invite(ClusterKey::generate(), "a", Invitations::kMaxTtl + 1s, issuer.now()));
  const ClusterKey first = invite(issuer);
  for (size_t i = 1; i < Invitations::kMaxInvitations; ++i) (void)invite(issuer, 1s);
  CHECK_FALSE(issuer.node->invite(ClusterKey::generate(), "a", 1h, issuer.now()));
  issuer.ms += 1000;
  (void)invite(issuer);
  CHECK(Joiner(issuer, 2, first).finish() == frame(kGranted, "the key"));
}

}  // namespace kith::test::invitations_test
