#include "overlay/plan/path_probe.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

constexpr uint32_t kHeaders = 28;  // IPv4 without options, and UDP
constexpr std::string_view kMagic = "kithpath";
// Whoever is asked answers with the next kind.
constexpr uint8_t kAsk = 1;
constexpr uint8_t kAnswer = 2;
constexpr uint8_t kAskUnsummed = 3;
constexpr uint8_t kAnswerUnsummed = 4;
constexpr size_t kKindAt = kMagic.size();
constexpr size_t kNonceAt = kKindAt + 1;
constexpr size_t kLeast = kNonceAt + sizeof(uint64_t);

uint64_t nonce_of(ByteView datagram) {
  uint64_t out = 0;
  for (size_t i = 0; i < sizeof out; ++i) out = out << 8 | datagram[kNonceAt + i];
  return out;
}

Bytes ask_of(uint64_t nonce, uint32_t packet_bytes, bool summed) {
  Bytes out(packet_bytes - kHeaders);
  std::ranges::copy(kMagic, out.begin());
  out[kKindAt] = summed ? kAsk : kAskUnsummed;
  for (size_t i = sizeof nonce; i-- > 0; nonce >>= 8)
    out[kNonceAt + i] = static_cast<uint8_t>(nonce);
  return out;
}

}  // namespace

void PathProbe::set_peers(std::vector<PathPeer> peers, Instant now) {
  Paths before = std::exchange(paths_, {});
  for (PathPeer& peer : peers) {
    if (peer.mtu < kSmallest || paths_.size() >= kMaxPeers) continue;
    const std::pair key(peer.node, peer.remote);
    const auto known = before.find(key);
    if (known != before.end() && known->second.peer == peer) {
      paths_.insert(before.extract(known));
      continue;
    }
    Path path;
    path.peer = std::move(peer);
    // Not all at once.
    const auto spread = static_cast<uint64_t>(kStart.count());
    path.deadline = now + kStart + Duration(static_cast<Duration::rep>(rng_.below(spread)));
    paths_.emplace(key, std::move(path));
  }
}

void PathProbe::retest(std::optional<Ipv4> remote, Instant now) {
  for (auto& [key, path] : paths_) {
    if (path.hurried || (remote && path.peer.remote != *remote)) continue;
    path.hurried = true;
    path.in_round = false;
    path.deadline = now;
  }
}

Bytes PathProbe::heartbeat() {
  return ask_of(0, kSmallest, true);
}

bool PathProbe::is_answer(ByteView datagram) {
  return datagram.size() >= kLeast && as_text(datagram.first(kMagic.size())) == kMagic &&
         datagram[kKindAt] == kAnswer;
}

bool PathProbe::may_answer(Ipv4 at, Ipv4 from, Instant now) {
  const auto site = sites_.find(at);
  if (site == sites_.end() || from == at || !site->second.contains(from)) return false;
  if (answering_since_ == Instant::min() || now >= answering_since_ + std::chrono::seconds(1)) {
    answering_since_ = now;
    answered_ = 0;
  }
  return ++answered_ <= kMaxAnswers;
}

void PathProbe::received(Ipv4 at, Ipv4 from, ByteView datagram, Instant now,
                         std::vector<Send>& out) {
  if (datagram.size() < kLeast || as_text(datagram.first(kMagic.size())) != kMagic) return;
  const uint8_t kind = datagram[kKindAt];
  if ((kind == kAsk || kind == kAskUnsummed) && may_answer(at, from, now)) {
    Bytes answer(datagram.begin(), datagram.end());
    ++answer[kKindAt];
    out.push_back({at, from, std::move(answer), kind == kAsk});
  }
  const auto found = std::ranges::find_if(paths_, [&](const auto& one) {
    return one.second.peer.local == at && one.second.peer.remote == from;
  });
  if (found == paths_.end()) return;
  Path& path = found->second;
  path.heard = now;
  if (kind != (path.summed ? kAnswer : kAnswerUnsummed) || !path.in_round || path.asked == 0 ||
      nonce_of(datagram) != path.nonce || datagram.size() + kHeaders != path.asked)
    return;
  if (!path.summed) return settle(path, true, now);
  path.passes = path.asked;
  go_on(path, now, out);
}

void PathProbe::advance(Instant now, std::vector<Send>& out) {
  for (auto& [key, path] : paths_) {
    if (now < path.deadline) continue;
    if (!path.in_round) {
      path.in_round = true;
      path.passes = 0;
      path.refused = path.peer.mtu + 1;
      ask(path, path.peer.mtu, true, now, out);
    } else if (path.tries < kTries) {
      ++path.tries;
      send(path, now, out);
    } else {
      path.refused = path.asked;
      go_on(path, now, out);
    }
  }
}

void PathProbe::ask(Path& path, uint32_t bytes, bool summed, Instant now, std::vector<Send>& out) {
  path.asked = bytes;
  path.summed = summed;
  path.tries = 1;
  path.nonce = rng_.next();
  send(path, now, out);
}

void PathProbe::send(Path& path, Instant now, std::vector<Send>& out) {
  path.deadline = now + (path.hurried ? kHurriedPatience : kPatience);
  out.push_back({path.peer.local, path.peer.remote, ask_of(path.nonce, path.asked, path.summed),
                 path.summed});
}

void PathProbe::go_on(Path& path, Instant now, std::vector<Send>& out) {
  if (!path.summed || path.passes >= path.peer.mtu) return settle(path, false, now);
  if (path.refused <= kSmallest) return ask(path, kSmallest, false, now, out);
  if (path.passes == 0) {
    const bool again = path.bad_rounds > 0 && path.found > kSmallest && path.refused > path.found;
    return ask(path, again ? path.found : kSmallest, true, now, out);
  }
  if (path.bad_rounds > 0 && path.passes == path.found) return settle(path, false, now);
  if (path.refused - path.passes <= kExact) return settle(path, false, now);
  ask(path, path.passes + (path.refused - path.passes) / 2, true, now, out);
}

void PathProbe::settle(Path& path, bool spoiled, Instant now) {
  path.in_round = false;
  path.spoiled = spoiled;
  path.found = path.passes;
  const bool good = path.found >= path.peer.mtu;
  const int weight = std::exchange(path.hurried, false) ? 2 : 1;
  path.bad_rounds = good ? 0 : std::min(path.bad_rounds + weight, 2);
  if (good || path.bad_rounds == 2) path.known = true;
  const Duration pause = good ? kAgain : kAgainIfFaulty;
  const auto spread = static_cast<uint64_t>(pause.count() / 4);
  path.deadline = now + pause + Duration(static_cast<Duration::rep>(rng_.below(spread)));
}

Instant PathProbe::next_deadline() const {
  Instant out = kNever;
  for (const auto& [key, path] : paths_) out = std::min(out, path.deadline);
  return out;
}

std::vector<PathState> PathProbe::states(Instant now) const {
  std::vector<PathState> out;
  for (const auto& [key, path] : paths_)
    out.push_back({path.peer, path.known, path.bad_rounds == 1 ? path.peer.mtu : path.found,
                   path.heard != Instant::min() && now - path.heard < kHeardFor, path.spoiled,
                   path.hurried});
  return out;
}

}  // namespace kith
