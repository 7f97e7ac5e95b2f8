#include "overlay/dns/dns_cache.h"

#include <algorithm>
#include <utility>

namespace kith {

void DnsCache::drop(Entries::iterator at) {
  bytes_ -= at->bytes.size();
  by_key_.erase(at->key);
  entries_.erase(at);
}

const DnsCache::Entry* DnsCache::find(const DnsKey& key, Instant now) {
  const auto found = by_key_.find(key);
  if (found == by_key_.end()) return nullptr;
  const auto at = found->second;
  if (now >= at->until) {
    drop(at);
    return nullptr;
  }
  entries_.splice(entries_.begin(), entries_, at);
  return &*at;
}

void DnsCache::put(const DnsKey& key, Bytes bytes, DnsReply reply, Instant now) {
  if (const auto old = by_key_.find(key); old != by_key_.end()) drop(old->second);
  const bool positive = reply.code == DnsCode::kNoError && !reply.empty;
  const uint32_t fresh =
      std::min(reply.fresh_for.value_or(0), positive ? kMaxFresh_s : kMaxFreshNegative_s);
  if (fresh == 0 || reply.truncated || bytes.size() > kMaxBytes) return;
  bytes_ += bytes.size();
  entries_.push_front(
      {key, std::move(bytes), std::move(reply), now, now + std::chrono::seconds(fresh)});
  by_key_.emplace(key, entries_.begin());
  while (entries_.size() > kMaxEntries || bytes_ > kMaxBytes) drop(std::prev(entries_.end()));
}

void DnsCache::clear() {
  entries_.clear();
  by_key_.clear();
  bytes_ = 0;
}

}  // namespace kith
