#include "overlay/dns/dns_message.h"

#include <algorithm>

namespace kith {
namespace {

constexpr uint16_t kResponse = 0x8000;
constexpr uint16_t kOpcodeMask = 0x7800;
constexpr uint16_t kAuthoritative = 0x0400;
constexpr uint16_t kTruncated = 0x0200;
constexpr uint16_t kRecursionDesired = 0x0100;
constexpr uint16_t kRecursionAvailable = 0x0080;
constexpr uint16_t kCheckingDisabled = 0x0010;
constexpr uint16_t kCodeMask = 0x000f;
constexpr uint8_t kPointer = 0xc0;
constexpr uint32_t kDnssecOk = 0x8000;  // in an OPT record's TTL
constexpr size_t kOptBytes = 11;
constexpr uint16_t kFirstMeta = 249;  // TKEY, TSIG, IXFR, AXFR, MAILB, MAILA
constexpr size_t kMaxAdditional = 8;  // of a query: OPT, and what else newer clients may add
constexpr std::string_view kReverse = ".in-addr.arpa";

uint16_t get16(ByteView bytes, size_t at) {
  return static_cast<uint16_t>(bytes[at] << 8 | bytes[at + 1]);
}
uint32_t get32(ByteView bytes, size_t at) {
  return static_cast<uint32_t>(get16(bytes, at)) << 16 | get16(bytes, at + 2);
}
void put16(Bytes& out, size_t value) {
  out.push_back(static_cast<uint8_t>(value >> 8));
  out.push_back(static_cast<uint8_t>(value));
}
void put32(Bytes& out, uint32_t value) {
  put16(out, value >> 16);
  put16(out, value & 0xffff);
}
void set16(Bytes& out, size_t at, size_t value) {
  out[at] = static_cast<uint8_t>(value >> 8);
  out[at + 1] = static_cast<uint8_t>(value);
}

char lowered(uint8_t c) {
  return static_cast<char>(c >= 'A' && c <= 'Z' ? c + 32 : c);
}

/// One resource record, less its owner's name.
struct Record {
  uint16_t type = 0;
  uint16_t klass = 0;
  size_t ttl_at = 0;
  size_t data_at = 0;
  size_t data_bytes = 0;
};

std::optional<Record> read_record(ByteView message, size_t& at, std::string* owner = nullptr) {
  auto name = read_dns_name(message, at);
  if (!name || message.size() - at < 10) return {};
  if (owner != nullptr) *owner = std::move(*name);
  Record record{get16(message, at), get16(message, at + 2), at + 4, at + 10,
                get16(message, at + 8)};
  if (message.size() - record.data_at < record.data_bytes) return {};
  at = record.data_at + record.data_bytes;
  return record;
}

bool read_question(ByteView message, size_t& at, DnsQuestion& out) {
  auto name = read_dns_name(message, at);
  if (!name || message.size() - at < 4) return false;
  out = {std::move(*name), get16(message, at), get16(message, at + 2)};
  at += 4;
  return true;
}

/// The OPT record among a query's additional ones: RFC 6891. False: malformed.
bool read_additional(ByteView message, size_t at, size_t count, DnsQuery& query) {
  if (count > kMaxAdditional) return false;
  for (size_t i = 0; i < count; ++i) {
    std::string owner;
    const auto record = read_record(message, at, &owner);
    if (!record) return false;
    if (record->type != dns_type::kOpt) continue;
    if (query.edns || owner.size() != 1) return false;
    query.edns = true;
    query.udp_bytes = std::clamp<size_t>(record->klass, kDnsPlainUdp, kMaxDnsUdp);
    const uint32_t extended = get32(message, record->ttl_at);
    query.dnssec_ok = (extended & kDnssecOk) != 0;
    if ((extended >> 16 & 0xff) != 0) query.fault = DnsCode::kBadVersion;
  }
  return at == message.size();
}

void put_opt(Bytes& out, bool dnssec_ok, DnsCode code) {
  out.push_back(0);
  put16(out, dns_type::kOpt);
  put16(out, kMaxDnsUdp);
  put32(out, static_cast<uint32_t>(code) >> 4 << 24 | (dnssec_ok ? kDnssecOk : 0));
  put16(out, 0);
}

}  // namespace

std::optional<std::string> dns_wire_name(std::string_view text) {
  std::string out;
  if (text.ends_with('.')) text.remove_suffix(1);
  while (!text.empty()) {
    const size_t length = std::min(text.find('.'), text.size());
    if (length == 0 || length > kMaxDnsLabel) return {};
    out += static_cast<char>(length);
    out += text.substr(0, length);
    if (length + 1 == text.size()) return {};
    text.remove_prefix(std::min(length + 1, text.size()));
  }
  out += '\0';
  if (out.size() > kMaxDnsName) return {};
  return out;
}

std::optional<std::string> dns_text_name(std::string_view wire) {
  std::string out;
  for (size_t at = 0; at < wire.size() && wire[at] != 0;) {
    const size_t length = static_cast<uint8_t>(wire[at++]);
    if (!out.empty()) out += '.';
    for (const char raw : wire.substr(at, length)) {
      const auto c = static_cast<uint8_t>(raw);
      if (c <= ' ' || c >= 127 || c == '.') return {};
      out += raw;
    }
    at += length;
  }
  if (out.empty()) return {};
  return out;
}

std::string dns_reverse_name(Ipv4 address) {
  return Ipv4{__builtin_bswap32(address.value)}.text() + std::string(kReverse);
}

std::optional<Ipv4> dns_reverse_address(std::string_view text) {
  if (!text.ends_with(kReverse)) return {};
  text.remove_suffix(kReverse.size());
  const auto address = Ipv4::parse(text);
  if (!address) return {};
  return Ipv4{__builtin_bswap32(address->value)};
}

std::optional<std::string> read_dns_name(ByteView message, size_t& at) {
  std::string out;
  size_t from = at;
  size_t floor = at;  // a pointer leads before where the name, or the last pointer's target, began
  bool jumped = false;
  while (true) {
    if (from >= message.size()) return {};
    const uint8_t length = message[from];
    if ((length & kPointer) == kPointer) {
      if (from + 1 >= message.size()) return {};
      const size_t target = get16(message, from) & 0x3fff;
      if (target >= floor || target < kDnsHeaderBytes) return {};
      if (!jumped) at = from + 2;
      jumped = true;
      from = floor = target;
      continue;
    }
    if (length > kMaxDnsLabel || message.size() - from <= length) return {};
    out += static_cast<char>(length);
    if (out.size() + length > kMaxDnsName) return {};
    for (const uint8_t c : message.subspan(from + 1, length)) out += lowered(c);
    from += 1 + size_t{length};
    if (length == 0) break;
  }
  if (!jumped) at = from;
  return out;
}

std::optional<DnsQuery> read_dns_query(ByteView bytes) {
  if (bytes.size() < kDnsHeaderBytes) return {};
  const uint16_t flags = get16(bytes, 2);
  if ((flags & kResponse) != 0) return {};
  DnsQuery query;
  query.id = get16(bytes, 0);
  query.recursion_desired = (flags & kRecursionDesired) != 0;
  query.checking_disabled = (flags & kCheckingDisabled) != 0;
  query.fault = DnsCode::kFormErr;
  if ((flags & kOpcodeMask) != 0) {
    query.fault = DnsCode::kNotImplemented;
    return query;
  }
  size_t at = kDnsHeaderBytes;
  if (bytes.size() > kMaxDnsQuery || get16(bytes, 4) != 1 || get16(bytes, 6) != 0 ||
      get16(bytes, 8) != 0 || !read_question(bytes, at, query.question))
    return query;
  query.as_asked.assign(bytes.begin() + kDnsHeaderBytes,
                        bytes.begin() + static_cast<ptrdiff_t>(at));
  query.fault = DnsCode::kNoError;
  if (!read_additional(bytes, at, get16(bytes, 10), query)) query.fault = DnsCode::kFormErr;
  const bool meta = query.question.type >= kFirstMeta && query.question.type < dns_type::kAny;
  if (query.fault == DnsCode::kNoError && (query.question.klass != kDnsInternet || meta))
    query.fault = DnsCode::kRefused;
  return query;
}

Bytes encode_dns_answer(const DnsQuery& query, const DnsAnswer& answer, size_t limit) {
  const bool echo = !query.as_asked.empty();
  Bytes out;
  out.reserve(kDnsHeaderBytes + query.as_asked.size() + 16 * answer.addresses.size() + kOptBytes);
  put16(out, query.id);
  uint16_t flags = kResponse | (static_cast<uint16_t>(answer.code) & kCodeMask);
  if (answer.authoritative) flags |= kAuthoritative;
  if (answer.recursion) flags |= kRecursionAvailable;
  if (query.recursion_desired) flags |= kRecursionDesired;
  if (query.checking_disabled) flags |= kCheckingDisabled;
  put16(out, flags);
  put16(out, echo ? 1 : 0);
  for (int i = 0; i < 3; ++i) put16(out, 0);
  out.insert(out.end(), query.as_asked.begin(), query.as_asked.end());

  const size_t room = limit - std::min(limit, query.edns ? kOptBytes : 0);
  size_t count = 0;
  const auto put = [&](uint16_t type, ByteView data) {
    if (out.size() + 12 + data.size() > room) {
      flags |= kTruncated;
      return;
    }
    put16(out, size_t{kPointer} << 8 | kDnsHeaderBytes);
    put16(out, type);
    put16(out, kDnsInternet);
    put32(out, answer.ttl_s);
    put16(out, data.size());
    out.insert(out.end(), data.begin(), data.end());
    ++count;
  };
  for (const auto [value] : answer.addresses) {
    const uint8_t data[] = {static_cast<uint8_t>(value >> 24), static_cast<uint8_t>(value >> 16),
                            static_cast<uint8_t>(value >> 8), static_cast<uint8_t>(value)};
    put(dns_type::kA, data);
    if ((flags & kTruncated) != 0) break;
  }
  if (!answer.pointer.empty())
    if (const auto name = dns_wire_name(answer.pointer)) put(dns_type::kPtr, as_bytes(*name));
  set16(out, 2, flags);
  set16(out, 6, count);
  if (query.edns) {
    put_opt(out, query.dnssec_ok, answer.code);
    set16(out, 10, 1);
  }
  return out;
}

Bytes encode_dns_query(const DnsQuery& query, uint16_t id) {
  Bytes out;
  put16(out, id);
  put16(out, kRecursionDesired | (query.checking_disabled ? kCheckingDisabled : 0));
  put16(out, 1);
  put16(out, 0);
  put16(out, 0);
  put16(out, query.edns ? 1 : 0);
  out.insert(out.end(), query.question.name.begin(), query.question.name.end());
  put16(out, query.question.type);
  put16(out, query.question.klass);
  if (query.edns) put_opt(out, query.dnssec_ok, DnsCode::kNoError);
  return out;
}

namespace {

/// The fields of a SOA record's data: RFC 2308, section 5.
std::optional<uint32_t> soa_minimum(ByteView message, const Record& soa) {
  const ByteView until = message.first(soa.data_at + soa.data_bytes);
  size_t at = soa.data_at;
  if (!read_dns_name(until, at) || !read_dns_name(until, at) || until.size() - at != 20) return {};
  return get32(until, at + 16);
}

}  // namespace

std::optional<DnsReply> read_dns_reply(ByteView bytes) {
  if (bytes.size() < kDnsHeaderBytes) return {};
  const uint16_t flags = get16(bytes, 2);
  if ((flags & kResponse) == 0 || (flags & kOpcodeMask) != 0 || get16(bytes, 4) != 1) return {};
  DnsReply reply;
  reply.id = get16(bytes, 0);
  reply.code = static_cast<DnsCode>(flags & kCodeMask);
  reply.truncated = (flags & kTruncated) != 0;
  size_t at = kDnsHeaderBytes;
  if (!read_question(bytes, at, reply.question)) return {};
  if (reply.truncated) return reply;

  const size_t answers = get16(bytes, 6);
  const size_t total = answers + get16(bytes, 8) + get16(bytes, 10);
  if (total > kMaxDnsRecords) return {};
  uint32_t least = UINT32_MAX;
  std::optional<uint32_t> negative;
  for (size_t i = 0; i < total; ++i) {
    const auto record = read_record(bytes, at);
    if (!record) return {};
    if (record->type == dns_type::kOpt) continue;
    // RFC 2181, section 8: with the highest bit set, as if it were zero.
    const uint32_t ttl = get32(bytes, record->ttl_at);
    least = std::min(least, ttl > INT32_MAX ? 0 : ttl);
    reply.ttl_at.push_back(static_cast<uint16_t>(record->ttl_at));
    if (record->type == dns_type::kSoa)
      if (const auto minimum = soa_minimum(bytes, *record)) negative = minimum;
  }
  if (at != bytes.size()) return {};
  reply.empty = answers == 0;
  if (reply.code == DnsCode::kNoError && !reply.empty)
    reply.fresh_for = least;
  else if (negative && (reply.code == DnsCode::kNoError || reply.code == DnsCode::kNoSuchName))
    reply.fresh_for = std::min(least, *negative);
  return reply;
}

Bytes pass_on(ByteView bytes, const DnsReply& reply, const DnsQuery& query, uint32_t age_s,
              size_t limit) {
  const size_t asked = query.as_asked.size();
  const bool cut = bytes.size() > limit || reply.truncated;
  Bytes out(bytes.begin(),
            cut ? bytes.begin() + static_cast<ptrdiff_t>(kDnsHeaderBytes + asked) : bytes.end());
  set16(out, 0, query.id);
  unsigned flags = get16(bytes, 2) & ~unsigned{kRecursionDesired};
  if (query.recursion_desired) flags |= kRecursionDesired;
  if (cut) flags |= kTruncated;
  set16(out, 2, flags | kRecursionAvailable);
  std::copy(query.as_asked.begin(), query.as_asked.end(), out.begin() + kDnsHeaderBytes);
  if (cut) {
    for (size_t at = 6; at < kDnsHeaderBytes; at += 2) set16(out, at, 0);
    if (query.edns) {
      put_opt(out, query.dnssec_ok, reply.code);
      set16(out, 10, 1);
    }
    return out;
  }
  for (const size_t at : reply.ttl_at) {
    const uint32_t ttl = get32(bytes, at);
    const uint32_t left = ttl - std::min(ttl, age_s);
    set16(out, at, left >> 16);
    set16(out, at + 2, left & 0xffff);
  }
  return out;
}

}  // namespace kith
