#include "overlay/nat/dropping_chains.h"

#include <netinet/in.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_tables.h>

#include "overlay/nat/nft_socket.h"
#include "overlay/plan/forwarding.h"

namespace kith {
namespace {

uint32_t nft_number(ByteView attributes, uint16_t type) {
  return ntohl(u32_of(find_attribute(attributes, type)));
}

ByteView nft_value(ByteView attributes, uint16_t type) {
  return find_attribute(find_attribute(attributes, type), NFTA_DATA_VALUE);
}

/// Reads the expressions of one rule. A condition that it does not understand may match.
class RuleReader {
 public:
  RuleReader(ByteView rule, const std::string& ingress) : ingress_(ingress + '\0') {
    for_attributes(find_attribute(rule, NFTA_RULE_EXPRESSIONS), [this](uint16_t, ByteView one) {
      loaded_ =
          read(text_of(find_attribute(one, NFTA_EXPR_NAME)), find_attribute(one, NFTA_EXPR_DATA));
    });
  }
  /// Whether it may accept a new connection from another host to the ingress bridge.
  [[nodiscard]] bool may_accept() const { return accepts_ && !excluded_; }
  [[nodiscard]] bool names_our_bridges() const { return names_our_bridges_; }

 private:
  /// What the previous expression left in the register.
  enum class Loaded : uint8_t { kOther, kInput, kOutput, kState, kStateWithoutNew };

  Loaded read(const std::string& name, ByteView data) {
    constexpr uint32_t kNew = 1U << (IP_CT_NEW + 1);
    if (name == "meta" && nft_number(data, NFTA_META_KEY) == NFT_META_IIFNAME)
      return Loaded::kInput;
    if (name == "meta" && nft_number(data, NFTA_META_KEY) == NFT_META_OIFNAME)
      return Loaded::kOutput;
    if (name == "ct" && nft_number(data, NFTA_CT_KEY) == NFT_CT_STATE) return Loaded::kState;
    if (name == "bitwise" && loaded_ == Loaded::kState &&
        (u32_of(nft_value(data, NFTA_BITWISE_MASK)) & kNew) == 0)
      return Loaded::kStateWithoutNew;
    if (name == "cmp") compare(nft_number(data, NFTA_CMP_OP), nft_value(data, NFTA_CMP_DATA));
    if (name == "immediate") {
      const ByteView verdict =
          find_attribute(find_attribute(data, NFTA_IMMEDIATE_DATA), NFTA_DATA_VERDICT);
      accepts_ = accepts_ || nft_number(verdict, NFTA_VERDICT_CODE) != NF_DROP;  // jumps too
    }
    const bool map = name == "lookup" && !find_attribute(data, NFTA_LOOKUP_DREG).empty();
    accepts_ = accepts_ || map || name == "queue";
    return Loaded::kOther;
  }

  void compare(uint32_t operation, ByteView value) {
    if (loaded_ == Loaded::kStateWithoutNew && operation == NFT_CMP_NEQ && u32_of(value) == 0)
      excluded_ = true;
    if (operation != NFT_CMP_EQ || (loaded_ != Loaded::kInput && loaded_ != Loaded::kOutput))
      return;
    // A name with a wildcard has no terminator.
    const std::string_view device = as_text(value).substr(0, ingress_.size());
    const bool ours = device.starts_with(kBridgePrefix);
    names_our_bridges_ = names_our_bridges_ || ours;
    if (loaded_ == Loaded::kOutput
            ? !ingress_.starts_with(device)
            : ours || device.starts_with("docker") || device.starts_with("virbr"))
      excluded_ = true;
  }

  std::string ingress_;
  Loaded loaded_ = Loaded::kOther;
  bool accepts_ = false;
  bool excluded_ = false;
  bool names_our_bridges_ = false;
};

Status add_if_dropping(NftSocket& socket, uint8_t family, ByteView chain,
                       const std::string& ingress, std::vector<DroppingChain>& out) {
  const uint32_t hook = nft_number(find_attribute(chain, NFTA_CHAIN_HOOK), NFTA_HOOK_HOOKNUM);
  const bool forward = hook == NF_INET_FORWARD;
  if ((!forward && hook != NF_INET_LOCAL_IN) || nft_number(chain, NFTA_CHAIN_POLICY) != NF_DROP)
    return {};
  const std::string table = text_of(find_attribute(chain, NFTA_CHAIN_TABLE));
  const std::string name = text_of(find_attribute(chain, NFTA_CHAIN_NAME));
  DroppingChain found{(family == NFPROTO_INET ? "inet " : "ip ") + table + " " + name, forward,
                      forward};
  if (found.name == "ip filter FORWARD" || found.name == "ip filter INPUT") return {};
  const auto rules = socket.rules(family, table, name);
  if (!rules) return fail(rules.error());
  bool configured = false;
  for (const Bytes& bytes : *rules) {
    const RuleReader rule(bytes, ingress);
    configured = configured || rule.names_our_bridges();
    found.blocks_ports = found.blocks_ports && !rule.may_accept();
  }
  if (found.blocks_ports || !configured) out.push_back(std::move(found));
  return {};
}

}  // namespace

Result<std::vector<DroppingChain>> dropping_chains(const std::string& ingress) {
  auto socket = NftSocket::open();
  if (!socket) return fail(socket.error());
  std::vector<DroppingChain> out;
  for (const uint8_t family : {uint8_t{NFPROTO_INET}, uint8_t{NFPROTO_IPV4}}) {
    const auto chains = socket->chains(family);
    if (!chains) return fail(chains.error());
    for (const Bytes& chain : *chains)
      if (auto added = add_if_dropping(*socket, family, chain, ingress, out); !added)
        return fail(added.error());
  }
  return out;
}

}  // namespace kith
