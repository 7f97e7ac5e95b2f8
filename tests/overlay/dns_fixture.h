#pragma once

#include <string>
#include <string_view>

#include "overlay/dns/dns_message.h"

namespace kith::dns_fixture {

inline void append(Bytes& out, std::initializer_list<unsigned> bytes) {
  for (const unsigned byte : bytes) out.push_back(static_cast<uint8_t>(byte));
}
inline void append16(Bytes& out, unsigned value) {
  append(out, {value >> 8 & 0xff, value & 0xff});
}
inline void append(Bytes& out, std::string_view text) {
  out.insert(out.end(), text.begin(), text.end());
}

inline Bytes header(unsigned id, unsigned flags, unsigned questions, unsigned answers,
                    unsigned authorities, unsigned additional) {
  Bytes out;
  for (const unsigned word : {id, flags, questions, answers, authorities, additional})
    append16(out, word);
  return out;
}

/// As a stub resolver asks; `udp_bytes` other than 0 adds EDNS.
inline Bytes question(std::string_view name, unsigned type, unsigned udp_bytes = 0,
                      unsigned id = 0x1234) {
  Bytes out = header(id, 0x0100, 1, 0, 0, udp_bytes != 0 ? 1 : 0);
  append(out, dns_wire_name(name).value());
  append16(out, type);
  append16(out, kDnsInternet);
  if (udp_bytes != 0) {
    append(out, {0, 0, 41});
    append16(out, udp_bytes);
    append(out, {0, 0, 0, 0, 0, 0});
  }
  return out;
}

/// A record whose owner is the question.
inline void append_record(Bytes& out, unsigned type, unsigned ttl_s, std::string_view data) {
  append(out, {0xc0, 12});
  append16(out, type);
  append16(out, kDnsInternet);
  append16(out, ttl_s >> 16);
  append16(out, ttl_s & 0xffff);
  append16(out, static_cast<unsigned>(data.size()));
  append(out, data);
}

inline unsigned word(ByteView bytes, size_t at) {
  return static_cast<unsigned>(bytes[at] << 8 | bytes[at + 1]);
}
inline unsigned code_of(ByteView bytes) {
  return word(bytes, 2) & 0xf;
}
inline bool is_truncated(ByteView bytes) {
  return (word(bytes, 2) & 0x0200) != 0;
}

/// The A records of an answer, in their order.
inline std::vector<std::string> addresses_of(ByteView bytes) {
  std::vector<std::string> out;
  size_t at = kDnsHeaderBytes;
  if (word(bytes, 4) == 1) {
    (void)read_dns_name(bytes, at);
    at += 4;
  }
  for (unsigned left = word(bytes, 6); left > 0; --left) {
    (void)read_dns_name(bytes, at);
    const unsigned type = word(bytes, at);
    const size_t length = word(bytes, at + 8);
    at += 10;
    if (type == dns_type::kA)
      out.push_back(Ipv4{word(bytes, at) << 16 | word(bytes, at + 2)}.text());
    at += length;
  }
  return out;
}

inline Ipv4 ip(std::string_view text) {
  return Ipv4::parse(text).value();
}

}  // namespace kith::dns_fixture
