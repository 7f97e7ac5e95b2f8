#include "node/peers/streams.h"

#include <algorithm>
#include <utility>

#include "gossip/seal.h"
#include "node/store/keys.h"

namespace kith {

Streams::Streams(Context& ctx, LinkHandler& handler, std::function<void(uint64_t)> ended)
    : ctx_(ctx),
      links_(ctx.setup.identity, ctx.keys.wire(), cluster_id_of(ctx.setup.cluster), handler),
      ended_(std::move(ended)) {}

uint64_t Streams::dial(const Endpoint& to, const NodeId& expected, LinkPurpose purpose, Now now) {
  // One exchange with one address at a time.
  if (purpose == LinkPurpose::kSync && dialled(to, purpose)) return 0;
  const uint64_t stream =
      links_.open(to, expected, purpose, ctx_.keys.to_dial(to), now, ctx_.out.streams);
  if (stream == 0) return 0;
  talks_[stream].expected = expected;
  if (const Detour* other = detour(expected, to))
    std::get<StreamOpen>(ctx_.out.streams.back()).to = other->streams;
  return stream;
}

const Detour* Streams::detour(const NodeId& node, const Endpoint& address) const {
  const auto at = detours_.find(node);
  return at != detours_.end() && at->second.own == address ? &at->second : nullptr;
}

void Streams::send_frame(uint64_t stream, uint8_t type, ByteView payload) {
  Bytes frame;
  frame.reserve(payload.size() + 1);
  frame.push_back(type);
  frame.insert(frame.end(), payload.begin(), payload.end());
  links_.send(stream, frame, ctx_.out.streams);
}

void Streams::close(uint64_t stream) {
  links_.close(stream, ctx_.out.streams);
  forget(stream);
}

void Streams::forget(uint64_t stream) {
  talks_.erase(stream);
  ended_(stream);
}

NodeId Streams::expected(uint64_t stream) const {
  const auto talk = talks_.find(stream);
  return talk == talks_.end() ? NodeId{} : talk->second.expected;
}

bool Streams::dialled(const Endpoint& to, LinkPurpose purpose) const {
  return std::ranges::any_of(talks_, [&](const auto& talk) {
    return links_.alive(talk.first) && links_.purpose(talk.first) == purpose &&
           links_.address(talk.first) == to;
  });
}

}  // namespace kith
