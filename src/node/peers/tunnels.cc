#include "node/peers/tunnels.h"

#include <algorithm>

#include "node/store/keys.h"
#include "node/store/replica.h"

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

Result<uint64_t> Tunnels::open(const NodeId& to, Now now) {
  if (ctx_.catalog.witness(to) != nullptr)
    return fail(ErrorCode::kUnavailable,
                ctx_.catalog.name_of(to) + " is a witness, which only votes");
  const Member* member = ctx_.members.find(to);
  if (to == ctx_.self()) return fail(ErrorCode::kInvalid, "a node cannot connect to itself");
  if (member == nullptr || !member->present() || ctx_.keys.banned(to))
    return fail(ErrorCode::kUnavailable, "node " + ctx_.catalog.name_of(to) + " is unreachable");
  if (std::string why = ctx_.store.compatibility().refusal(to); !why.empty())
    return fail(ErrorCode::kUnavailable, std::move(why));
  const uint64_t stream = streams_.dial(member->address, to, LinkPurpose::kTunnel, now);
  if (stream == 0) return fail(ErrorCode::kUnavailable, "too many connections to other nodes");
  tunnels_[stream] = to;
  return stream;
}

void Tunnels::send(uint64_t stream, ByteView bytes) {
  if (!tunnels_.contains(stream)) return;
  while (!bytes.empty()) {
    const ByteView piece = bytes.first(std::min(kMaxPiece, bytes.size()));
    streams_.send_frame(stream, kTunnelFrame, framed(kData, piece));
    bytes = bytes.subspan(piece.size());
  }
}

void Tunnels::end(uint64_t stream) {
  if (!tunnels_.contains(stream)) return;
  streams_.send_frame(stream, kTunnelFrame, framed(kEnd));
}

void Tunnels::close(uint64_t stream) {
  if (tunnels_.erase(stream) == 0) return;
  streams_.close(stream);
}

void Tunnels::tunnel_established(uint64_t stream) {
  if (!streams_.links().make_tunnel(stream)) return lose_tunnel(stream, "too many tunnels");
  streams_.send_frame(stream, kTunnelFrame, framed(kOpen));
  ctx_.out.tunnels.push_back({TunnelNews::kOpen, stream, {}, {}});
}

/// Whoever opens one can do on this host what its socket lets do: a key of today is asked for.
bool Tunnels::may_tunnel(uint64_t stream) const {
  return !ctx_.life.leaving && streams_.links().purpose(stream) == LinkPurpose::kServe &&
         ctx_.keys.lets_in(streams_.links().key_id(stream));
}

void Tunnels::tunnel_frame(uint64_t stream, ByteView payload) {
  if (payload.empty()) return;
  const ByteView bytes = payload.subspan(1);
  const bool known = tunnels_.contains(stream);
  if (payload[0] == kOpen && !known) {
    if (!may_tunnel(stream) || !streams_.links().make_tunnel(stream))
      return lose_tunnel(stream, {});
    tunnels_[stream] = streams_.links().peer(stream);
    ctx_.out.tunnels.push_back({TunnelNews::kAsked, stream, {}, {}});
  } else if (payload[0] == kData && known) {
    ctx_.out.tunnels.push_back({TunnelNews::kData, stream, Bytes(bytes.begin(), bytes.end()), {}});
  } else if (payload[0] == kEnd && known) {
    ctx_.out.tunnels.push_back({TunnelNews::kEnd, stream, {}, {}});
  }
}

void Tunnels::stream_lost(uint64_t stream, const Error& why) {
  if (const auto tunnel = tunnels_.find(stream); tunnel != tunnels_.end())
    tunnel_lost(stream, "node " + ctx_.catalog.name_of(tunnel->second) +
                            " cannot be reached: " + why.message);
}

void Tunnels::tunnel_lost(uint64_t stream, const std::string& why) {
  if (tunnels_.erase(stream) != 0) ctx_.out.tunnels.push_back({TunnelNews::kGone, stream, {}, why});
}

void Tunnels::lose_tunnel(uint64_t stream, const std::string& why) {
  tunnel_lost(stream, why);
  streams_.close(stream);
}

void Tunnels::end_tunnels_with(const NodeId& node, const std::string& why) {
  std::vector<uint64_t> theirs;
  for (const auto& [stream, peer] : tunnels_)
    if (peer == node) theirs.push_back(stream);
  for (const uint64_t stream : theirs) lose_tunnel(stream, why);
}

}  // namespace kith
