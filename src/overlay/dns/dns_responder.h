#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/rng.h"
#include "overlay/dns/dns_cache.h"
#include "overlay/dns/dns_forward.h"
#include "overlay/dns/dns_message.h"
#include "overlay/dns/dns_zone.h"

namespace kith {

/// Seconds that anybody may keep an answer of ours: an address may be another's soon after.
constexpr uint32_t kDnsTtl_s = 1;

struct DnsSend {
  DnsClient to;
  Bytes bytes;
};

/// What the driver does after each call.
struct DnsEffects {
  std::vector<DnsSend> answers;
  std::vector<DnsAttempt> attempts;
  std::vector<uint64_t> closed;  ///< attempts
};

struct DnsCounters {
  uint64_t queries = 0;
  uint64_t known = 0;         ///< answered from the zone
  uint64_t no_such_name = 0;  ///< said by us
  uint64_t forwarded = 0;
  uint64_t cached = 0;
  uint64_t unanswered = 0;  ///< nobody answered, or there was nobody to ask
  uint64_t malformed = 0;
  uint64_t refused = 0;
};

/// One query in, one answer out, now or later: from the zone, from memory, or from the host's
/// resolvers.
class DnsResponder {
 public:
  /// `zone` must outlive it. `draw_id`: as of DnsForward.
  DnsResponder(const DnsZone& zone, Rng rng, std::function<uint16_t()> draw_id)
      : zone_(zone), rng_(rng), forward_(std::move(draw_id)) {}

  void set_resolvers(std::vector<Endpoint> resolvers);
  [[nodiscard]] const std::vector<Endpoint>& resolvers() const { return forward_.resolvers(); }

  void query(const DnsClient& from, ByteView bytes, Instant now, DnsEffects& out);
  void replied(uint64_t attempt, const Endpoint& from, ByteView bytes, Instant now,
               DnsEffects& out);
  void failed(uint64_t attempt, Instant now, DnsEffects& out);
  void advance(Instant now, DnsEffects& out);
  [[nodiscard]] Instant next_deadline() const { return forward_.next_deadline(); }

  [[nodiscard]] const DnsCounters& counters() const { return counters_; }
  [[nodiscard]] const DnsCache& cache() const { return cache_; }
  [[nodiscard]] const DnsForward& forward() const { return forward_; }

 private:
  void answer(const DnsAsker& asker, const DnsAnswer& answer, DnsEffects& out);
  void from_elsewhere(DnsAsker asker, Instant now, DnsEffects& out);
  void carry_on(Instant now, DnsEffects& out);
  [[nodiscard]] static size_t limit(const DnsAsker& asker) {
    return asker.client.tcp ? kMaxDnsTcp : asker.query.udp_bytes;
  }

  const DnsZone& zone_;
  Rng rng_;
  DnsCache cache_;
  DnsForward forward_;
  DnsForwardEffects forwarding_;
  DnsCounters counters_;
};

}  // namespace kith
