// The networks of protected_host/provisions.h.

#include <algorithm>
#include <array>
#include <cassert>
#include <charconv>

#include "base/json.h"
#include "base/shell_word.h"
#include "protected_host/lan_gateways.h"
#include "protected_host/provisions.h"
#include "protected_host/translation.h"

namespace kith::protected_host {
namespace {

using Action = Provision::Action;
using Subnets = std::set<Ipv4Prefix>;

constexpr size_t kLongestCardName = 15;
/// A network that has to move gets its old size if there is room, and else at least this prefix.
constexpr uint8_t kSmallSubnetBits = 24;
/// Of the subnets that are tried in one pool.
constexpr uint64_t kMostSubnetsTried = 65'536;
/// Where Docker takes subnets from by default: 172.17 to 172.31, and 192.168.
constexpr std::array<Ipv4Prefix, 5> kDockersPools = {{{{0xac110000}, 16},
                                                      {{0xac120000}, 15},
                                                      {{0xac140000}, 14},
                                                      {{0xac180000}, 13},
                                                      {{0xc0a80000}, 16}}};

Subnets subnets_in(const Json& request) {
  Subnets out;
  for (const Json& range : field(request, {"IPAM", "Config"}))
    if (const auto subnet = Ipv4Prefix::parse(text_at(range, "Subnet"))) out.insert(*subnet);
  return out;
}

bool any_overlap(const Subnets& some, const Subnets& others) {
  return std::ranges::find_first_of(some, others, [](const auto& one, const auto& other) {
           return one.overlaps(other);
         }) != some.end();
}

// --- The parent of a macvlan or ipvlan network ---------------------------------------------------

std::string parent_in(const Json& request) {
  const std::string driver = text_at(request, "Driver");
  return driver == "macvlan" || driver == "ipvlan" ? text_of(&field(request, {"Options", "parent"}))
                                                   : "";
}

std::set<std::string> lan_of(const HostTraits& host, const std::string& card) {
  std::set<std::string> out;
  if (host.cards.contains(card))
    for (const Ipv4Prefix& subnet : host.cards.at(card).subnets) out.insert(subnet.text());
  return out;
}

Subnets parsed_subnets(const std::set<std::string>& texts) {
  Subnets out;
  for (const std::string& one : texts)
    if (const auto subnet = Ipv4Prefix::parse(one)) out.insert(*subnet);
  return out;
}

NetworkOrigin origin_on(const HostTraits& host, const Json& request) {
  const std::string parent = parent_in(request);
  NetworkOrigin out{.address = host.address, .lan = lan_of(host, parent)};
  if (const auto card = host.cards.find(parent); card != host.cards.end()) {
    out.vlan = card->second.vlan;
    out.trunk = card->second.trunk;
  }
  // Docker makes such a VLAN interface itself.
  if (const size_t dot = parent.find('.'); out.vlan == 0 && dot != std::string::npos) {
    std::from_chars(parent.data() + dot + 1, parent.data() + parent.size(), out.vlan);
    out.trunk = parent.substr(0, dot);
  }
  out.trunk_lan = lan_of(host, out.trunk);
  const Subnets subnets = subnets_in(request);
  for (const auto& [subnet, card] : host.routes)
    if (parent.empty() && !subnets.contains(subnet) && any_overlap(subnets, {subnet}))
      out.lan.insert(subnet.text());
  return out;
}

/// Empty if no card has an address there.
std::string card_on(const HostTraits& host, const Subnets& lan, const std::string& preferred) {
  std::vector<std::string> names = {preferred, host.main_card};
  for (const auto& [name, card] : host.cards) names.push_back(name);
  for (const std::string& name : names)
    if (const auto card = host.cards.find(name);
        card != host.cards.end() && card->second.ethernet && any_overlap(card->second.subnets, lan))
      return name;
  return {};
}

/// For the card `name` of another host, which had addresses in `lan` and led to `network`.
std::string card_like(const HostTraits& host, const std::string& name, const Subnets& lan,
                      const Subnets& network) {
  const auto named = host.cards.find(name);
  const bool bare = named != host.cards.end() && named->second.subnets.empty();
  if (lan.empty() && bare && named->second.up) return name;
  for (const Subnets& subnets : {lan, network})
    if (std::string card = card_on(host, subnets, name); !card.empty()) return card;
  return bare || (lan.empty() && named != host.cards.end()) ? name : "";
}

Result<std::string> parent_for(const Destination& to, const Json& request,
                               const NetworkOrigin& origin) {
  const HostTraits& host = to.docker.host;
  const std::string parent = parent_in(request);
  const Subnets lan = parsed_subnets(origin.lan);
  const Subnets trunk_lan = parsed_subnets(origin.trunk_lan);
  const auto missing = [&] {
    return fail("Network " + text_at(request, "Name") + " needs the LAN of the card " + parent +
                ", and no card of " + to.name +
                " has an address in it. Connect that host to this LAN, or give its card that name");
  };
  if (origin.vlan == 0) {
    const std::string card = card_like(host, parent, lan, subnets_in(request));
    return card.empty() ? missing() : Result<std::string>(card);
  }
  const std::string trunk = card_like(host, origin.trunk, trunk_lan, {});
  for (const auto& [name, card] : host.cards)
    if (card.vlan == origin.vlan && card.trunk == trunk) return name;
  // Its switch port may carry that VLAN untagged.
  for (const Subnets& subnets : {lan, subnets_in(request)})
    if (std::string card = card_on(host, subnets, parent);
        !card.empty() && !any_overlap(subnets, trunk_lan))
      return card;
  if (trunk.empty()) return missing();
  const std::string id = std::to_string(origin.vlan);
  if (trunk.size() + 1 + id.size() <= kLongestCardName) return trunk + "." + id;
  return fail("Network " + text_at(request, "Name") + " needs VLAN " + id + " on the card " +
              trunk + " of " + to.name +
              ", whose name is too long for Docker. Configure an interface " +
              "for that VLAN there");
}

// --- Comparing -----------------------------------------------------------------------------------

/// Apart from their addresses. Docker may have added default options to `existing`.
bool has_settings_of(const Json& existing, const Json& wanted) {
  for (const char* key : {"Internal", "EnableIPv6"})
    if ((field(existing, {key}) == true) != (field(wanted, {key}) == true)) return false;
  for (const auto& option : field(wanted, {"Options"}).items())
    if (!option.key().starts_with("com.docker.network.enable_ipv") &&
        field(existing, {"Options", option.key().c_str()}) != option.value())
      return false;
  const Json& hash = field(wanted, {"Labels", "com.docker.compose.config-hash"});
  return text_at(existing, "Driver") == text_at(wanted, "Driver") &&
         (field(existing, {"EnableIPv4"}) == false) == (field(wanted, {"EnableIPv4"}) == false) &&
         (hash.is_null() || field(existing, {"Labels", "com.docker.compose.config-hash"}) == hash);
}

/// Docker shows a bridge's gateway that it has chosen only at times.
bool has_addresses_of(const Json& existing, const Json& wanted) {
  if (!lost_gateway(existing, wanted).empty()) return false;
  return std::ranges::all_of(field(wanted, {"IPAM", "Config"}), [&](const Json& range) {
    return std::ranges::any_of(field(existing, {"IPAM", "Config"}), [&](const Json& other) {
      const std::string gateway = text_at(range, "Gateway");
      return text_at(range, "Subnet") == text_at(other, "Subnet") &&
             text_at(range, "IPRange") == text_at(other, "IPRange") &&
             (gateway.empty() || text_at(other, "Gateway").empty() ||
              gateway == text_at(other, "Gateway"));
    });
  });
}

/// A subnet of `request` that Docker would not give out beside those of `other`. Empty if none.
std::string clashing_subnet(const Json& request, const Json& other) {
  for (const Json& range : field(request, {"IPAM", "Config"}))
    for (const Json& theirs : field(other, {"IPAM", "Config"})) {
      const std::string text = text_at(range, "Subnet");
      const auto one = Ipv4Prefix::parse(text);
      const auto two = Ipv4Prefix::parse(text_at(theirs, "Subnet"));
      // Networks on a LAN can divide one subnet among themselves.
      const bool divided = !parent_in(request).empty() && !text_at(range, "IPRange").empty() &&
                           text_at(range, "IPRange") != text_at(theirs, "IPRange");
      if (text == text_at(theirs, "Subnet") ? !divided : one && two && one->overlaps(*two))
        return text;
    }
  return {};
}

/// Of IPv4, since only that subnet moves.
bool has_fixed_address(const Container& container, const std::string& network) {
  if (!container.networks.contains(network)) return false;
  const Json body = Json::parse(container.body, nullptr, false);
  const Json& fixed = field(body, {"Endpoints", network.c_str(), "IPAMConfig"});
  return !text_at(fixed, "IPv4Address").empty();
}

/// By network.
void add_fixed_addresses(const Container& container,
                         std::map<std::string, std::set<std::string>>& out) {
  if (container.networks.empty()) return;
  const Json body = Json::parse(container.body, nullptr, false);
  for (const auto& endpoint : field(body, {"Endpoints"}).items())
    for (const char* key : {"IPv4Address", "IPv6Address"})
      if (std::string fixed = text_of(&field(endpoint.value(), {"IPAMConfig", key}));
          !fixed.empty())
        out[endpoint.key()].insert(std::move(fixed));
}

// --- Planning ------------------------------------------------------------------------------------

class NetworkPlanner {
 public:
  NetworkPlanner(const Destination& to, const std::map<std::string, Definition>& definitions)
      : to_(to) {
    for (const auto& [name, network] : to.docker.networks)
      existing_[name] = Json::parse(network.request, nullptr, false);
    for (const auto& [project, definition] : definitions)
      for (const Container& one : definition.containers) add_fixed_addresses(one, fixed_);
    for (const auto& [project, definition] : definitions)
      for (const auto& [name, request] : definition.networks) want(name, definition);
  }

