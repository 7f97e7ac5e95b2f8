#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <optional>

#include "base/bytes.h"
#include "base/instant.h"
#include "overlay/dns/dns_message.h"

namespace kith {

/// What makes two forwarded questions one: to these, other resolvers answer the same.
struct DnsKey {
  DnsQuestion question;
  bool edns = false;
  bool dnssec_ok = false;
  bool checking_disabled = false;
  auto operator<=>(const DnsKey&) const = default;
};

/// Answers of other resolvers, for as long as they say, and no longer than the limits here. What
/// was not asked for longest goes first.
class DnsCache {
 public:
  static constexpr size_t kMaxEntries = 1'024;
  static constexpr size_t kMaxBytes = 1024 * 1024;  ///< of the messages
  static constexpr uint32_t kMaxFresh_s = 60;
  static constexpr uint32_t kMaxFreshNegative_s = 10;

  struct Entry {
    DnsKey key;
    Bytes bytes;
    DnsReply reply;
    Instant since;
    Instant until;
    [[nodiscard]] uint32_t age_s(Instant now) const {
      return static_cast<uint32_t>(
          std::chrono::duration_cast<std::chrono::seconds>(now - since).count());
    }
  };

  /// Null if there is none, or no longer. Valid until the next call.
  [[nodiscard]] const Entry* find(const DnsKey& key, Instant now);
  /// Does nothing with a reply that is not to be kept: errors, a TTL of zero.
  void put(const DnsKey& key, Bytes bytes, DnsReply reply, Instant now);
  void clear();

  [[nodiscard]] size_t size() const { return by_key_.size(); }
  [[nodiscard]] size_t bytes() const { return bytes_; }

 private:
  using Entries = std::list<Entry>;
  void drop(Entries::iterator at);

  Entries entries_;  // asked for last first
  std::map<DnsKey, Entries::iterator> by_key_;
  size_t bytes_ = 0;
};

}  // namespace kith
