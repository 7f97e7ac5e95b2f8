#include "copier/send/lookout.h"

#include <poll.h>

#include <algorithm>
#include <cassert>

#include "copier/copy_host.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// A look takes well under a millisecond, unless a disk hangs.
constexpr Duration kLookoutStalls = std::chrono::seconds(1);
constexpr Duration kLookoutCheckedEvery = std::chrono::seconds(3);

}  // namespace

Lookout::~Lookout() {
  {
    const std::lock_guard lock(mutex_);
    ends_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void Lookout::rouse(Dozer& dozer) {
  if (!std::exchange(dozer.roused, true)) dozer.post.session.wake();
}

bool Lookout::stalled(Instant now) const {
  return looking_since_ != kNever && now > looking_since_ + kLookoutStalls;
}

std::optional<Lookout::End> Lookout::doze(const Post& post, Instant until,
                                          const std::function<bool()>& stays) {
  assert(post.stream != 0 && post.interval > Duration{} && post.still.possible());
  std::unique_lock lock(mutex_);
  if (stalled(read_now().mono)) return std::nullopt;
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  const auto own = std::make_shared<Dozer>(Dozer{post});
  dozers_.push_back(own);
  if (dozers_.size() == 1) changed_.notify_all();
  for (Instant now = read_now().mono; !own->roused && now < until; now = read_now().mono) {
    const Duration wait =
        dozers_.front() == own ? std::min(until - now, kLookoutCheckedEvery) : until - now;
    lock.unlock();
    const bool goes_on = post.session.sleep(wait) && stays();
    lock.lock();
    own->roused = own->roused || !goes_on;
    if (stalled(read_now().mono))
      for (const auto& dozer : dozers_) rouse(*dozer);
  }
  const End end{own->post.current_at, !std::exchange(own->roused, true)};
  const bool watched = dozers_.front() == own;
  std::erase(dozers_, own);
  if (watched && !dozers_.empty()) dozers_.front()->post.session.wake();
  return end;
}

size_t Lookout::dozing() {
  const std::lock_guard lock(mutex_);
  return dozers_.size();
}

void Lookout::run() {
  std::unique_lock lock(mutex_);
  while (!ends_) {
    if (dozers_.empty()) {
      changed_.wait(lock);
      continue;
    }
    Duration interval = dozers_.front()->post.interval;
    for (const auto& dozer : dozers_) interval = std::min(interval, dozer->post.interval);
    // At the same instant as the senders that are awake.
    if (changed_.wait_for(lock, interval - read_now().mono.time_since_epoch() % interval,
                          [this] { return ends_; }))
      return;
    const Instant now = looking_since_ = read_now().mono;
    Dozers dozers = dozers_;
    lock.unlock();
    Dozers changed;
    for (const auto& dozer : dozers)
      if (!dozer->post.still.same_stamps()) changed.push_back(dozer);
    notifier_.catch_up();
    lock.lock();
    looking_since_ = kNever;
    for (const auto& dozer : changed) rouse(*dozer);
    // After a stall of this host, only an answer shows that the standby still follows it.
    for (const auto& dozer : dozers)
      if (!dozer->roused && (now > dozer->post.current_at + 2 * dozer->post.interval ||
                             !dozer->post.still.undisturbed() || !has_same_copies(*dozer)))
        rouse(*dozer);
    const auto is_roused = [](const auto& dozer) { return dozer->roused; };
    std::erase_if(dozers, is_roused);
    rouse_addressed(dozers);
    std::erase_if(dozers, is_roused);
    std::map<const Items*, Dozers> links;
    for (const auto& dozer : dozers) links[&dozer->post.set].push_back(dozer);
    for (const auto& [set, link] : links) vouch(link, now);
    ++turn_;
  }
}

bool Lookout::has_same_copies(Dozer& dozer) const {
  const uint64_t serial = ledger_.serial();
  if (std::exchange(dozer.ledger_serial, serial) == serial) return true;
  return ledger_.ask([&](const LedgerState& state) {
    return std::ranges::equal(
        dozer.post.items, dozer.post.copies, [&](const StorageItem& item, const Copy& copy) {
          const auto now = state.copies.find(item);
          return now != state.copies.end() && now->second == copy && state.check_settled(item);
        });
  });
}

/// Only a refusal, or the end of the connection, arrives unasked.
void Lookout::rouse_addressed(const Dozers& dozers) {
  std::vector<pollfd> sockets;
  for (const auto& dozer : dozers) sockets.push_back({dozer->post.wire.descriptor(), POLLIN, 0});
  const bool failed = poll(sockets.data(), sockets.size(), 0) < 0;
  for (size_t i = 0; i < dozers.size(); ++i)
    if (failed || sockets[i].revents != 0) rouse(*dozers[i]);
}

void Lookout::vouch(const Dozers& link, Instant now) {
  Message quiet{.kind = Message::Kind::kQuiet};
  std::vector<const Items*> parts;
  bool delivered = true;
  for (const auto& dozer : link) {
    // One that has just come may have sent a frame a moment ago.
    if (dozer->has_sent && now > dozer->post.current_at + dozer->post.interval / 2) {
      delivered = delivered && dozer->post.wire.delivered();
      dozer->has_sent = false;
    }
    quiet.streams.push_back(dozer->post.stream);
    parts.push_back(&dozer->post.items);
  }
  // They take turns, so that a receiver that waits for its disk holds up no other for long.
  Dozer& carrier = *link[turn_ % link.size()];
  quiet.quiet = now - carrier.post.answered_at;
  if (delivered && quiet.quiet < Duration{}) return;
  carrier.has_sent = true;
  if (!delivered || !carrier.post.wire.send(quiet)) {
    for (const auto& dozer : link) rouse(*dozer);
    return;
  }
  for (const auto& dozer : link) dozer->post.current_at = std::max(dozer->post.current_at, now);
  links_.stay_current(carrier.post.set, carrier.post.wire.peer(), parts, now);
}

}  // namespace kith::copier
