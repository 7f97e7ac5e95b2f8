#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "node/context.h"
#include "node/peers/streams.h"

namespace kith {

/// Tunnels, by which one node's driver reaches another's. Node's methods describe the calls.
class Tunnels {
 public:
  Tunnels(Context& ctx, Streams& streams) : ctx_(ctx), streams_(streams) {}

  [[nodiscard]] Result<uint64_t> open(const NodeId& to, Now now);
  void send(uint64_t stream, ByteView bytes);
  void end(uint64_t stream);
  void close(uint64_t stream);

  void tunnel_established(uint64_t stream);
  void tunnel_frame(uint64_t stream, ByteView payload);
  void stream_lost(uint64_t stream, const Error& why);
  void end_tunnels_with(const NodeId& node, const std::string& why);

 private:
  [[nodiscard]] bool may_tunnel(uint64_t stream) const;
  void tunnel_lost(uint64_t stream, const std::string& why);
  void lose_tunnel(uint64_t stream, const std::string& why);

  Context& ctx_;
  Streams& streams_;
  std::map<uint64_t, NodeId> tunnels_;  ///< whom each leads to, standing or not yet
};

}  // namespace kith
