#include "overlay/nat/nft_table.h"

#include <netinet/in.h>

#include <linux/netfilter.h>

#include <string>

#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_binding.h"
#include "overlay/nat/nft_frame.h"
#include "overlay/nat/nft_guard.h"
#include "overlay/nat/nft_ipv6_ports.h"
#include "overlay/nat/nft_isolation.h"
#include "overlay/nat/nft_occupied.h"
#include "overlay/nat/nft_relay.h"

namespace kith {
namespace {

/// Both in cells of four bytes, as registers have them.
Bytes key_of(const PortKey& key) {
  const Bytes port = big_endian16(key.port);
  return {static_cast<uint8_t>(key.protocol), 0, 0, 0, port[0], port[1], 0, 0};
}

Bytes twice(Ipv4 address) {
  Bytes out = big_endian(address.value);
  const Bytes again = out;
  out.insert(out.end(), again.begin(), again.end());
  return out;
}

std::string chain_of(Ipv4 address) {
  return "to-" + address.text();
}

std::string chain_of(const PortKey& key, const char* prefix = "to-") {
  const char* protocol = key.protocol == PortProtocol::kTcp   ? "tcp"
                         : key.protocol == PortProtocol::kUdp ? "udp"
                                                              : "sctp";
  return prefix + std::string(protocol) + "-" + std::to_string(key.port) +
         (key.count == 1 ? "" : "-" + std::to_string(key.last())) +
         (key.address.none() ? "" : "-at-" + key.address.text());
}

/// The ports that take a rule each, and whether they have a backend.
using PortList = std::map<PortKey, bool>;

PortList listed_ports(const std::map<PortKey, Target>& ports, bool all) {
  PortList out;
  for (const auto& [key, target] : ports)
    if (all || !key.plain()) out.emplace_hint(out.end(), key, !target.backends.empty());
  return out;
}

NftTransaction finished(NftBatch& batch, bool optional) {
  const uint32_t last = batch.last_sequence();
  return {batch.finish(), last, optional};
}

class Writer {
 public:
  Writer() : batch_(NFPROTO_IPV4, kNftTable) {}

  void whole(const Ruleset& rules);
  void change(const Ruleset& before, const Ruleset& after);
  [[nodiscard]] bool idle() const { return batch_.last_sequence() == 0; }
  [[nodiscard]] NftTransaction finish() { return finished(batch_, false); }

 private:
  /// Of services, or of ports.
  struct Names {
    std::string_view map;
    std::string_view all;
    std::string_view vacant;
  };
  static constexpr Names kServices{kServiceMap, kAddressSet, kVacantSet};
  static constexpr Names kPorts{kPortMap, kPublishedSet, kVacantPortSet};

  /// Null: not there before, or not any more.
  void chain(const std::string& name, const Names& names, const Bytes& key, const Target* before,
             const Target* after);
  void change_self(const std::set<Ipv4>& before, const std::set<Ipv4>& after);
  void change_listed(const std::map<PortKey, Target>& before,
                     const std::map<PortKey, Target>& after, std::string_view list,
                     const char* prefix);
  void listed_chain(const std::string& name, const PortKey& key, const Target* before,
                    const Target* after);
  void begin_listed_rule(std::string_view chain, const PortKey& key);
  void occupied(const Ruleset& rules);

