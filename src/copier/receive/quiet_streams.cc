#include "copier/receive/quiet_streams.h"

#include "copier/copy_host.h"

namespace kith::copier {

uint32_t QuietStreams::open(const NodeId& peer, const Items& items) {
  const std::lock_guard lock(mutex_);
  // At random, because the primary may still use a number that an earlier copier has given.
  while (true)
    if (const auto stream = static_cast<uint32_t>(random_number());
        streams_.try_emplace(stream, Stream{peer, &items}).second)
      return stream;
}

void QuietStreams::close(uint32_t stream) {
  const std::lock_guard lock(mutex_);
  streams_.erase(stream);
}

void QuietStreams::stay_current(const std::vector<uint32_t>& streams, const Items& set,
                                const NodeId& peer, Now at) {
  const std::lock_guard lock(mutex_);
  std::vector<const Items*> parts;
  for (const uint32_t number : streams) {
    const auto stream = streams_.find(number);
    if (stream == streams_.end() || stream->second.peer != peer) continue;
    if (at.mono > stream->second.current.mono) stream->second.current = at;
    parts.push_back(stream->second.items);
  }
  links_.stay_current(set, peer, parts, at.mono);
}

Now QuietStreams::current(uint32_t stream) const {
  const std::lock_guard lock(mutex_);
  const auto known = streams_.find(stream);
  return known == streams_.end() ? Now{Instant::min(), {}} : known->second.current;
}

}  // namespace kith::copier
