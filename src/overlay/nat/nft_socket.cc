#include "overlay/nat/nft_socket.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>

#include <cerrno>
#include <cstring>
#include <string>
#include <string_view>
#include <utility>

#include "overlay/nat/nft_ipv6_ports.h"
#include "overlay/nat/nft_relay.h"
#include "overlay/nat/nft_table.h"

namespace kith {
namespace {

constexpr std::string_view kFilterTable = "filter";

std::string words(int error) {
  if (error == EPERM)
    return "nf_tables: not permitted: kith needs CAP_NET_ADMIN, so run it as root";
  if (error == EPROTONOSUPPORT || error == EOPNOTSUPP || error == EAFNOSUPPORT)
    return "nf_tables: this kernel lacks nftables or one of its modules (numgen, nat, masq, fib, "
           "ct): " +
           std::string(std::strerror(error));
  return std::string("nf_tables: ") + std::strerror(error);
}

tl::unexpected<Error> failure(int error) {
  return fail(error == ENOENT ? ErrorCode::kNotFound : ErrorCode::kFailed, words(error));
}

/// The table's name is an attribute of the same number in every message of nf_tables.
std::string table_of(ByteView message) {
  constexpr size_t kFixed = NLMSG_ALIGN(sizeof(nfgenmsg));
  if (message.size() < kFixed) return {};
  return text_of(find_attribute(message.subspan(kFixed), NFTA_TABLE_NAME));
}

/// A new rule in the chain where people's own stand, which ours has to stay behind.
bool is_for_people(ByteView rule) {
  constexpr size_t kFixed = NLMSG_ALIGN(sizeof(nfgenmsg));
  return rule.size() >= kFixed &&
         text_of(find_attribute(rule.subspan(kFixed), NFTA_RULE_CHAIN)) == "DOCKER-USER";
}

NetlinkBytes list_request(uint16_t what, uint8_t family) {
  NetlinkBytes request(static_cast<uint16_t>(NFNL_SUBSYS_NFTABLES << 8 | what), 0);
  request.body(nfgenmsg{family, NFNETLINK_V0, 0});
  return request;
}

Result<std::vector<Bytes>> list_objects(NetlinkSocket& socket, const NetlinkBytes& request) {
  std::vector<Bytes> out;
  const Status listed = socket.dump(request, [&](const nlmsghdr&, ByteView rest) {
    if (rest.size() >= sizeof(nfgenmsg))
      out.emplace_back(rest.begin() + sizeof(nfgenmsg), rest.end());
  });
  if (!listed) return fail(listed.error());
  return out;
}

}  // namespace

Result<NftSocket> NftSocket::open() {
  auto socket = NetlinkSocket::open(NETLINK_NETFILTER);
  if (!socket) return fail(socket.error());
  return NftSocket(std::move(*socket));
}

Status NftSocket::send(ByteView transaction, uint32_t acknowledged) {
  const int error = socket_.transact(transaction, acknowledged);
  if (error == 0) return {};
  return failure(error);
}

Result<std::vector<Bytes>> NftSocket::chains(uint8_t family) {
  return list_objects(socket_, list_request(NFT_MSG_GETCHAIN, family));
}

Result<std::vector<Bytes>> NftSocket::rules(uint8_t family, std::string_view table,
                                            std::string_view chain) {
  NetlinkBytes request = list_request(NFT_MSG_GETRULE, family);
  request.text(NFTA_RULE_TABLE, table).text(NFTA_RULE_CHAIN, chain);
  return list_objects(socket_, request);
}

Result<NftNews> NftNews::open() {
  auto socket = NetlinkSocket::open(NETLINK_NETFILTER, {NFNLGRP_NFTABLES});
  if (!socket) return fail(socket.error());
  return NftNews(std::move(*socket));
}

NftNews::Seen NftNews::read(uint32_t port) {
  Seen seen;
  const bool whole = socket_.drain([&](const nlmsghdr& header, ByteView rest) {
    const uint32_t what = header.nlmsg_type & 0xff;
    if (what == NFT_MSG_NEWGEN || header.nlmsg_pid == port) return;
    const std::string table = table_of(rest);
    if (table == kNftTable || table == kIpv6PortsTable || table == kRelayTable) seen.ours = true;
    if (table == kDockerTable) seen.filters = true;
    if (table == kFilterTable &&
        (what == NFT_MSG_DELRULE || what == NFT_MSG_DELCHAIN || what == NFT_MSG_DELTABLE ||
         what == NFT_MSG_NEWCHAIN || (what == NFT_MSG_NEWRULE && is_for_people(rest))))
      seen.filters = true;
  });
  seen.missed = !whole;
  return seen;
}

}  // namespace kith