  Provisions plan() {
    for (const auto& [name, request] : existing_)
      if (!is_from_earlier_turn(name) || (wanted_.contains(name) && is_as_wanted(name))) keep(name);
    // The recorded subnets are given out first, so that no network that moves takes one.
    for (const bool movable : {false, true})
      for (const auto& [name, network] : wanted_)
        if (!out_.contains(name) && network.movable() == movable) try_recorded_subnet(name);
    for (const auto& [name, request] : existing_) {
      if (out_.contains(name) || taken_.contains(name)) continue;
      assert(is_from_earlier_turn(name));
      const bool in_the_way = !holder_of_subnet(request).empty();
      if (!wanted_.contains(name) && in_the_way)
        out_[name] = {Action::kRemove};
      else if (!wanted_.contains(name) ||
               (!in_the_way && has_settings_of(request, wanted_.at(name).request)))
        keep(name);
    }
    for (const auto& [name, network] : wanted_)
      if (!out_.contains(name)) move(name);
    return std::move(out_);
  }

 private:
  struct Wanted {
    Json request = {};
    std::string obstacle = {};  ///< this host has no parent for it
    bool fixed = false;         ///< a container has a fixed address in it
    Subnets shadowed = {};      ///< routes that it has overlapped on its own host too

    /// Docker makes a bridge for it, with a route on this host.
    [[nodiscard]] bool routed() const {
      return text_at(request, "Driver") == "bridge" &&
             field(request, {"Options", "com.docker.network.bridge.inhibit_ipv4"}) != "true";
    }
    [[nodiscard]] bool movable() const { return routed() && !fixed; }
  };

