#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/instant.h"
#include "overlay/dns/dns_cache.h"
#include "overlay/dns/dns_message.h"

namespace kith {

/// Who is to be answered. `socket` is the driver's number of the socket or connection.
struct DnsClient {
  uint64_t socket = 0;
  Endpoint from;
  bool tcp = false;
};

struct DnsAsker {
  DnsClient client;
  DnsQuery query;
};

/// One message to another resolver. Each attempt has a socket of its own, with a port that the
/// kernel draws, until it is closed.
struct DnsAttempt {
  uint64_t number = 0;
  Endpoint to;
  bool tcp = false;
  Bytes bytes;  ///< without TCP's length
};

struct DnsOutcome {
  DnsKey key;
  std::vector<DnsAsker> askers;
  Bytes bytes;  ///< of the reply; empty: nobody answered
  DnsReply reply;
};

struct DnsForwardEffects {
  std::vector<DnsAttempt> attempts;
  std::vector<uint64_t> closed;
  std::vector<DnsOutcome> outcomes;
};

/// Puts questions to the host's resolvers, one after the other until one answers; the one that
/// answered is asked first the next time. Equal questions under way are one, so a resolver that
/// asks us in turn cannot make a storm. What it sends is answered within kGiveUp, before Docker's
/// own resolver (4 s) and a libc (5 s) lose patience.
class DnsForward {
 public:
  static constexpr size_t kMaxResolvers = 4;
  static constexpr size_t kMaxLookups = 512;
  static constexpr size_t kMaxAskers = 32;  ///< of one lookup
  static constexpr size_t kMaxTries = 4;
  static constexpr Duration kTryNext = std::chrono::milliseconds(800);
  static constexpr Duration kGiveUp = std::chrono::milliseconds(3500);

  /// `draw_id`: unforeseeable ids, since who guesses one, and the port, can answer in another's
  /// name.
  explicit DnsForward(std::function<uint16_t()> draw_id) : draw_id_(std::move(draw_id)) {}

  void set_resolvers(std::vector<Endpoint> resolvers);
  [[nodiscard]] const std::vector<Endpoint>& resolvers() const { return resolvers_; }

  /// False: there is nobody to ask, or too much is under way.
  [[nodiscard]] bool ask(const DnsKey& key, DnsAsker asker, Instant now, DnsForwardEffects& out);
  /// What does not fit the attempt is ignored: somebody else's, or forged.
  void replied(uint64_t attempt, const Endpoint& from, ByteView bytes, Instant now,
               DnsForwardEffects& out);
  /// Nothing will come of it.
  void failed(uint64_t attempt, Instant now, DnsForwardEffects& out);
  void advance(Instant now, DnsForwardEffects& out);
  [[nodiscard]] Instant next_deadline() const;

  [[nodiscard]] size_t under_way() const { return lookups_.size(); }

 private:
  struct Open {  ///< an attempt under way
    uint64_t lookup = 0;
    uint16_t id = 0;
    size_t resolver = 0;
    bool tcp = false;
  };
  struct Lookup {
    DnsKey key;
    std::vector<DnsAsker> askers;
    std::vector<uint64_t> attempts;  ///< open
    size_t tries = 0;
    size_t first = 0;  ///< the resolver asked first
    Instant next_try;
    Instant give_up;
    Bytes fallback;  ///< of who failed, or was cut short: better than nothing
    DnsReply fallback_reply;
  };
  using Lookups = std::map<uint64_t, Lookup>;

  void attempt(uint64_t number, size_t resolver, bool tcp, DnsForwardEffects& out);
  void try_next(uint64_t number, Instant now, DnsForwardEffects& out);
  void close(uint64_t attempt, DnsForwardEffects& out);
  void gone_wrong(uint64_t number, Instant now, DnsForwardEffects& out);
  void finish(uint64_t number, Bytes bytes, DnsReply reply, DnsForwardEffects& out);

  std::function<uint16_t()> draw_id_;
  std::vector<Endpoint> resolvers_;
  size_t preferred_ = 0;
  uint64_t next_number_ = 1;
  Lookups lookups_;
  std::map<DnsKey, uint64_t> by_key_;
  std::map<uint64_t, Open> open_;
};

/// The name servers of a resolv.conf, at most kMaxResolvers, in order and each once, without those
/// that are `ourselves`.
[[nodiscard]] std::vector<Endpoint> read_resolv_conf(std::string_view text,
                                                     const std::set<std::string>& ourselves);

}  // namespace kith
