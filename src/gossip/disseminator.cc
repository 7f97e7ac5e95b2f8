#include "gossip/disseminator.h"

#include <algorithm>

namespace kith {
namespace {

/// An array of more than 15 rumors has a longer header than an empty one.
constexpr size_t kArrayHeader = 2;

}  // namespace

Disseminator::Disseminator(const GossipConfig& config, Rng rng)
    : config_(config), rng_(rng), queue_(config.retransmit_mult) {}

RumorQueue::Pushed Disseminator::spread(const Rumor& rumor, Instant now, bool wait) {
  const bool member = std::holds_alternative<MemberRumor>(rumor);
  return queue_.push(rumor, member || !wait ? Instant{} : now + config_.coalesce);
}

void Disseminator::urgent(std::span<const MemberRumor> news, bool own, Instant now,
                          std::span<const Peer> peers, std::vector<GossipSend>& out) {
  bool fresh = false;
  for (const MemberRumor& rumor : news) fresh |= queue_.push(rumor) == RumorQueue::Pushed::kQueued;
  if (!fresh || peers.empty() || config_.urgent_fanout == 0) return;
  const Duration interval = config_.gossip_interval;
  if (!own && next_tick_ > now + interval) {
    ++counters_.urgent_limited;
    return;
  }
  next_tick_ = std::min(std::max(next_tick_, now) + interval, now + 2 * interval);
  counters_.urgent_sent += tell(config_.urgent_fanout, peers, now, out);
}

void Disseminator::add(Message& message, Instant now, size_t budget, unsigned hearers,
                       bool untold) {
  if (queue_.ready_at() > now || message.rumors.size() >= kMaxRumorsAMessage) return;
  const size_t base = encode(message).size() + kArrayHeader;
  if (base >= budget) return;
  queue_.fill(budget - base, kMaxRumorsAMessage - message.rumors.size(), cluster_size_, now,
              message.rumors, hearers, untold);
}

size_t Disseminator::tell(unsigned fanout, std::span<const Peer> peers, Instant now,
                          std::vector<GossipSend>& out) {
  const std::vector<size_t> hearers = pick(peers.size(), fanout);
  unsigned sent = 0;
  for (; sent == 0 || (sent < config_.gossip_burst && queue_.untold_record()); ++sent) {
    Message message{Gossip{}, 0, {}};
    // The same again to the same peers would use up its turns before all others hear of it.
    add(message, now, config_.max_plain, static_cast<unsigned>(hearers.size()), sent > 0);
    if (message.rumors.empty()) break;
    for (const size_t index : hearers) out.push_back({peers[index], message});
  }
  return sent * hearers.size();
}

void Disseminator::advance(Instant now, std::span<const Peer> peers, std::vector<GossipSend>& out) {
  nobody_ = peers.empty();
  if (nobody_ || now < next_tick_ || queue_.ready_at() > now) return;
  next_tick_ = now + config_.gossip_interval;
  const size_t sent = tell(config_.gossip_fanout, peers, now, out);
  counters_.gossip_sent += sent;
  if (sent > 0) ++counters_.ticks;
}

Instant Disseminator::next_deadline() const {
  const Instant ready = queue_.ready_at();
  if (nobody_ || ready == kNever) return kNever;
  return std::max(next_tick_, ready);
}

std::vector<size_t> Disseminator::pick(size_t from, size_t count) {
  // Floyd's sampling: `count` distinct indexes below `from`, each set equally likely.
  count = std::min(count, from);
  std::vector<size_t> picked;
  picked.reserve(count);
  for (size_t i = from - count; i < from; ++i) {
    const size_t index = rng_.below(i + 1);
    const bool taken = std::find(picked.begin(), picked.end(), index) != picked.end();
    picked.push_back(taken ? i : index);
  }
  return picked;
}

}  // namespace kith
