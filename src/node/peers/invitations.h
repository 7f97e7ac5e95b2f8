#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "node/context.h"
#include "node/peers/streams.h"

namespace kith {

/// The single-use invitations of this node. They exist only in its memory, so "once" needs no
/// consensus.
///
/// A joiner opens a stream with its token as the key. Links gets no byte of such a stream, and
/// limits it as it does any stranger that says nothing. So a token reaches neither keys nor sync.
class Invitations {
 public:
  /// Spent ones count until their room is needed, so that a joiner learns why it is refused.
  static constexpr size_t kMaxInvitations = 64;
  static constexpr size_t kMaxText = size_t{16} * 1024;
  static constexpr Duration kMaxTtl = std::chrono::days(7);

  /// Takes an accepted stream with its first bytes, if that key is a witness's.
  using Divert = std::function<bool(uint64_t stream, uint64_t key_id, ByteView hello, Now)>;

  Invitations(Context& ctx, Streams& streams, Divert divert)
      : ctx_(ctx), streams_(streams), divert_(std::move(divert)) {}

  /// `text` is for the first stream under `token`, unless a witness shows its `witness_token`
  /// first. `witness_at`: where this node dials such a witness, if its host is not empty.
  [[nodiscard]] Status issue(const ClusterKey& token, std::string text, Duration ttl,
                             Endpoint witness_at, Now now);
  /// With each witness token, and its address while it is open.
  void each_for_witness(Now now,
                        const std::function<void(const ClusterKey&, const Endpoint&)>& visit) const;
  /// Empty, also if that witness has spent it before; otherwise why not.
  [[nodiscard]] std::string spend_on_witness(const ClusterKey& token, const NodeId& witness,
                                             Now now);
  /// Whether one was issued since the last call.
  [[nodiscard]] bool take_news() { return std::exchange(has_news_, false); }

  void accepted(uint64_t stream);
  /// Of any stream. What is not a joiner's goes on to Links.
  void data(uint64_t stream, ByteView bytes, Now now);
  void stream_ended(uint64_t stream) { callers_.erase(stream); }

 private:
  struct Invitation {
    ClusterKey token;
    std::string text;  ///< empty once it is used
    Instant expires;
    uint64_t cluster_key = 0;  ///< the primary's ID when it was issued
    Endpoint witness_at = {};
    NodeId witness = {};  ///< that has used it
  };
  struct Caller {
    Bytes hello;                           ///< until it shows the key's ID
    std::optional<SecureChannel> channel;  ///< from then on
  };

  [[nodiscard]] Invitation* find(uint64_t token_id);
  [[nodiscard]] InvitationAnswer judge(const Invitation& invitation, Now now) const;
  void shake_hands(uint64_t stream, SecureChannel& channel, ByteView bytes, Now now);
  [[nodiscard]] Bytes redeem(uint64_t stream, Invitation& invitation, Now now);

  Context& ctx_;
  Streams& streams_;
  Divert divert_;
  bool has_news_ = false;
  std::deque<Invitation> invitations_;  ///< oldest first
  std::map<uint64_t, Caller> callers_;
};

}  // namespace kith
