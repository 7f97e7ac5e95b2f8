#include "overlay/netlink/netlink_bytes.h"

#include <arpa/inet.h>

#include <cstddef>
#include <utility>

namespace kith {

size_t NetlinkBytes::begin(uint16_t type, uint16_t flags, uint32_t sequence) {
  end();
  message_at_ = bytes_.size();
  nlmsghdr header{};
  header.nlmsg_type = type;
  header.nlmsg_flags = static_cast<uint16_t>(NLM_F_REQUEST | flags);
  header.nlmsg_seq = sequence;
  raw(bytes_of(header));
  return message_at_;
}

void NetlinkBytes::end() {
  if (bytes_.empty()) return;
  const auto length = static_cast<uint32_t>(bytes_.size() - message_at_);
  std::memcpy(&bytes_[message_at_ + offsetof(nlmsghdr, nlmsg_len)], &length, sizeof length);
}

Bytes NetlinkBytes::finish() {
  end();
  return std::exchange(bytes_, {});
}

void NetlinkBytes::add_flags(size_t message, uint16_t flags) {
  uint8_t* at = &bytes_[message + offsetof(nlmsghdr, nlmsg_flags)];
  uint16_t all = 0;
  std::memcpy(&all, at, sizeof all);
  all = static_cast<uint16_t>(all | flags);
  std::memcpy(at, &all, sizeof all);
}

void NetlinkBytes::number(size_t message, uint32_t sequence) {
  std::memcpy(&bytes_[message + offsetof(nlmsghdr, nlmsg_seq)], &sequence, sizeof sequence);
}

NetlinkBytes& NetlinkBytes::raw(ByteView bytes) {
  bytes_.insert(bytes_.end(), bytes.begin(), bytes.end());
  bytes_.resize(NLMSG_ALIGN(bytes_.size()));
  return *this;
}

NetlinkBytes& NetlinkBytes::attribute(uint16_t type, ByteView value) {
  nlattr header{};
  header.nla_type = type;
  header.nla_len = static_cast<uint16_t>(NLA_HDRLEN + value.size());
  return raw(bytes_of(header)).raw(value);
}

NetlinkBytes& NetlinkBytes::text(uint16_t type, std::string_view value) {
  Bytes with_end(value.begin(), value.end());
  with_end.push_back(0);
  return attribute(type, with_end);
}

NetlinkBytes& NetlinkBytes::be16(uint16_t type, uint16_t value) {
  value = htons(value);
  return attribute(type, bytes_of(value));
}

NetlinkBytes& NetlinkBytes::be32(uint16_t type, uint32_t value) {
  return u32(type, htonl(value));
}

size_t NetlinkBytes::open(uint16_t type) {
  const size_t at = bytes_.size();
  attribute(static_cast<uint16_t>(type | NLA_F_NESTED), {});
  return at;
}

void NetlinkBytes::close(size_t nest) {
  const auto length = static_cast<uint16_t>(bytes_.size() - nest);
  std::memcpy(&bytes_[nest + offsetof(nlattr, nla_len)], &length, sizeof length);
}

ByteView find_attribute(ByteView bytes, uint16_t type) {
  ByteView found;
  bool any = false;
  for_attributes(bytes, [&](uint16_t here, ByteView value) {
    if (here == type && !any) {
      found = value;
      any = true;
    }
  });
  return found;
}

uint32_t u32_of(ByteView value) {
  uint32_t out = 0;
  if (value.size() >= sizeof out) std::memcpy(&out, value.data(), sizeof out);
  return out;
}

std::string text_of(ByteView value) {
  const std::string_view all = as_text(value);
  return std::string(all.substr(0, all.find('\0')));
}

}  // namespace kith