  void want(const std::string& name, const Definition& definition) {
    Wanted next{Json::parse(definition.networks.at(name), nullptr, false)};
    const NetworkOrigin origin = definition.origins.contains(name)
                                     ? definition.origins.at(name)
                                     : origin_on({.address = definition.address}, next.request);
    for (const char* key :
         {"com.docker.network.bridge.host_binding_ipv4", "com.docker.network.host_ipv4"})
      if (field(next.request, {"Options", key}) == origin.address)
        next.request["Options"][key] = to_.docker.host.address;
    if (!parent_in(next.request).empty() && !to_.docker.host.cards.empty()) {
      const auto parent = parent_for(to_, next.request, origin);
      if (parent)
        next.request["Options"]["parent"] = *parent;
      else
        next.obstacle = parent.error().message;
    }
    next.fixed = std::ranges::any_of(
        definition.containers, [&](const Container& one) { return has_fixed_address(one, name); });
    next.shadowed = parsed_subnets(origin.lan);
    // A record of 0.4.0 does not tell, and such a network was created in any case.
    if (next.fixed && !definition.origins.contains(name))
      for (const auto& [subnet, card] : to_.docker.host.routes) next.shadowed.insert(subnet);
    // Projects can have recorded one network on different hosts.
    const auto [known, first] = wanted_.try_emplace(name, next);
    if (!first && !known->second.fixed && (next.fixed || !is_as_wanted(name)))
      known->second = std::move(next);
  }

  [[nodiscard]] bool is_as_wanted(const std::string& name) const {
    const Json& request = wanted_.at(name).request;
    return existing_.contains(name) && has_settings_of(existing_.at(name), request) &&
           has_addresses_of(existing_.at(name), request) && gateway_in_the_way(name).empty();
  }

