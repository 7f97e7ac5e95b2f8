// Node: tunnels, by which one node's driver reaches another's.

#include <algorithm>

#include "node/node.h"

namespace kith {
namespace {

// First byte of a tunnel's frame.
constexpr uint8_t kOpen = 0;
constexpr uint8_t kData = 1;
constexpr uint8_t kEnd = 2;
constexpr size_t kMaxPiece = 64 * 1024;  // several tunnels share the loop: none holds it long

Bytes framed(uint8_t what, ByteView bytes = {}) {
  Bytes out;
  out.reserve(bytes.size() + 1);
  out.push_back(what);
  out.insert(out.end(), bytes.begin(), bytes.end());
  return out;
}

}  // namespace

Result<uint64_t> Node::open_tunnel(const NodeId& to, Now now, NodeEffects& out) {
  const Member* member = swim_.find(to);
  if (to == self()) return fail(ErrorCode::kInvalid, "a tunnel to oneself");
  if (member == nullptr || !member->present() || keys_.banned(to))
    return fail(ErrorCode::kUnavailable, "node " + catalog_.name_of(to) + " is not here");
  const uint64_t stream = dial(member->address, to, LinkPurpose::kTunnel, now);
  drain(out);
  if (stream == 0) return fail(ErrorCode::kUnavailable, "too many connections to other nodes");
  tunnels_[stream] = to;
  return stream;
}

void Node::tunnel_send(uint64_t stream, ByteView bytes, NodeEffects& out) {
  if (!tunnels_.contains(stream)) return;
  while (!bytes.empty()) {
    const ByteView piece = bytes.first(std::min(kMaxPiece, bytes.size()));
    send_frame(stream, kTunnelFrame, framed(kData, piece));
    bytes = bytes.subspan(piece.size());
  }
  drain(out);
}

void Node::tunnel_end(uint64_t stream, NodeEffects& out) {
  if (!tunnels_.contains(stream)) return;
  send_frame(stream, kTunnelFrame, framed(kEnd));
  drain(out);
}

void Node::close_tunnel(uint64_t stream, NodeEffects& out) {
  if (tunnels_.erase(stream) == 0) return;
  links_.close(stream, out_.streams);
  talks_.erase(stream);
  drain(out);
}

void Node::tunnel_established(uint64_t stream) {
  if (!links_.make_tunnel(stream)) return lose_tunnel(stream, "too many tunnels");
  send_frame(stream, kTunnelFrame, framed(kOpen));
  out_.tunnels.push_back({TunnelNews::kOpen, stream, {}, {}});
}

/// Whoever opens one can do on this host what its socket lets do: a key of today is asked for.
bool Node::may_tunnel(uint64_t stream) const {
  return !leaving_ && links_.purpose(stream) == LinkPurpose::kServe &&
         lets_in(links_.key_id(stream));
}

void Node::tunnel_frame(uint64_t stream, ByteView payload) {
  if (payload.empty()) return;
  const ByteView bytes = payload.subspan(1);
  const bool known = tunnels_.contains(stream);
  if (payload[0] == kOpen && !known) {
    if (!may_tunnel(stream) || !links_.make_tunnel(stream)) return lose_tunnel(stream, {});
    tunnels_[stream] = links_.peer(stream);
    out_.tunnels.push_back({TunnelNews::kAsked, stream, {}, {}});
  } else if (payload[0] == kData && known) {
    out_.tunnels.push_back({TunnelNews::kData, stream, Bytes(bytes.begin(), bytes.end()), {}});
  } else if (payload[0] == kEnd && known) {
    out_.tunnels.push_back({TunnelNews::kEnd, stream, {}, {}});
  }
}

void Node::tunnel_lost(uint64_t stream, const std::string& why) {
  if (tunnels_.erase(stream) != 0) out_.tunnels.push_back({TunnelNews::kGone, stream, {}, why});
}

void Node::lose_tunnel(uint64_t stream, const std::string& why) {
  tunnel_lost(stream, why);
  links_.close(stream, out_.streams);
  talks_.erase(stream);
}

void Node::end_tunnels_with(const NodeId& node, const std::string& why) {
  std::vector<uint64_t> theirs;
  for (const auto& [stream, peer] : tunnels_)
    if (peer == node) theirs.push_back(stream);
  for (const uint64_t stream : theirs) lose_tunnel(stream, why);
}

}  // namespace kith
