#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "node/context.h"
#include "node/peers/frames.h"
#include "node/peers/links.h"

namespace kith {

/// Where packets go that are meant for a member whose own address does not lead to it.
struct Detour {
  Endpoint own;  ///< the member's
  Endpoint streams;
  Endpoint datagrams;
  Endpoint outside;  ///< for datagrams, without the tunnel
  /// Nothing reaches it, but it has called: until then that counts as the answer to a probe.
  Instant vouched_until = Instant::min();
};

/// The encrypted streams to other nodes, as the other components in this folder use them.
class Streams {
 public:
  /// `ended` is told of each stream that `close` or `forget` ends, so that others drop their state.
  Streams(Context& ctx, LinkHandler& handler, std::function<void(uint64_t)> ended);

  /// Zero: too many are open, or an exchange with that address is under way.
  uint64_t dial(const Endpoint& to, const NodeId& expected, LinkPurpose purpose, Now now);
  void send_frame(uint64_t stream, uint8_t type, ByteView payload);
  void close(uint64_t stream);
  /// For a stream that Links is about to close.
  void forget(uint64_t stream);

  /// Whom a dialled stream should reach; none for a seed or an accepted stream.
  [[nodiscard]] NodeId expected(uint64_t stream) const;
  [[nodiscard]] bool dialled(const Endpoint& to, LinkPurpose purpose) const;
  /// The peer's, once its first frame has come.
  [[nodiscard]] std::optional<Greeting>& greeting(uint64_t stream) {
    return talks_[stream].greeting;
  }
  /// The address that an accepted stream comes from; empty if that is not known.
  [[nodiscard]] std::string& source(uint64_t stream) { return talks_[stream].source; }

  void set_detours(std::map<NodeId, Detour> detours) { detours_ = std::move(detours); }
  /// Null: `address` is to be used as it is.
  [[nodiscard]] const Detour* detour(const NodeId& node, const Endpoint& address) const;

  [[nodiscard]] Links& links() { return links_; }
  [[nodiscard]] const Links& links() const { return links_; }

 private:
  struct Talk {
    NodeId expected;
    std::optional<Greeting> greeting;
    std::string source;
  };

  Context& ctx_;
  Links links_;
  std::function<void(uint64_t)> ended_;
  std::map<uint64_t, Talk> talks_;
  std::map<NodeId, Detour> detours_;
};

}  // namespace kith
