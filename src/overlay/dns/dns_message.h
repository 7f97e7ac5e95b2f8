#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/ipv4.h"

namespace kith {

// DNS on the wire, as far as a resolver for containers needs it: RFC 1035, 2181, 6891.

constexpr size_t kDnsHeaderBytes = 12;
constexpr size_t kMaxDnsName = 255;  ///< on the wire, with its length bytes and the root's
constexpr size_t kMaxDnsLabel = 63;
constexpr size_t kDnsPlainUdp = 512;  ///< what a client without EDNS takes by UDP
constexpr size_t kMaxDnsUdp = 1232;   ///< offered and kept to, so that nothing is fragmented
constexpr size_t kMaxDnsTcp = 65'535;
constexpr size_t kMaxDnsQuery = 4'096;
constexpr size_t kMaxDnsRecords = 4'096;  ///< of one message that is passed on
constexpr uint16_t kDnsPort = 53;

namespace dns_type {
constexpr uint16_t kA = 1;
constexpr uint16_t kSoa = 6;
constexpr uint16_t kPtr = 12;
constexpr uint16_t kAaaa = 28;
constexpr uint16_t kOpt = 41;
constexpr uint16_t kAny = 255;
}  // namespace dns_type
constexpr uint16_t kDnsInternet = 1;  ///< the class IN

enum class DnsCode : uint8_t {
  kNoError = 0,
  kFormErr = 1,
  kServFail = 2,
  kNoSuchName = 3,
  kNotImplemented = 4,
  kRefused = 5,
  kBadVersion = 16,  ///< of EDNS
};

/// `name` is in wire form, its letters small: two questions are equal if these are.
struct DnsQuestion {
  std::string name;
  uint16_t type = 0;
  uint16_t klass = kDnsInternet;
  auto operator<=>(const DnsQuestion&) const = default;
};

/// `web.app` as labels. Nothing if a label is empty or longer than 63, or the whole too long.
/// Letters stay as they are.
[[nodiscard]] std::optional<std::string> dns_wire_name(std::string_view text);
/// Without a last dot. Nothing for the root, and where a label has a dot, a blank or a byte that
/// does not print: no name of ours has.
[[nodiscard]] std::optional<std::string> dns_text_name(std::string_view wire);
/// `4.3.2.1.in-addr.arpa` as 1.2.3.4.
[[nodiscard]] std::optional<Ipv4> dns_reverse_address(std::string_view text);
[[nodiscard]] std::string dns_reverse_name(Ipv4 address);

/// What a client sent.
struct DnsQuery {
  uint16_t id = 0;
  bool recursion_desired = false;
  bool checking_disabled = false;
  DnsCode fault = DnsCode::kNoError;  ///< else it is answered with just this
  DnsQuestion question;
  Bytes as_asked;  ///< the question as it came, to be echoed letter by letter; may be empty
  bool edns = false;
  bool dnssec_ok = false;
  size_t udp_bytes = kDnsPlainUdp;  ///< between kDnsPlainUdp and kMaxDnsUdp
};

/// Nothing: not to be answered at all, since it is no query.
[[nodiscard]] std::optional<DnsQuery> read_dns_query(ByteView bytes);

/// What this node itself has to say.
struct DnsAnswer {
  DnsCode code = DnsCode::kNoError;
  bool authoritative = false;
  bool recursion = true;          ///< RA
  uint32_t ttl_s = 0;             ///< of all records
  std::vector<Ipv4> addresses{};  ///< A records
  std::string pointer{};          ///< a PTR record, as text
};

/// At most `limit` bytes (12 + the question at the least): what does not fit is left out, whole
/// records, and the answer says that it is truncated.
[[nodiscard]] Bytes encode_dns_answer(const DnsQuery& query, const DnsAnswer& answer, size_t limit);

/// The same question to another resolver.
[[nodiscard]] Bytes encode_dns_query(const DnsQuery& query, uint16_t id);

/// What another resolver answered: checked throughout, not understood.
struct DnsReply {
  uint16_t id = 0;
  DnsCode code = DnsCode::kNoError;
  bool truncated = false;
  bool empty = true;  ///< no record answers
  DnsQuestion question;
  std::vector<uint16_t> ttl_at;       ///< where the TTLs stand
  std::optional<uint32_t> fresh_for;  ///< seconds; none: not to be kept
};

/// Nothing unless every record is whole, every owner's name can be read, and there is one question.
/// A message that says it is truncated may end early.
[[nodiscard]] std::optional<DnsReply> read_dns_reply(ByteView bytes);

/// `reply` as the answer to `query`: its id and letters, TTLs less `age_s`; cut down to header and
/// question, and marked as truncated, above `limit` bytes or if it was truncated already.
/// `query` must be what was asked.
[[nodiscard]] Bytes pass_on(ByteView bytes, const DnsReply& reply, const DnsQuery& query,
                            uint32_t age_s, size_t limit);

/// Reads the name at `at`, following pointers, which must lead backwards; `at` moves past it.
/// Nothing, and `at` anywhere, if it is malformed.
[[nodiscard]] std::optional<std::string> read_dns_name(ByteView message, size_t& at);

}  // namespace kith
