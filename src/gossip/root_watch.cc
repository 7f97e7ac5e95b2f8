#include "gossip/root_watch.h"

#include <algorithm>
#include <utility>

namespace kith {

bool RootWatch::Streak::extend(Instant now) {
  if (length++ == 0) since = now;
  return length >= kEnoughUnlike && now - since >= kSpread;
}

bool RootWatch::odd_one_out(uint64_t their_documents, uint64_t my_documents, Instant now) {
  // While many join, each has others than the next: exchanges would only add to the load.
  const bool others_agree = std::exchange(last_documents_, their_documents) == their_documents;
  const bool alike = their_documents == my_documents;
  const bool odd = !alike && documents_.extend(now) && others_agree;
  if (alike || odd) documents_ = {};
  return odd;
}

RootWatch::Verdict RootWatch::meet(const NodeId& peer, uint64_t theirs, uint64_t mine, size_t peers,
                                   Instant now) {
  if (std::exchange(mine_, mine) != mine) {
    mine_since_ = now;
    alike_.clear();
    unlike_ = 0;
  }
  const bool rests = now - mine_since_ >= kSpread;
  const bool odd = odd_one_out(theirs >> 32, mine >> 32, now);
  if (theirs == mine) {
    forget(peer);
    if (alike_.size() < kEnoughAlike) alike_.insert(peer);
    const bool all = rests && alike_.size() >= std::min(kEnoughAlike, peers);
    return all ? Verdict::kAllAlike : Verdict::kAlike;
  }
  alike_.clear();
  // With many peers each is met so seldom that all of them together have to tell.
  const bool of_many = rests && ++unlike_ >= kEnoughUnlike;
  const bool of_this_one = by_peer_[peer].extend(now);
  if (!odd && !of_many && !of_this_one) return Verdict::kOnItsWay;
  unlike_ = 0;
  forget(peer);
  return odd ? Verdict::kOddOneOut : Verdict::kUnlike;
}

}  // namespace kith
