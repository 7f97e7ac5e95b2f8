#include "overlay/vxlan/routing_tables.h"

#include <sys/socket.h>

#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>

#include <algorithm>
#include <array>

#include "overlay/vxlan/kernel_entries.h"

namespace kith {
namespace {

/// Marks kith's rules. No routing daemon is registered with this number.
constexpr uint8_t kRuleProtocol = 107;

struct RoutingRule {
  uint32_t priority = 0;
  uint32_t table = 0;
  Ipv4Prefix to;
  int32_t suppressed_bits = -1;  ///< it ignores routes with a prefix up to this long
  bool ours = false;
  bool ordinary = false;  ///< it applies to packets without a mark, from any source
};

RoutingRule read_routing_rule(ByteView bytes) {
  constexpr std::array<uint16_t, 9> kSelectors = {FRA_SRC,      FRA_FWMARK,      FRA_IIFNAME,
                                                  FRA_OIFNAME,  FRA_L3MDEV,      FRA_UID_RANGE,
                                                  FRA_IP_PROTO, FRA_SPORT_RANGE, FRA_DPORT_RANGE};
  const auto head = head_of<fib_rule_hdr>(bytes);
  RoutingRule rule;
  bool selective = false;
  for_attributes(bytes, [&](uint16_t type, ByteView value) {
    if (type == FRA_PRIORITY) rule.priority = u32_of(value);
    if (type == FRA_TABLE) rule.table = u32_of(value);
    if (type == FRA_DST) rule.to = Ipv4Prefix::around(ipv4_of(value), head.dst_len);
    if (type == FRA_SUPPRESS_PREFIXLEN) rule.suppressed_bits = static_cast<int32_t>(u32_of(value));
    if (type == FRA_PROTOCOL) rule.ours = !value.empty() && value[0] == kRuleProtocol;
    selective = selective || std::ranges::count(kSelectors, type) != 0;
  });
  rule.ordinary =
      head.action == FR_ACT_TO_TBL && selective == ((head.flags & FIB_RULE_INVERT) != 0);
  return rule;
}

/// Without the subnet's own route the rule does nothing, so no packet leaves by the default route
/// that the VPN was to carry.
NetlinkBytes exemption_request(uint16_t type, const Exemption& exemption) {
  NetlinkBytes request(type, type == RTM_NEWRULE ? NLM_F_CREATE : 0);
  request
      .body(
          fib_rule_hdr{AF_INET, exemption.subnet.bits, 0, 0, RT_TABLE_MAIN, 0, 0, FR_ACT_TO_TBL, 0})
      .be32(FRA_DST, exemption.subnet.base.value)
      .u32(FRA_PRIORITY, exemption.priority)
      .u32(FRA_SUPPRESS_PREFIXLEN, exemption.subnet.bits - 1U)
      .u8(FRA_PROTOCOL, kRuleProtocol);
  return request;
}

NetlinkBytes all_of_ipv4(uint16_t type) {
  rtmsg all{};
  all.rtm_family = AF_INET;
  NetlinkBytes request(type, 0);
  request.body(all);
  return request;
}

}  // namespace

Result<RoutingTables> read_routing_tables(NetlinkSocket& socket) {
  RoutingTables out;
  std::vector<RoutingRule> ahead;
  bool main_reached = false;
  // Fails on a kernel without policy routing, which has only the main table.
  (void)socket.dump(all_of_ipv4(RTM_GETRULE), [&](const nlmsghdr&, ByteView bytes) {
    const RoutingRule rule = read_routing_rule(bytes);
    if (rule.ours) out.exemptions.insert({rule.to, rule.priority});
    if (!rule.ordinary || main_reached || rule.table == RT_TABLE_LOCAL) return;
    if (rule.table != RT_TABLE_MAIN)
      ahead.push_back(rule);
    else  // wg-quick asks the main table first for everything but the default route
      main_reached = rule.to.bits == 0 && rule.suppressed_bits <= 1;
  });
  const Status dumped =
      socket.dump(all_of_ipv4(RTM_GETROUTE), [&](const nlmsghdr& header, ByteView bytes) {
        const auto head = head_of<rtmsg>(bytes);
        if (header.nlmsg_type != RTM_NEWROUTE || head.rtm_type == RTN_THROW) return;
        const KernelRoute route{
            Ipv4Prefix::around(ipv4_of(find_attribute(bytes, RTA_DST)), head.rtm_dst_len),
            u32_of(find_attribute(bytes, RTA_TABLE)),
            static_cast<int>(u32_of(find_attribute(bytes, RTA_OIF)))};
        if (route.table == RT_TABLE_MAIN) out.main.push_back(route);
        for (const RoutingRule& rule : ahead) {
          if (rule.table != route.table || !rule.to.overlaps(route.prefix) ||
              route.prefix.bits <= rule.suppressed_bits || (head.rtm_flags & RTM_F_CLONED) != 0)
            continue;
          KernelRoute& met = out.ahead.emplace(rule.priority, route)->second;
          if (rule.to.bits > met.prefix.bits) met.prefix = rule.to;
        }
      });
  if (!dumped) return fail(dumped.error());
  return out;
}

std::map<Ipv4Prefix, std::string> exempt_subnets(NetlinkSocket& socket,
                                                 const std::set<Ipv4Prefix>& subnets) {
  auto tables = read_routing_tables(socket);
  std::map<Ipv4Prefix, std::string> faults;
  if (!tables) return faults;
  for (const Ipv4Prefix& subnet : subnets) {
    const auto first = std::ranges::find_if(tables->ahead, [&](const auto& one) {
      return one.second.prefix.contains(subnet) && one.second.prefix != subnet;
    });
    if (first == tables->ahead.end()) continue;
    const auto& [priority, route] = *first;
    const Exemption wanted{subnet, priority - 1};
    if (priority != 0 && (tables->exemptions.erase(wanted) != 0 ||
                          socket.ask(exemption_request(RTM_NEWRULE, wanted)) == 0))
      continue;
    const std::string table = "table " + std::to_string(route.table);
    faults[subnet] = "the route " + route.prefix.text() + " in routing " + table +
                     " takes the traffic for " + subnet.text() +
                     ", and no rule can be added before it; remove the route, or give its `ip "
                     "rule` a priority above 0";
  }
  for (const Exemption& obsolete : tables->exemptions)
    (void)socket.ask(exemption_request(RTM_DELRULE, obsolete));  // else by the next call
  return faults;
}

}  // namespace kith
