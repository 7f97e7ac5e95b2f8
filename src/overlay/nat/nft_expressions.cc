// NftBatch: the expressions of a rule.

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/xt_NFQUEUE.h>
#include <linux/netfilter/xt_bpf.h>
#include <linux/netlink.h>

#include <algorithm>
#include <array>

#include "overlay/nat/nft_batch.h"

namespace kith {
namespace {

constexpr uint32_t kIntegerType = 4;  // nft's datatype.h
constexpr uint32_t kIpv4Type = 7;
constexpr uint32_t kPortType = 13;
constexpr std::string_view kBackends = "__map%d";  // the kernel puts a number there
// Tells who lists the table that keys are in host order and data in network order: libnftnl's
// udata.h, NFTNL_UDATA_SET_KEYBYTEORDER and _DATABYTEORDER, each a type, a length and a value.
constexpr std::array<uint8_t, 12> kByteOrders = {0, 4, 1, 0, 0, 0, 1, 4, 2, 0, 0, 0};
constexpr uint8_t kOriginal = 0;         // IP_CT_DIR_ORIGINAL
constexpr uint8_t kPortUnreachable = 3;  // ICMP_PORT_UNREACH

}  // namespace

void NftBatch::new_rule(uint16_t flags, std::string_view chain, std::string_view comment) {
  message(NFT_MSG_NEWRULE, flags);
  text(NFTA_RULE_TABLE, table_);
  text(NFTA_RULE_CHAIN, chain);
  // As nft stores a comment: type 0, the length, and the text with its terminator.
  if (!comment.empty())
    text(NFTA_RULE_USERDATA,
         std::string{'\0', static_cast<char>(comment.size() + 1)}.append(comment));
  rule_ = open(NFTA_RULE_EXPRESSIONS);
}

void NftBatch::begin_rule(std::string_view chain, std::string_view comment) {
  new_rule(NLM_F_CREATE | NLM_F_APPEND, chain, comment);
}

void NftBatch::begin_first_rule(std::string_view chain, std::string_view comment) {
  new_rule(NLM_F_CREATE, chain, comment);
}

void NftBatch::only_redirected() {
  connection(NFT_CT_STATUS);
  mask(host_order(IPS_DST_NAT));
  differs(host_order(0));
}

void NftBatch::end_rule() {
  close(rule_);
}

std::pair<size_t, size_t> NftBatch::open_expression(std::string_view name) {
  const size_t element = open(NFTA_LIST_ELEM);
  text(NFTA_EXPR_NAME, name);
  return {element, open(NFTA_EXPR_DATA)};
}

void NftBatch::close_expression(std::pair<size_t, size_t> nests) {
  close(nests.second);
  close(nests.first);
}

void NftBatch::meta(uint32_t key, NftRegister to) {
  const auto nests = open_expression("meta");
  number(NFTA_META_KEY, key);
  number(NFTA_META_DREG, static_cast<uint32_t>(to));
  close_expression(nests);
}

void NftBatch::set_meta(uint32_t key) {
  const auto nests = open_expression("meta");
  number(NFTA_META_KEY, key);
  number(NFTA_META_SREG, static_cast<uint32_t>(NftRegister::k0));
  close_expression(nests);
}

void NftBatch::payload(uint32_t base, uint32_t offset, uint32_t bytes, NftRegister to) {
  const auto nests = open_expression("payload");
  number(NFTA_PAYLOAD_DREG, static_cast<uint32_t>(to));
  number(NFTA_PAYLOAD_BASE, base);
  number(NFTA_PAYLOAD_OFFSET, offset);
  number(NFTA_PAYLOAD_LEN, bytes);
  close_expression(nests);
}

void NftBatch::network_header(uint32_t offset, uint32_t bytes, NftRegister to) {
  payload(NFT_PAYLOAD_NETWORK_HEADER, offset, bytes, to);
}

void NftBatch::transport_header(uint32_t offset, uint32_t bytes, NftRegister to) {
  payload(NFT_PAYLOAD_TRANSPORT_HEADER, offset, bytes, to);
}

void NftBatch::link_header(uint32_t offset, uint32_t bytes, NftRegister to) {
  payload(NFT_PAYLOAD_LL_HEADER, offset, bytes, to);
}

void NftBatch::limit_segments(uint16_t bytes) {
  constexpr uint8_t kMssOption = 2;
  constexpr uint32_t kAfterKindAndLength = 2;
  load(big_endian16(bytes));
  const auto nests = open_expression("exthdr");
  number(NFTA_EXTHDR_SREG, static_cast<uint32_t>(NftRegister::k0));
  attribute(NFTA_EXTHDR_TYPE, {&kMssOption, 1});
  number(NFTA_EXTHDR_OFFSET, kAfterKindAndLength);
  number(NFTA_EXTHDR_LEN, sizeof bytes);
  number(NFTA_EXTHDR_OP, NFT_EXTHDR_OP_TCPOPT);
  close_expression(nests);
}

void NftBatch::only_ports(uint8_t protocol, uint16_t first, uint16_t last) {
  meta(NFT_META_L4PROTO);
  equals({&protocol, 1});
  transport_header(2, sizeof(uint16_t));
  if (first == last) return equals(big_endian16(first));
  compare(NFT_CMP_GTE, big_endian16(first), NftRegister::k0);
  compare(NFT_CMP_LTE, big_endian16(last), NftRegister::k0);
}

void NftBatch::within(const Ipv4Prefix& prefix, uint32_t offset) {
  network_header(offset, sizeof(uint32_t));
  mask(big_endian(prefix.mask()));
  equals(big_endian(prefix.base.value));
}

void NftBatch::address_in(std::string_view set, uint32_t offset) {
  network_header(offset, sizeof(uint32_t));
  in(set);
}

void NftBatch::only_device(uint32_t side, std::string_view name) {
  meta(side);
  equals(device_key(name));
}

void NftBatch::only_devices(uint32_t side, std::string_view prefix) {
  meta(side);
  equals(Bytes(prefix.begin(), prefix.end()));
}

void NftBatch::only_without_way_back() {
  const auto nests = open_expression("fib");
  number(NFTA_FIB_RESULT, NFT_FIB_RESULT_OIF);
  number(NFTA_FIB_FLAGS, NFTA_FIB_F_SADDR | NFTA_FIB_F_IIF);
  number(NFTA_FIB_DREG, static_cast<uint32_t>(NftRegister::k0));
  close_expression(nests);
  equals(host_order(0));
}

void NftBatch::mark_connection() {
  const auto nests = open_expression("ct");
  number(NFTA_CT_KEY, NFT_CT_MARK);
  number(NFTA_CT_SREG, static_cast<uint32_t>(NftRegister::k0));
  close_expression(nests);
}

void NftBatch::duplicate() {
  const auto nests = open_expression("dup");
  number(NFTA_DUP_SREG_ADDR, static_cast<uint32_t>(NftRegister::k0));
  close_expression(nests);
}

void NftBatch::redirect(uint16_t port) {
  network_header(16, sizeof(uint32_t));
  destination(port);
}

void NftBatch::to_transparent_socket(uint16_t port) {
  load(in6addr_loopback.s6_addr);
  load(big_endian16(port), NftRegister::k4);
  const auto nests = open_expression("tproxy");
  number(NFTA_TPROXY_FAMILY, NFPROTO_IPV6);
  number(NFTA_TPROXY_REG_ADDR, static_cast<uint32_t>(NftRegister::k0));
  number(NFTA_TPROXY_REG_PORT, static_cast<uint32_t>(NftRegister::k4));
  close_expression(nests);
}

void NftBatch::only_control_group(uint64_t id, uint32_t level) {
  const auto nests = open_expression("socket");
  number(NFTA_SOCKET_KEY, NFT_SOCKET_CGROUPV2);
  number(NFTA_SOCKET_DREG, static_cast<uint32_t>(NftRegister::k0));
  number(NFTA_SOCKET_LEVEL, level);
  close_expression(nests);
  equals(bytes_of(id));
}

void NftBatch::only_chosen_by(int program) {
  xt_bpf_info_v1 match{};
  match.mode = XT_BPF_MODE_FD_ELF;
  match.fd = program;
  const auto nests = open_expression("match");
  text(NFTA_MATCH_NAME, "bpf");
  number(NFTA_MATCH_REV, 1);
  attribute(NFTA_MATCH_INFO, bytes_of(match));
  close_expression(nests);
}

void NftBatch::to_queue(uint16_t number_of_queue) {
  struct alignas(uint64_t) Padded {
    xt_NFQ_info_v3 target;
  } info{{number_of_queue, 1, 0}};
  const auto nests = open_expression("target");
  text(NFTA_TARGET_NAME, "NFQUEUE");
  number(NFTA_TARGET_REV, 3);
  attribute(NFTA_TARGET_INFO, bytes_of(info));
  close_expression(nests);
}

void NftBatch::connection(uint32_t key, bool original, NftRegister to) {
  const auto nests = open_expression("ct");
  number(NFTA_CT_KEY, key);
  number(NFTA_CT_DREG, static_cast<uint32_t>(to));
  if (original) attribute(NFTA_CT_DIRECTION, {&kOriginal, 1});
  close_expression(nests);
}

void NftBatch::destination_type(NftRegister to) {
  const auto nests = open_expression("fib");
  number(NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE);
  number(NFTA_FIB_FLAGS, NFTA_FIB_F_DADDR);
  number(NFTA_FIB_DREG, static_cast<uint32_t>(to));
  close_expression(nests);
}

void NftBatch::mask(ByteView mask, NftRegister at) {
  const auto nests = open_expression("bitwise");
  number(NFTA_BITWISE_SREG, static_cast<uint32_t>(at));
  number(NFTA_BITWISE_DREG, static_cast<uint32_t>(at));
  number(NFTA_BITWISE_LEN, static_cast<uint32_t>(mask.size()));
  const size_t by = open(NFTA_BITWISE_MASK);
  attribute(NFTA_DATA_VALUE, mask);
  close(by);
  const size_t flip = open(NFTA_BITWISE_XOR);
  attribute(NFTA_DATA_VALUE, Bytes(mask.size()));
  close(flip);
  close_expression(nests);
}

void NftBatch::compare(uint32_t operation, ByteView value, NftRegister at) {
  const auto nests = open_expression("cmp");
  number(NFTA_CMP_SREG, static_cast<uint32_t>(at));
  number(NFTA_CMP_OP, operation);
  const size_t data = open(NFTA_CMP_DATA);
  attribute(NFTA_DATA_VALUE, value);
  close(data);
  close_expression(nests);
}

void NftBatch::equals(ByteView value, NftRegister at) {
  compare(NFT_CMP_EQ, value, at);
}

void NftBatch::differs(ByteView value, NftRegister at) {
  compare(NFT_CMP_NEQ, value, at);
}

void NftBatch::in(std::string_view set, NftRegister at) {
  const auto nests = open_expression("lookup");
  text(NFTA_LOOKUP_SET, set);
  number(NFTA_LOOKUP_SREG, static_cast<uint32_t>(at));
  close_expression(nests);
}

void NftBatch::verdict_of(std::string_view map, NftRegister at) {
  const auto nests = open_expression("lookup");
  text(NFTA_LOOKUP_SET, map);
  number(NFTA_LOOKUP_SREG, static_cast<uint32_t>(at));
  number(NFTA_LOOKUP_DREG, NFT_REG_VERDICT);
  close_expression(nests);
}

void NftBatch::verdict(int32_t code, std::string_view chain) {
  const size_t nest = open(NFTA_DATA_VERDICT);
  number(NFTA_VERDICT_CODE, static_cast<uint32_t>(code));
  if (!chain.empty()) text(NFTA_VERDICT_CHAIN, chain);
  close(nest);
}

void NftBatch::immediate(int32_t code, std::string_view chain) {
  const auto nests = open_expression("immediate");
  number(NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT);
  const size_t data = open(NFTA_IMMEDIATE_DATA);
  verdict(code, chain);
  close(data);
  close_expression(nests);
}

void NftBatch::jump(std::string_view chain) {
  immediate(NFT_JUMP, chain);
}

void NftBatch::go_to(std::string_view chain) {
  immediate(NFT_GOTO, chain);
}

void NftBatch::leave() {
  immediate(NFT_RETURN, {});
}

void NftBatch::accept() {
  immediate(NF_ACCEPT, {});
}

void NftBatch::drop() {
  immediate(NF_DROP, {});
}

void NftBatch::masquerade() {
  const auto nests = open_expression("masq");
  // It keeps the client's port. A random one may be in TIME_WAIT at the server from another client
  // port, whose timestamps were higher, and the server then drops the SYN.
  close_expression(nests);
}

void NftBatch::reject_with_reset() {
  const auto nests = open_expression("reject");
  number(NFTA_REJECT_TYPE, NFT_REJECT_TCP_RST);
  close_expression(nests);
}

void NftBatch::reject_port_unreachable() {
  const auto nests = open_expression("reject");
  number(NFTA_REJECT_TYPE, NFT_REJECT_ICMP_UNREACH);
  attribute(NFTA_REJECT_ICMP_CODE, {&kPortUnreachable, 1});
  close_expression(nests);
}

// An anonymous map from 0 .. n-1 to the addresses: it lives and dies with the rule that reads it.
uint32_t NftBatch::add_backends(const std::vector<Ipv4>& addresses) {
  Pairs pairs;
  for (const Ipv4 address : addresses)  // keys as numgen yields them
    pairs.emplace_back(host_order(static_cast<uint32_t>(pairs.size())), big_endian(address.value));
  return add_anonymous_map(pairs, kIntegerType, kIpv4Type);
}

uint32_t NftBatch::add_anonymous_map(const Pairs& pairs, uint32_t key_type, uint32_t data_type) {
  const auto bytes = static_cast<uint32_t>(pairs.front().first.size());
  const uint32_t id = next_set_++;
  message(NFT_MSG_NEWSET, NLM_F_CREATE);
  text(NFTA_SET_TABLE, table_);
  text(NFTA_SET_NAME, kBackends);
  number(NFTA_SET_FLAGS, NFT_SET_ANONYMOUS | NFT_SET_CONSTANT | NFT_SET_MAP);
  number(NFTA_SET_KEY_TYPE, key_type);
  number(NFTA_SET_KEY_LEN, bytes);
  number(NFTA_SET_DATA_TYPE, data_type);
  number(NFTA_SET_DATA_LEN, bytes);
  number(NFTA_SET_ID, id);
  if (key_type == kIntegerType) attribute(NFTA_SET_USERDATA, kByteOrders);
  for (size_t begin = 0; begin < pairs.size(); begin += kMaxElements) {
    message(NFT_MSG_NEWSETELEM, NLM_F_CREATE);
    text(NFTA_SET_ELEM_LIST_TABLE, table_);
    text(NFTA_SET_ELEM_LIST_SET, kBackends);
    number(NFTA_SET_ELEM_LIST_SET_ID, id);
    const size_t list = open(NFTA_SET_ELEM_LIST_ELEMENTS);
    for (size_t i = begin; i < std::min(pairs.size(), begin + kMaxElements); ++i) {
      const size_t element = open(NFTA_LIST_ELEM);
      const size_t key = open(NFTA_SET_ELEM_KEY);
      attribute(NFTA_DATA_VALUE, pairs[i].first);
      close(key);
      const size_t data = open(NFTA_SET_ELEM_DATA);
      attribute(NFTA_DATA_VALUE, pairs[i].second);
      close(data);
      close(element);
    }
    close(list);
  }
  return id;
}

void NftBatch::draw(uint32_t map, size_t count) {
  const auto nests = open_expression("numgen");
  number(NFTA_NG_DREG, static_cast<uint32_t>(NftRegister::k0));
  number(NFTA_NG_MODULUS, static_cast<uint32_t>(count));
  number(NFTA_NG_TYPE, NFT_NG_RANDOM);
  number(NFTA_NG_OFFSET, 0);
  close_expression(nests);
  look_up(map, NftRegister::k0);
}

void NftBatch::look_up(uint32_t map, NftRegister at) {
  const auto nests = open_expression("lookup");
  text(NFTA_LOOKUP_SET, kBackends);
  number(NFTA_LOOKUP_SET_ID, map);
  number(NFTA_LOOKUP_SREG, static_cast<uint32_t>(at));
  number(NFTA_LOOKUP_DREG, static_cast<uint32_t>(at));
  close_expression(nests);
}

void NftBatch::load(ByteView value, NftRegister to) {
  const auto nests = open_expression("immediate");
  number(NFTA_IMMEDIATE_DREG, static_cast<uint32_t>(to));
  const size_t data = open(NFTA_IMMEDIATE_DATA);
  attribute(NFTA_DATA_VALUE, value);
  close(data);
  close_expression(nests);
}

// To the address in the first register, and the port in the second.
void NftBatch::destination(uint16_t port) {
  if (port != 0) load(big_endian16(port), NftRegister::k1);
  translate(port != 0);
}

void NftBatch::translate(bool with_port) {
  const auto nests = open_expression("nat");
  number(NFTA_NAT_TYPE, NFT_NAT_DNAT);
  number(NFTA_NAT_FAMILY, family_);
  number(NFTA_NAT_REG_ADDR_MIN, static_cast<uint32_t>(NftRegister::k0));
  if (with_port) number(NFTA_NAT_REG_PROTO_MIN, static_cast<uint32_t>(NftRegister::k1));
  close_expression(nests);
}

void NftBatch::to_one_of_shifted(std::string_view chain, const std::vector<Ipv4>& addresses,
                                 uint16_t first, uint16_t count, uint16_t target) {
  Pairs ports;
  for (int i = 0; i < count; ++i)
    ports.emplace_back(big_endian16(static_cast<uint16_t>(first + i)),
                       big_endian16(static_cast<uint16_t>(target + i)));
  const uint32_t backends = add_backends(addresses);
  const uint32_t shift = add_anonymous_map(ports, kPortType, kPortType);
  begin_rule(chain);
  draw(backends, addresses.size());
  transport_header(2, sizeof(uint16_t), NftRegister::k1);
  look_up(shift, NftRegister::k1);
  translate(true);
  end_rule();
}

void NftBatch::to_one_of(std::string_view chain, const std::vector<Ipv4>& addresses,
                         uint16_t port) {
  const uint8_t icmp = IPPROTO_ICMP;
  const uint32_t map = add_backends(addresses);
  begin_rule(chain);
  meta(NFT_META_L4PROTO);
  differs({&icmp, 1});
  draw(map, addresses.size());
  destination(port);
  end_rule();
  // A packet that is on its way through this chain while it is replaced still follows the old
  // rules, but finds the old map empty.
  begin_rule(chain);
  meta(NFT_META_L4PROTO);
  differs({&icmp, 1});
  load(big_endian(addresses.front().value), NftRegister::k0);
  destination(port);
  end_rule();
}

}  // namespace kith