  /// A gateway of this host's network that is a container's fixed address. Empty if there is none.
  [[nodiscard]] std::string gateway_in_the_way(const std::string& name) const {
    for (const Json& range : field(existing_.at(name), {"IPAM", "Config"}))
      if (fixed_.contains(name) && fixed_.at(name).contains(text_at(range, "Gateway")))
        return text_at(range, "Gateway");
    return {};
  }

  /// It is of the arriving projects, and nothing else uses it.
  [[nodiscard]] bool is_from_earlier_turn(const std::string& name) const {
    if (name == "bridge" || to_.docker.networks.at(name).spans_hosts) return false;
    const Json& project = field(existing_.at(name), {"Labels", "com.docker.compose.project"});
    bool used = false;
    for (const auto& [id, seen] : to_.docker.containers) {
      if (!seen.networks.contains(name)) continue;
      if (seen.active() || !to_.arriving.contains(seen.project)) return false;
      used = true;
    }
    if (!to_.preparation.empty() && to_.docker.networks.at(name).preparation == to_.preparation)
      return true;
    return project.is_null() ? used : to_.arriving.contains(text_of(&project));
  }

  /// Containers join it as it is, if they can.
  void keep(const std::string& name) {
    const Json& existing = taken_[name] = existing_.at(name);
    if (!wanted_.contains(name)) return;
    const Wanted& wanted = wanted_.at(name);
    out_[name] = {Action::kKeep, dump(wanted.request)};
    const Subnets subnets = subnets_in(existing);
    const std::string own = to_.name + " has its own network " + name;
    const std::string fix = ". Rename one of the two networks, or run `docker network rm " +
                            shell_word(name) + "` there";
    if (text_at(existing, "Driver") != text_at(wanted.request, "Driver"))
      refuse(name, "Network " + name + " needs the driver " + text_at(wanted.request, "Driver") +
                       ", and " + own + " with the driver " + text_at(existing, "Driver") + fix);
    for (const Ipv4Prefix& subnet : subnets_in(wanted.request))
      if (wanted.fixed && !subnets.contains(subnet))
        refuse(name, "It has fixed addresses in " + subnet.text() + ", and " + own +
                         " with another subnet" + fix);
    if (const std::string gateway = lost_gateway(existing, wanted.request); !gateway.empty())
      refuse(name, "Network " + name + " has the gateway " + gateway + ", and " + own +
                       " without one" + fix);
    if (const std::string address = gateway_in_the_way(name); !address.empty())
      refuse(name,
             "It has the fixed address " + address + ", and " + own + " with that gateway" + fix);
  }

  void refuse(const std::string& name, std::string why) {
    out_[name] = {Action::kRefuse, {}, std::move(why)};
  }

  void create(const std::string& name, Json request) {
    fit_gateways(request, major_version(to_.docker.host), fixed_[name]);
    taken_[name] = request;
    out_[name] = {existing_.contains(name) ? Action::kReplace : Action::kCreate, dump(request), "",
                  wanted_.at(name).movable()};
  }

  /// The network that has one of its subnets. Empty if there is none.
  [[nodiscard]] std::string holder_of_subnet(const Json& request) const {
    for (const auto& [name, other] : taken_)
      if (!clashing_subnet(request, other).empty()) return name;
    return {};
  }

  /// Docker would accept such a subnet, and cut this host off from that LAN or VPN.
  [[nodiscard]] std::string card_with_route(const Wanted& wanted) const {
    const Json& request = wanted.request;
    const std::string own = text_of(&field(request, {"Options", "com.docker.network.bridge.name"}));
    const Subnets subnets = subnets_in(request);
    for (const auto& [subnet, card] : to_.docker.host.routes)
      if (card != own && !wanted.shadowed.contains(subnet) && any_overlap(subnets, {subnet}) &&
          !is_dockers_bridge(card))
        return card;
    return {};
  }

  [[nodiscard]] bool is_dockers_bridge(const std::string& card) const {
    return std::ranges::any_of(existing_, [&](const auto& one) {
      return field(one.second, {"Options", "com.docker.network.bridge.name"}) == card;
    });
  }

  void try_recorded_subnet(const std::string& name) {
    const Wanted& wanted = wanted_.at(name);
    if (!wanted.obstacle.empty()) return refuse(name, wanted.obstacle);
    const std::string holder = holder_of_subnet(wanted.request);
    const std::string card = wanted.routed() ? card_with_route(wanted) : "";
    if (holder.empty() && card.empty()) return create(name, wanted.request);
    if (!wanted.movable()) refuse_subnet(name, holder, card);
  }

