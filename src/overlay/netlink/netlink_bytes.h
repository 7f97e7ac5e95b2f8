#pragma once

#include <linux/netlink.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "base/bytes.h"

namespace kith {

template <class T>
[[nodiscard]] ByteView bytes_of(const T& value) {
  return {reinterpret_cast<const uint8_t*>(&value), sizeof value};
}

/// Messages for a netlink socket, one after the other: a header, a family's own struct, attributes
/// that may nest (netlink(7)). Everything is in the host's byte order unless the kernel's header
/// says otherwise.
class NetlinkBytes {
 public:
  NetlinkBytes() = default;
  /// One message, which NetlinkSocket numbers. `flags` beside NLM_F_REQUEST.
  NetlinkBytes(uint16_t type, uint16_t flags) { begin(type, flags, 0); }

  /// Ends the message before. Returns where it begins.
  size_t begin(uint16_t type, uint16_t flags, uint32_t sequence);
  template <class Struct>
  NetlinkBytes& body(const Struct& body) {
    return raw(bytes_of(body));
  }
  NetlinkBytes& attribute(uint16_t type, ByteView value);
  NetlinkBytes& text(uint16_t type, std::string_view value);  ///< with a zero at its end
  NetlinkBytes& u8(uint16_t type, uint8_t value) { return attribute(type, bytes_of(value)); }
  NetlinkBytes& u32(uint16_t type, uint32_t value) { return attribute(type, bytes_of(value)); }
  NetlinkBytes& be16(uint16_t type, uint16_t value);
  NetlinkBytes& be32(uint16_t type, uint32_t value);
  /// An attribute of attributes, until `close` of what it returns.
  [[nodiscard]] size_t open(uint16_t type);
  void close(size_t nest);

  void add_flags(size_t message, uint16_t flags);
  void number(size_t message, uint32_t sequence);
  [[nodiscard]] size_t size() const { return bytes_.size(); }
  [[nodiscard]] Bytes finish();

 private:
  NetlinkBytes& raw(ByteView bytes);
  void end();
  Bytes bytes_;
  size_t message_at_ = 0;
};

/// Calls `visit(header, rest of the message)` for each message of a read; a damaged one ends it.
template <class Visit>
void for_messages(ByteView bytes, Visit visit) {
  while (bytes.size() >= sizeof(nlmsghdr)) {
    nlmsghdr header{};
    std::memcpy(&header, bytes.data(), sizeof header);
    if (header.nlmsg_len < sizeof header || header.nlmsg_len > bytes.size()) return;
    visit(header, bytes.subspan(NLMSG_HDRLEN, header.nlmsg_len - NLMSG_HDRLEN));
    bytes = bytes.subspan(std::min<size_t>(bytes.size(), NLMSG_ALIGN(header.nlmsg_len)));
  }
}

/// Calls `visit(type, value)` for each attribute; a damaged one ends it.
template <class Visit>
void for_attributes(ByteView bytes, Visit visit) {
  while (bytes.size() >= NLA_HDRLEN) {
    nlattr header{};
    std::memcpy(&header, bytes.data(), sizeof header);
    if (header.nla_len < NLA_HDRLEN || header.nla_len > bytes.size()) return;
    visit(static_cast<uint16_t>(header.nla_type & NLA_TYPE_MASK),
          bytes.subspan(NLA_HDRLEN, header.nla_len - NLA_HDRLEN));
    bytes = bytes.subspan(std::min<size_t>(bytes.size(), NLA_ALIGN(header.nla_len)));
  }
}

/// The first attribute of this type; empty if there is none.
[[nodiscard]] ByteView find_attribute(ByteView bytes, uint16_t type);
[[nodiscard]] uint32_t u32_of(ByteView value);  ///< zero if it is too short
[[nodiscard]] std::string text_of(ByteView value);

}  // namespace kith
