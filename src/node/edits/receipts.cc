#include "node/edits/receipts.h"

#include <utility>

namespace kith {

void Receipts::await(Waiting waiting, Instant now) {
  waiting.until = now + kPatience;
  waiting_.push_back(std::move(waiting));
}

/// `change` takes away what has come about; what waits for nothing more is taken out.
template <class Change>
std::vector<Receipts::Waiting> Receipts::take(Change change) {
  std::vector<Waiting> done;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    change(*at);
    if (at->nonce != 0 || !at->fetched.empty()) {
      ++at;
      continue;
    }
    done.push_back(std::move(*at));
    at = waiting_.erase(at);
  }
  return done;
}

std::vector<Receipts::Waiting> Receipts::acked(uint64_t nonce) {
  return take([&](Waiting& waiting) {
    if (waiting.nonce == nonce) waiting.nonce = 0;
  });
}

std::vector<Receipts::Waiting> Receipts::fetched(const std::set<std::string, std::less<>>& keys,
                                                 Instant begun) {
  return take([&](Waiting& waiting) {
    if (begun < waiting.until - kPatience) return;
    std::erase_if(waiting.fetched, [&](const std::string& key) { return keys.contains(key); });
  });
}

std::vector<Receipts::Waiting> Receipts::overdue(Instant now) {
  return take([&](Waiting& waiting) {
    if (waiting.until > now) return;
    waiting.nonce = 0;
    waiting.fetched.clear();
  });
}

Instant Receipts::next_deadline() const {
  return waiting_.empty() ? kNever : waiting_.front().until;
}

}  // namespace kith
