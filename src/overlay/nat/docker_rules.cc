#include "overlay/nat/docker_rules.h"

#include <net/if.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter_ipv4/ip_tables.h>

#include <algorithm>
#include <fstream>
#include <iterator>

#include "io/handover.h"
#include "overlay/nat/nft_socket.h"

namespace kith {
namespace {

/// True also if the table cannot be read.
bool legacy_table_has_docker(const std::string& table) {
  // Asking for a table would create it.
  std::ifstream names("/proc/net/ip_tables_names");
  if (std::count(std::istream_iterator<std::string>(names), {}, table) == 0) return false;
  const BoundSocket raw(::socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_RAW));
  ipt_getinfo info{};
  table.copy(info.name, sizeof info.name - 1);
  socklen_t length = sizeof info;
  if (::getsockopt(raw.fd(), IPPROTO_IP, IPT_SO_GET_INFO, &info, &length) != 0) return true;
  Bytes entries(sizeof(ipt_get_entries) + info.size);
  auto* request = reinterpret_cast<ipt_get_entries*>(entries.data());
  table.copy(request->name, sizeof request->name - 1);
  request->size = info.size;
  length = static_cast<socklen_t>(entries.size());
  return ::getsockopt(raw.fd(), IPPROTO_IP, IPT_SO_GET_ENTRIES, request, &length) != 0 ||
         as_text(entries).find(std::string("DOCKER") + '\0') != std::string_view::npos;
}

}  // namespace

bool docker_rules_missing() {
  auto socket = NftSocket::open();
  if (!socket) return false;
  const auto chains = socket->chains(NFPROTO_IPV4);
  if (!chains) return false;
  // `iptables -F` leaves the chains unused. So does a Docker without any bridge.
  const bool must_be_used = if_nametoindex("docker0") != 0;
  const auto has_docker = [&](const std::string& wanted) {
    return std::ranges::any_of(*chains, [&](const Bytes& chain) {
      const std::string table = text_of(find_attribute(chain, NFTA_CHAIN_TABLE));
      if (table == kDockerTable) return true;
      return table == wanted && text_of(find_attribute(chain, NFTA_CHAIN_NAME)) == "DOCKER" &&
             (!must_be_used || u32_of(find_attribute(chain, NFTA_CHAIN_USE)) != 0);
    });
  };
  return !(has_docker("nat") && has_docker("filter")) &&
         !(legacy_table_has_docker("nat") && legacy_table_has_docker("filter"));
}

}  // namespace kith
