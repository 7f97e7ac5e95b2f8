#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>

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

  Invitations(Context& ctx, Streams& streams) : ctx_(ctx), streams_(streams) {}

  /// `text` is for the first stream under `token`.
  [[nodiscard]] Status issue(const ClusterKey& token, std::string text, Duration ttl, Now now);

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
  std::deque<Invitation> invitations_;  ///< oldest first
  std::map<uint64_t, Caller> callers_;
};

}  // namespace kith