  void refuse_subnet(const std::string& name, const std::string& holder, const std::string& card) {
    const Json& request = wanted_.at(name).request;
    const std::string subnet = holder.empty() ? subnets_in(request).begin()->text()
                                              : clashing_subnet(request, taken_.at(holder));
    refuse(name,
           (wanted_.at(name).fixed ? "It has fixed addresses in "
                                   : "Network " + name + " needs the subnet ") +
               subnet + ", which overlaps " +
               (holder.empty() ? "a route of the card " + card : "network " + holder) +
               (holder.empty() ? "" : " (" + clashing_subnet(taken_.at(holder), request) + ")") +
               " on " + to_.name + ". Give one of them another subnet");
  }

  [[nodiscard]] std::optional<Ipv4Prefix> free_subnet(uint8_t bits, Subnets used) const {
    const HostTraits& host = to_.docker.host;
    for (const auto& [name, request] : taken_) used.merge(subnets_in(request));
    for (const auto& [subnet, card] : host.routes) used.insert(subnet);
    using Pools = std::span<const Ipv4Prefix>;
    for (const Ipv4Prefix& pool : host.pools.empty() ? Pools(kDockersPools) : Pools(host.pools)) {
      const uint64_t size = Ipv4Prefix{{}, bits}.size();
      for (uint64_t i = 0; i < std::min(pool.size() / size, kMostSubnetsTried); ++i)
        if (const Ipv4Prefix next{pool.at(i * size), bits};
            std::ranges::none_of(used, [&](const Ipv4Prefix& one) { return one.overlaps(next); }))
          return next;
    }
    return std::nullopt;
  }

  /// Docker's own choice would be a whole /16 or /20, of which it has about 30.
  void move(const std::string& name) {
    Json request = wanted_.at(name).request;
    for (Json& range : request["IPAM"]["Config"]) {
      const auto old = Ipv4Prefix::parse(text_at(range, "Subnet"));
      if (!old) continue;
      Subnets own = subnets_in(request);
      own.erase(*old);  // it may span the whole pool
      auto next = free_subnet(old->bits, own);
      if (!next && old->bits < kSmallSubnetBits) next = free_subnet(kSmallSubnetBits, own);
      if (!next)
        return refuse(name, "The subnet " + old->text() + " of network " + name + " is in use on " +
                                to_.name + ", and its address pools have no other. Add one to " +
                                "default-address-pools in its daemon.json, or remove a network");
      range = {{"Subnet", next->text()}};
    }
    // One of IPv6 is equal on two hosts only if the owner has chosen it.
    if (const std::string holder = holder_of_subnet(request); !holder.empty())
      return refuse_subnet(name, holder, {});
    create(name, request);
  }

  const Destination& to_;
  std::map<std::string, Json> existing_;
  std::map<std::string, Wanted> wanted_;
  std::map<std::string, std::set<std::string>> fixed_;  ///< containers' addresses, by network
  std::map<std::string, Json> taken_;                   ///< the networks that this host is to have
  Provisions out_;
};

}  // namespace

Provisions plan_networks(const Destination& to,
                         const std::map<std::string, Definition>& definitions) {
  return NetworkPlanner(to, definitions).plan();
}

void record_network(const DockerView& docker, const std::string& name, Definition& definition) {
  const DockerView::Network& network = docker.networks.at(name);
  if (const auto known = definition.origins.find(name);
      known != definition.origins.end() && known->second.stand_in == network.id)
    return;
  definition.networks[name] = network.request;
  definition.origins[name] = origin_on(docker.host, Json::parse(network.request, nullptr, false));
}

void adopt_networks(const DockerView& docker, const std::set<std::string>& only,
                    Definition& definition) {
  for (const auto& [name, request] : definition.networks) {
    const auto network = docker.networks.find(name);
    if (network == docker.networks.end() || !only.contains(name)) continue;
    const NetworkOrigin unknown =
        origin_on({.address = definition.address}, Json::parse(request, nullptr, false));
    definition.origins.try_emplace(name, unknown).first->second.stand_in =
        network->second.request == request ? "" : network->second.id;
  }
}

std::string network_request(Json description, const HostTraits& host) {
  if (!description.is_object()) return {};
  // It shows the settings that ConfigFrom has given it, and Docker refuses both together.
  for (const char* key :
       {"Id", "Created", "Scope", "Containers", "Peers", "Services", "Status", "ConfigFrom"})
    description.erase(key);
  if (field(description, {"Labels"}).is_object()) description["Labels"].erase(kPreparedLabel);
  name_gateways(description, major_version(host));
  description["CheckDuplicate"] = true;
  return dump(description);
}

}  // namespace kith::protected_host
