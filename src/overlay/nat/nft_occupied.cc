#include "overlay/nat/nft_occupied.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include <algorithm>
#include <charconv>
#include <string>
#include <vector>

#include "overlay/nat/nft_frame.h"
#include "overlay/nat/nft_ipv6_ports.h"
#include "overlay/nat/nft_table.h"

namespace kith {
namespace {

constexpr std::string_view kUserComment = "user ";

/// The values that a rule compares with, in order.
std::vector<ByteView> compared_values(ByteView rule) {
  std::vector<ByteView> out;
  for_attributes(find_attribute(rule, NFTA_RULE_EXPRESSIONS), [&](uint16_t, ByteView expression) {
    if (text_of(find_attribute(expression, NFTA_EXPR_NAME)) != "cmp") return;
    const ByteView data = find_attribute(find_attribute(expression, NFTA_EXPR_DATA), NFTA_CMP_DATA);
    out.push_back(find_attribute(data, NFTA_DATA_VALUE));
  });
  return out;
}

std::optional<uint32_t> commented_user(ByteView rule) {
  constexpr size_t kTypeAndLength = 2;
  const ByteView data = find_attribute(rule, NFTA_RULE_USERDATA);
  if (data.size() <= kTypeAndLength) return std::nullopt;
  const std::string comment = text_of(data.subspan(kTypeAndLength));
  if (!comment.starts_with(kUserComment)) return std::nullopt;
  uint32_t user = 0;
  std::from_chars(comment.data() + kUserComment.size(), comment.data() + comment.size(), user);
  return user;
}

/// Nothing for the chain's other rules.
std::optional<HostListener> listener_of_rule(ByteView rule, bool six) {
  const std::vector<ByteView> values = compared_values(rule);
  if (values.size() < 2 || values[0].size() != 1 || values[1].size() != 2) return std::nullopt;
  HostListener out{static_cast<PortProtocol>(values[0][0]),
                   static_cast<uint16_t>(values[1][0] << 8 | values[1][1])};
  const ByteView address = values.size() > 2 ? values[2] : ByteView();
  if (six) out.address6.emplace();
  if (six && address.size() == out.address6->size())
    std::ranges::copy(address, out.address6->begin());
  if (!six)
    for (const uint8_t byte : address) out.address.value = out.address.value << 8 | byte;
  return out;
}

}  // namespace

void write_occupied(NftBatch& batch, std::string_view chain, const HostListener& listener,
                    const Ruleset& rules) {
  constexpr uint32_t kIpv6Destination = 24;
  const auto user = rules.occupants.find(listener);
  batch.begin_rule(chain, user == rules.occupants.end()
                              ? ""
                              : std::string(kUserComment) + std::to_string(user->second));
  batch.only_ports(static_cast<uint8_t>(listener.protocol), listener.port, listener.port);
  if (!listener.address.none()) {
    batch.network_header(kIpDestination, sizeof(uint32_t));
    batch.equals(big_endian(listener.address.value));
  } else if (listener.address6.value_or(Ipv6Bytes{}) != Ipv6Bytes{}) {
    batch.network_header(kIpv6Destination, sizeof(Ipv6Bytes));
    batch.equals(*listener.address6);
  }
  batch.accept();
  batch.end_rule();
}

Occupants read_occupants(NftSocket& socket) {
  Occupants out;
  for (const bool six : {false, true}) {
    const auto rules = six ? socket.rules(NFPROTO_IPV6, kIpv6PortsTable, kToProxy)
                           : socket.rules(NFPROTO_IPV4, kNftTable, kOccupiedPorts);
    if (!rules) continue;
    for (const Bytes& rule : *rules)
      if (const auto listener = listener_of_rule(rule, six))
        out.emplace(*listener, commented_user(rule));
  }
  return out;
}

}  // namespace kith