  NftBatch batch_;
};

void Writer::whole(const Ruleset& rules) {
  batch_.add_table();  // so that there is one to delete
  batch_.delete_table();
  if (rules.empty()) return;
  batch_.add_table();
  write_frame(batch_, rules);
  change({}, rules);
}

void Writer::chain(const std::string& name, const Names& names, const Bytes& key,
                   const Target* before, const Target* after) {
  const bool led = before != nullptr && !before->backends.empty();
  const bool leads = after != nullptr && !after->backends.empty();
  const std::vector<NftBatch::Element> element = {{key, {}}};
  if (led && !leads) {
    batch_.delete_elements(names.map, element);
    batch_.flush_chain(name);
    batch_.delete_chain(name);
  } else if (leads) {
    if (led)
      batch_.flush_chain(name);
    else
      batch_.add_chain(name);
    batch_.to_one_of(name, after->backends, after->port);
    if (!led) batch_.add_elements(names.map, {{key, name}});
  }
  const bool was_vacant = before != nullptr && !led;
  const bool is_vacant = after != nullptr && !leads;
  if (was_vacant && !is_vacant) batch_.delete_elements(names.vacant, element);
  if (is_vacant && !was_vacant) batch_.add_elements(names.vacant, element);
  if (before == nullptr) batch_.add_elements(names.all, element);
  if (after == nullptr) batch_.delete_elements(names.all, element);
}

void Writer::change_self(const std::set<Ipv4>& before, const std::set<Ipv4>& after) {
  std::vector<NftBatch::Element> gone;
  std::vector<NftBatch::Element> come;
  for (const Ipv4 address : before)
    if (!after.contains(address)) gone.emplace_back(twice(address), "");
  for (const Ipv4 address : after)
    if (!before.contains(address)) come.emplace_back(twice(address), "");
  batch_.delete_elements(kSelfSet, gone);
  batch_.add_elements(kSelfSet, come);
}

/// Calls `visit(key, before, after)` for each key whose values differ, null where there is none.
template <class Map, class Visit>
void for_differences(const Map& before, const Map& after, Visit visit) {
  const typename Map::mapped_type* const none = nullptr;
  for (const auto& [key, value] : before)
    if (!after.contains(key)) visit(key, &value, none);
  for (const auto& [key, value] : after) {
    const auto at = before.find(key);
    const auto* was = at == before.end() ? none : &at->second;
    if (was == nullptr || *was != value) visit(key, was, &value);
  }
}

void Writer::begin_listed_rule(std::string_view chain, const PortKey& key) {
  batch_.begin_rule(chain);
  batch_.only_ports(static_cast<uint8_t>(key.protocol), key.port, key.last());
  if (key.address.none()) return;
  batch_.network_header(kIpDestination, sizeof(uint32_t));
  batch_.equals(big_endian(key.address.value));
}

void Writer::listed_chain(const std::string& name, const PortKey& key, const Target* before,
                          const Target* after) {
  const bool led = before != nullptr && !before->backends.empty();
  const bool leads = after != nullptr && !after->backends.empty();
  if (led) batch_.flush_chain(name);
  if (led && !leads) batch_.delete_chain(name);
  if (!leads) return;
  if (!led) batch_.add_chain(name);
  if (key.count == 1)
    batch_.to_one_of(name, after->backends, after->port);
  else if (after->port == 0 || after->port == key.port)
    batch_.to_one_of(name, after->backends, 0);
  else
    batch_.to_one_of_shifted(name, after->backends, key.port, key.count, after->port);
}

void Writer::change_listed(const std::map<PortKey, Target>& before,
                           const std::map<PortKey, Target>& after, std::string_view list,
                           const char* prefix) {
  const bool all = list != kListedPorts;  // the others have no map beside them
  const PortList ports = listed_ports(after, all);
  const bool other_list = ports != listed_ports(before, all);
  if (other_list) batch_.flush_chain(list);
  if (other_list && !all) batch_.flush_chain(kListedInput);
  for_differences(before, after, [&](const PortKey& key, auto* was, auto* is) {
    if (all || !key.plain()) listed_chain(chain_of(key, prefix), key, was, is);
  });
  if (!other_list) return;
  for (const auto& [key, leads] : ports) {
    if (leads) {
      begin_listed_rule(list, key);
      batch_.go_to(chain_of(key, prefix));
      batch_.end_rule();
    }
    if (all) continue;
    begin_listed_rule(kListedInput, key);
    batch_.go_to(leads ? "not-sent-on" : "refuse");
    batch_.end_rule();
  }
}

/// A program on all addresses does not get those that kith adds to the host.
void Writer::occupied(const Ruleset& rules) {
  batch_.flush_chain(kOccupiedPorts);
  if (rules.occupied.empty()) return;
  const auto keep = [&](bool on_all) {
    for (const auto& [listener, port] : rules.occupied) {
      if (listener.address6 || listener.address.none() != on_all) continue;
      write_occupied(batch_, kOccupiedPorts, listener, rules);
    }
  };
  const auto except = [&](const Ipv4Prefix& prefix) {
    batch_.begin_rule(kOccupiedPorts);
    batch_.within(prefix, kIpDestination);
    batch_.leave();
    batch_.end_rule();
  };
  keep(false);
  except(kProxyTargets);
  for (const Ipv4 address : rules.floating) except({address, 32});
  for (const OverlayBridge& bridge : rules.bridges) except(bridge.subnet);
  keep(true);
}

void Writer::change(const Ruleset& before, const Ruleset& after) {
  if (before.occupied != after.occupied || before.occupants != after.occupants ||
      before.floating != after.floating)
    occupied(after);
  for_differences(before.services, after.services, [&](Ipv4 address, auto* was, auto* is) {
    chain(chain_of(address), kServices, big_endian(address.value), was, is);
  });
  for_differences(before.ports, after.ports, [&](const PortKey& key, auto* was, auto* is) {
    if (key.plain()) chain(chain_of(key), kPorts, key_of(key), was, is);
  });
  change_listed(before.ports, after.ports, kListedPorts, "to-");
  change_listed(before.relayed, after.relayed, kRelayedPorts, "here-");
  change_listed(before.outside, after.outside, kOutsidePorts, "outside-");
  batch_.change_addresses(kUnmaskedSet, before.unmasked, after.unmasked);
  batch_.change_addresses(kOwnSet, before.own, after.own);
  batch_.change_addresses(kMaskedSet, before.masked, after.masked);
  batch_.change_addresses(kRelaySet, before.relays, after.relays);
  batch_.change_addresses(kResolverSet, before.resolvers, after.resolvers);
  change_self(before.own, after.own);
  if (after.isolation && before.isolation != after.isolation)
    change_isolation(batch_, before.isolation.value_or(IngressIsolation{}), *after.isolation);
  if (after.guard) change_tunnel_guard(batch_, before.guard.value_or(TunnelGuard{}), *after.guard);
}

NftTransaction finished_extra(NftBatch& batch, NftExtra extra, bool removes) {
  NftTransaction out = finished(batch, true);
  out.extra = extra;
  out.removes = removes;
  return out;
}

NftTransaction ports_of_ipv6(const Ruleset& rules) {
  NftBatch batch = ipv6_ports_table(rules);
  return finished_extra(batch, NftExtra::kIpv6Ports, rules.ports6.empty());
}

NftTransaction relay_replies(const Ruleset& rules) {
  const std::vector<OverlayBridge> bridges = relay_bridges(rules);
  NftBatch batch = relay_table(bridges);
  return finished_extra(batch, NftExtra::kRelay, bridges.empty());
}

NftTransaction bridge_table(const Ruleset& rules) {
  NftBatch batch(NFPROTO_BRIDGE, kNftTable);
  batch.add_table();
  batch.delete_table();
  if (rules.isolation) {
    batch.add_table();
    write_bridge_isolation(batch, *rules.ingress_bridge());
    write_binding(batch, rules);
    change_isolation(batch, {}, *rules.isolation);
    change_binding(batch, {}, rules);
  }
  return finished_extra(batch, NftExtra::kBridgeIsolation, !rules.isolation);
}

NftTransaction six(const std::optional<TunnelGuard>& guard) {
  NftBatch batch = guard6(guard);
  return finished(batch, !guard || guard->members6.empty());
}

}  // namespace

std::vector<NftTransaction> write_whole(const Ruleset& after) {
  Writer writer;
  writer.whole(after);
  std::vector<NftTransaction> out;
  out.push_back(writer.finish());
  out.push_back(bridge_table(after));
  out.push_back(relay_replies(after));
  out.push_back(six(after.guard));
  out.push_back(ports_of_ipv6(after));
  return out;
}

std::vector<NftTransaction> write_change(const Ruleset& before, const Ruleset& after) {
  if (before == after) return {};
  const auto port = [](const Ruleset& rules) { return rules.guard ? rules.guard->port : 0; };
  if (before.empty() || after.empty() || before.bridges != after.bridges ||
      before.ingress != after.ingress || port(before) != port(after) ||

      before.isolation.has_value() != after.isolation.has_value())
    return write_whole(after);
  std::vector<NftTransaction> out;
  if (before.guard && before.guard != after.guard &&
      !(before.guard->members6.empty() && after.guard->members6.empty()))
    out.push_back(six(after.guard));
  if (relay_bridges(before) != relay_bridges(after)) out.push_back(relay_replies(after));
  Writer writer;
  writer.change(before, after);
  if (!writer.idle()) out.push_back(writer.finish());
  if (after.isolation && (before.isolation != after.isolation || before.own != after.own)) {
    NftBatch batch(NFPROTO_BRIDGE, kNftTable);
    change_isolation(batch, *before.isolation, *after.isolation);
    change_binding(batch, before, after);
    if (batch.last_sequence() != 0)
      out.push_back(finished_extra(batch, NftExtra::kBridgeIsolation, false));
  }
  if (before.ports6 != after.ports6 || before.occupied != after.occupied ||
      before.occupants != after.occupants)
    out.push_back(ports_of_ipv6(after));
  return out;
}

}  // namespace kith
