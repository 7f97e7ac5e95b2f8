#include "overlay/nat/docker_nftables.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "overlay/nat/nft_batch.h"

namespace kith {

Status open_docker_nftables(NftSocket& socket, const std::string& ingress) {
  constexpr std::string_view kComment = "kith: published ports";
  // moby, daemon/libnetwork/drivers/bridge/internal/nftabler/network.go
  const std::string chain = "filter-forward-in__" + ingress;
  const auto rules = socket.rules(NFPROTO_IPV4, kDockerTable, chain);
  if (!rules) return fail(rules.error());
  const auto is_ours = [&](const Bytes& rule) {
    return as_text(find_attribute(rule, NFTA_RULE_USERDATA)).find(kComment) != std::string::npos;
  };
  if (rules->empty() || std::ranges::any_of(*rules, is_ours)) return {};

  NftBatch batch(NFPROTO_IPV4, kDockerTable);
  batch.begin_first_rule(chain, kComment);
  batch.only_redirected();
  batch.accept();
  batch.end_rule();
  const Bytes bytes = batch.finish();
  const Status sent = socket.send(bytes, batch.last_sequence());
  if (sent || sent.error().code == ErrorCode::kNotFound) return {};
  return fail("Docker's nftables chain " + chain +
              " blocks published ports and cannot be changed (" + sent.error().message +
              R"(); set "firewall-backend": "iptables" in daemon.json)");
}

}  // namespace kith
