#include "api/network_json.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>

#include "api/lookup.h"
#include "api/validate/posted_json.h"
#include "base/ipv4.h"
#include "base/json.h"
#include "base/time_text.h"
#include "overlay/plan/address_plan.h"
#include "overlay/plan/engine_name.h"
#include "overlay/vxlan/engine_networks.h"
#include "state/ingress.h"

namespace kith {
namespace {

constexpr size_t kMaxNetworkName = 63;

Json text_map(const std::map<std::string, std::string>& from) {
  Json out = Json::object();
  for (const auto& [key, value] : from) out[key] = value;
  return out;
}

Answer<std::map<std::string, std::string>> text_map(const Json& from, const char* field) {
  std::map<std::string, std::string> out;
  if (from.is_null()) return out;
  if (!from.is_object()) return invalid(std::string(field) + ": must be a map");
  for (const auto& [key, value] : from.items()) {
    if (!value.is_string()) return invalid(std::string(field) + ": must be a map of strings");
    out[key] = value.get<std::string>();
  }
  return out;
}

/// Also with an offset such as `+02:00`: the engine dates its networks in local time.
std::optional<WallTime> parse_zoned_time(const std::string& text, WallTime now) {
  constexpr size_t kOffsetSize = 6;
  const size_t sign = text.find_last_of("+-");
  if (sign == std::string::npos || text.size() - sign != kOffsetSize || text[sign + 3] != ':')
    return parse_time(text, now);
  const auto local = parse_time(text.substr(0, sign) + "Z", now);
  const auto offset = parse_time("1970-01-01T" + text.substr(sign + 1) + ":00Z", now);
  if (!local || !offset) return std::nullopt;
  return WallTime{local->ms + (text[sign] == '-' ? offset->ms : -offset->ms)};
}

/// The time of a prune's `until` filter, if it has one. Refuses filters that a prune does not take.
Answer<std::optional<WallTime>> prune_cutoff(const Filters& filters, WallTime now) {
  constexpr std::array<std::string_view, 3> kKeys = {"label", "label!", "until"};
  if (const auto known = filters.only(kKeys); !known) return tl::unexpected(known.error());
  const std::vector<std::string>& until = filters.values("until");
  if (until.empty()) return std::optional<WallTime>();
  if (until.size() > 1) return refuse(400, "more than one until filter specified");
  if (const auto time = parse_zoned_time(until.front(), now)) return time;
  return refuse(400, "invalid filter 'until=" + until.front() +
                         "': use a duration such as 24h, or an RFC 3339 time");
}

bool labels_allow_prune(const Filters& filters, const std::map<std::string, std::string>& labels) {
  return filters.labels("label", labels) &&
         !(filters.has("label!") && filters.labels("label!", labels));
}

std::string driver_of(const NetworkDoc& doc) {
  return doc.lan ? doc.lan->driver : "overlay";
}

void show_lan(const NetworkDoc& doc, Json& out) {
  out["Options"] = text_map(doc.options);
  out["ConfigFrom"]["Network"] = doc.lan->config_from;
  Json& config = out["IPAM"]["Config"];
  if (doc.lan->range) config[0]["IPRange"] = doc.lan->range->text();
  if (!doc.lan->reserved.empty()) config[0]["AuxiliaryAddresses"] = text_map(doc.lan->reserved);
  if (!doc.lan->config_from.empty()) config = Json::array();
}

Json network_object(const NetworkEntry& network, bool whole) {
  const NetworkDoc& doc = network.doc;
  Json options = text_map(doc.options);
  options["com.docker.network.driver.overlay.vxlanid_list"] = std::to_string(network.vni);
  Json out = {{"Name", shown_name(doc)},
              {"Id", doc.id},
              {"Created", rfc3339(doc.created)},
              {"Scope", "swarm"},
              {"Driver", driver_of(doc)},
              {"EnableIPv6", false},
              {"IPAM",
               {{"Driver", "default"},
                {"Options", nullptr},
                {"Config",
                 Json::array({{{"Subnet", doc.subnet.text()}, {"Gateway", doc.gateway.text()}}})}}},
              {"Internal", doc.internal},
              {"Attachable", doc.attachable},
              {"Ingress", doc.id == kIngressId},
              {"ConfigFrom", {{"Network", ""}}},
              {"ConfigOnly", false},
              {"Containers", Json::object()},
              {"Options", std::move(options)},
              {"Labels", text_map(doc.labels)}};
  if (doc.id == kIngressId) out["Labels"].erase(kIngressNameLabel);
  if (doc.lan) show_lan(doc, out);
  if (!whole) return out;
  const std::string bits = "/" + std::to_string(doc.subnet.bits);
  for (const NetworkEntry::Container& one : network.containers)
    out["Containers"][one.id] = {{"Name", one.name},
                                 {"EndpointID", ""},
                                 {"MacAddress", one.mac.text()},
                                 {"IPv4Address", one.address.text() + bits},
                                 {"IPv6Address", ""}};
  out["Peers"] = Json::array();
  for (const NetworkEntry::Peer& peer : network.peers)
    out["Peers"].push_back({{"Name", peer.name}, {"IP", peer.address}});
  return out;
}

Answer<void> check_network_name(const std::string& name) {
  const auto plain = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  const bool good = !name.empty() && name.size() <= kMaxNetworkName && plain(name.front()) &&
                    std::ranges::all_of(
                        name, [&](char c) { return plain(c) || c == '-' || c == '_' || c == '.'; });
  if (!good)
    return invalid("network name '" + name +
                   "' must be 1 to 63 of [a-zA-Z0-9_.-], the first a "
                   "letter or digit");
  constexpr std::array<std::string_view, 5> kTaken = {"bridge", "host", "none", "ingress",
                                                      "docker_gwbridge"};
  if (std::ranges::find(kTaken, name) != kTaken.end())
    return refuse(403, "operation is not permitted on predefined " + name + " network ");
  return {};
}

Answer<void> check_options(const std::map<std::string, std::string>& options) {
  for (const auto& [key, value] : options) {
    if (key == kEncryptedOption) continue;
    if (key != kMtuOption)
      return refuse(400, "option " + key + ": the supported options of overlay networks are " +
                             kEncryptedOption + " and " + std::string(kMtuOption));
    unsigned mtu = 0;
    const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), mtu);
    if (error != std::errc() || end != value.data() + value.size() || mtu < 576 || mtu > 65485)
      return refuse(400, "option " + key + ": " + value + " is not a number from 576 to 65485");
  }
  return {};
}

/// The part of a LAN's subnet that containers get.
Answer<void> read_lan_pool(const Json& config, NewNetwork& out) {
  if (const std::string range = text_of(member(config, "IPRange")); !range.empty()) {
    // Docker also takes an address within the range before the slash.
    const size_t slash = std::min(range.find('/'), range.size());
    const auto address = Ipv4::parse(range.substr(0, slash));
    const auto size = Ipv4Prefix::parse("0.0.0.0" + range.substr(slash));
    if (address && size) out.lan->range = Ipv4Prefix::around(*address, size->bits);
    if (!out.lan->range || !out.subnet || !out.subnet->contains(*out.lan->range))
      return invalid("invalid ip-range " + range + ": it must be a part of the subnet");
  }
  auto reserved = text_map(kith::field(config, "AuxiliaryAddresses"), "AuxiliaryAddresses");
  if (!reserved) return tl::unexpected(reserved.error());
  for (const auto& [name, text] : *reserved)
    if (const auto address = Ipv4::parse(text);
        !address || !out.subnet || !out.subnet->contains(*address))
      return invalid("invalid auxiliary address " + text + ": it must be an address of the subnet");
  out.lan->reserved = std::move(*reserved);
  return {};
}

Answer<void> read_ipam(const Json& ipam, NewNetwork& out) {
  const std::string driver = text_of(member(ipam, "Driver"));
  if (!driver.empty() && driver != "default")
    return refuse(400, "IPAM.Driver: '" + driver + "': kith supports only its own IPAM driver");
  if (const Json& options = kith::field(ipam, "Options"); options.is_object() && !options.empty())
    return refuse(400, "IPAM.Options." + options.begin().key() +
                           ": kith's own IPAM driver has no options; leave it out");
  const Json& configs = kith::field(ipam, "Config");
  if (configs.is_null() || configs.empty()) return {};
  if (!configs.is_array() || configs.size() != 1)
    return refuse(400, out.lan ? "IPAM.Config: a network of the cluster has one IPv4 subnet"
                               : "IPAM.Config: an overlay network has one IPv4 subnet");
  const Json& config = configs.front();
  for (const char* field : {"IPRange", "AuxiliaryAddresses", "AuxAddress"})
    if (const Json& asked = kith::field(config, field);
        !out.lan && !asked.is_null() && !asked.empty() && asked != "")
      return refuse(400, "IPAM.Config." + std::string(field) +
                             ": kith gives each host a part of the subnet; leave it out");
  const std::string subnet = text_of(member(config, "Subnet"));
  const std::string gateway = text_of(member(config, "Gateway"));
  if (!subnet.empty()) {
    out.subnet = Ipv4Prefix::parse(subnet);
    if (!out.subnet)
      return invalid("invalid subnet " + subnet + ": it must be IPv4, as 10.5.0.0/16");
  }
  if (!gateway.empty()) {
    out.gateway = Ipv4::parse(gateway);
    if (!out.gateway || !out.subnet || !out.subnet->contains(*out.gateway))
      return invalid("invalid gateway " + gateway + ": it must be an address of the subnet");
  }
  return out.lan ? read_lan_pool(config, out) : Answer<void>();
}

/// Docker's rule; null: none of these, or one that the engine attaches containers to by itself.
const NetworkEntry* find_entry(const std::vector<NetworkEntry>& networks, std::string_view key) {
  const auto found = find_network(networks, key);
  return found && !(*found)->doc.lan ? *found : nullptr;
}

}  // namespace

std::string name_in_engine(const NetworkEntry& network) {
  return engine_network_name(network.doc.name, network.suffixed);
}

std::string network_json(const NetworkEntry& network, bool whole) {
  return dump(network_object(network, whole));
}

std::optional<std::string> merged_networks(std::string_view engine,
                                           const std::vector<NetworkEntry>& networks) {
  const auto list = parse_json(engine);
  if (!list || !list->is_array()) return std::nullopt;
  Json out = Json::array();
  for (const NetworkEntry& network : networks) out.push_back(network_object(network, false));
  for (const Json& one : *list)
    if (member(kith::field(one, "Labels"), kNetworkLabel) == nullptr &&
        kith::field(one, "Scope") != "swarm" &&
        std::ranges::none_of(networks, [&](const NetworkEntry& ours) {
          return ours.doc.lan && kith::field(one, "Name") == name_in_engine(ours);
        }))
      out.push_back(one);
  return dump(out);
}

std::vector<NetworkEntry> filter_networks(std::vector<NetworkEntry> networks,
                                          const Filters& filters) {
  std::erase_if(networks, [&](const NetworkEntry& one) {
    const auto named = [&](const std::string& part) {
      return shown_name(one.doc).find(part) != std::string::npos;
    };
    const bool name = !filters.has("name") || std::ranges::any_of(filters.values("name"), named);
    // `dangling` and the like: what is not used; these are the cluster's to judge.
    const bool dangling =
        !filters.has("dangling") || filters.exact("dangling", one.peers.empty() ? "true" : "false");
    return !(name && dangling && filters.prefix("id", one.doc.id) &&
             filters.exact("driver", driver_of(one.doc)) && filters.exact("scope", "swarm") &&
             filters.exact("type", "custom") && filters.labels("label", one.doc.labels));
  });
  return networks;
}

std::vector<NetworkEntry> prunable_networks(std::vector<NetworkEntry> networks,
                                            const Filters& filters, WallTime now) {
  const auto cutoff = prune_cutoff(filters, now);
  if (!cutoff) return {};
  std::erase_if(networks, [&](const NetworkEntry& one) {
    return one.doc.id == kIngressId || !labels_allow_prune(filters, one.doc.labels) ||
           (*cutoff && one.doc.created > **cutoff);
  });
  return networks;
}

Answer<std::vector<LocalNetwork>> prunable_local_networks(std::string_view unused,
                                                          const Filters& filters, WallTime now) {
  const auto cutoff = prune_cutoff(filters, now);
  if (!cutoff) return tl::unexpected(cutoff.error());
  const Json all = Json::parse(unused, nullptr, false);
  if (!all.is_array()) return refuse(502, "Docker's list of networks is not a JSON array");
  std::vector<LocalNetwork> out;
  for (const Json& one : all) {
    const auto labels = text_map(kith::field(one, "Labels"), "Labels");
    if (!labels || labels->contains(std::string(kNetworkLabel)) ||
        !labels_allow_prune(filters, *labels))
      continue;
    if (kith::field(one, "ConfigOnly") == true || kith::field(one, "Ingress") == true) continue;
    const auto created = parse_zoned_time(text_of(member(one, "Created")), now);
    if (*cutoff && (!created || *created > **cutoff)) continue;
    out.push_back({text_of(member(one, "Id")), text_of(member(one, "Name"))});
  }
  return out;
}

std::string with_pruned(std::string engine, const std::vector<std::string>& names) {
  auto told = parse_json(engine);
  if (!told || !told->is_object()) return engine;
  for (const std::string& name : names) (*told)["NetworksDeleted"].push_back(name);
  return dump(*told);
}

bool asks_for_overlay(std::string_view body) {
  const auto json = parse_json(body);
  return json &&
         (text_of(member(*json, "Driver")) == "overlay" ||
          text_of(member(*json, "Scope")) == "swarm" || kith::field(*json, "Ingress") == true);
}

Answer<NewNetwork> parse_new_network(std::string_view body) {
  const auto json = parse_json(body);
  if (!json) return refuse(400, json.error().message);
  NewNetwork out;
  out.name = text_of(member(*json, "Name"));
  const bool ingress = kith::field(*json, "Ingress") == true;
  if (auto good = check_network_name(out.name); !good && !(ingress && out.name == kIngressNetwork))
    return tl::unexpected(good.error());
  const std::string driver = text_of(member(*json, "Driver"));
  if (driver == "macvlan" || driver == "ipvlan")
    out.lan = LanSettings{driver, text_of(member(kith::field(*json, "ConfigFrom"), "Network"))};
  else if (driver != "overlay")
    return refuse(400,
                  "Driver: '" + driver + "' has no scope swarm; use overlay, macvlan or ipvlan");
  for (const char* field : {"ConfigOnly", "EnableIPv6"})
    if (kith::field(*json, field) == true)
      return refuse(400, std::string(field) +
                             ": this version of kith does not support it on overlay networks");
  if (const Json& from = kith::field(kith::field(*json, "ConfigFrom"), "Network");
      !out.lan && !from.is_null() && from != "")
    return refuse(400, "ConfigFrom: kith does not support it on overlay networks");
  out.attachable = kith::field(*json, "Attachable") == true;
  out.internal = kith::field(*json, "Internal") == true;
  auto labels = text_map(kith::field(*json, "Labels"), "Labels");
  auto options = text_map(kith::field(*json, "Options"), "Options");
  if (!labels) return tl::unexpected(labels.error());
  if (!options) return tl::unexpected(options.error());
  if (auto good = check_options(*options); !good && !out.lan) return tl::unexpected(good.error());
  if (out.lan && options->contains(kEncryptedOption))
    return invalid("a " + driver + " network cannot be encrypted; use an overlay network");
  out.labels = std::move(*labels);
  out.options = std::move(*options);
  if (auto good = read_ipam(kith::field(*json, "IPAM"), out); !good)
    return tl::unexpected(good.error());
  if (out.lan && !out.lan->config_from.empty() && (out.subnet || !out.options.empty()))
    return invalid(
        "a network with --config-from takes its subnet and options from there; leave them out");
  if (!ingress) return out;
  if (out.lan || out.attachable || out.internal || out.options.contains(kEncryptedOption))
    return invalid(
        "an ingress network is an overlay network that is not attachable, internal or encrypted. "
        "To encrypt a service's published ports, put the service on an encrypted network");
  if (out.name != kIngressNetwork) out.labels[kIngressNameLabel] = out.name;
  out.name = kIngressNetwork;
  return out;
}

NamedNetworks name_networks(std::string_view spec_json, const std::vector<NetworkEntry>& networks) {
  NamedNetworks out{std::string(spec_json), {}};
  auto spec = parse_json(spec_json);
  if (!spec || !spec->contains("TaskTemplate")) return out;
  Json& task = (*spec)["TaskTemplate"];
  if (!task.contains("Networks") || !task["Networks"].is_array()) return out;
  for (Json& network : task["Networks"]) {
    const std::string target = text_of(member(network, "Target"));
    if (const auto entry = find_network(networks, target);
        entry && !abbreviates_network(networks, target))
      network["Target"] = (*entry)->doc.id;
    else
      out.local.push_back(target);
  }
  out.spec_json = dump(*spec);
  return out;
}

std::string with_target(std::string_view spec_json, std::string_view target,
                        const std::string& name) {
  auto spec = parse_json(spec_json);
  if (!spec) return std::string(spec_json);
  for (Json& network : (*spec)["TaskTemplate"]["Networks"])
    if (text_of(member(network, "Target")) == target) network["Target"] = name;
  return dump(*spec);
}

std::string with_lan_names(std::string body, const std::vector<NetworkEntry>& networks) {
  const auto renamed = [](const NetworkEntry& one) { return one.doc.lan && one.suffixed; };
  auto json = std::ranges::any_of(networks, renamed) ? parse_json(body) : fail("none");
  if (!json) return body;
  const Json::json_pointer mode("/HostConfig/NetworkMode");
  const Json::json_pointer endpoints("/NetworkingConfig/EndpointsConfig");
  for (const NetworkEntry& network : networks) {
    if (!renamed(network)) continue;
    if (json->contains(mode) && json->at(mode) == network.doc.name)
      json->at(mode) = name_in_engine(network);
    if (!json->contains(endpoints) || !json->at(endpoints).contains(network.doc.name)) continue;
    Json& all = json->at(endpoints);
    all[name_in_engine(network)] = Json(all[network.doc.name]);
    all.erase(network.doc.name);
  }
  return dump(*json);
}

std::string with_network_ids(std::string engine, const std::vector<NetworkEntry>& networks) {
  // Not parse_json: a host's containers may be more than its limits allow.
  Json shown = Json::parse(engine, nullptr, false);
  if (shown.is_discarded()) return engine;
  const auto name = [&](Json& container) {
    for (const NetworkEntry& network : networks) {
      const auto id =
          Json::json_pointer("/NetworkSettings/Networks") / name_in_engine(network) / "NetworkID";
      if (!network.doc.lan && container.contains(id) && container[id] != "")
        container[id] = network.doc.id;
    }
  };
  if (shown.is_array())
    std::ranges::for_each(shown, name);
  else
    name(shown);
  return dump(shown);
}

std::optional<std::string> with_network_names(std::string_view filters,
                                              const std::vector<NetworkEntry>& networks) {
  const auto asked = Filters::parse(filters);
  if (!asked || !asked->has("network")) return std::nullopt;
  auto out = parse_json(filters);
  Json& wanted = (*out)["network"];
  for (const std::string& id : asked->values("network"))
    for (const NetworkEntry& network : networks) {
      if (!network.doc.id.starts_with(id)) continue;
      if (wanted.is_object())
        wanted[name_in_engine(network)] = true;
      else
        wanted.push_back(name_in_engine(network));
    }
  return dump(*out);
}

std::set<std::string> abbreviated_networks(std::string_view body,
                                           const std::vector<NetworkEntry>& networks) {
  const Json json = parse_json(body).value_or(Json());
  std::set<std::string> out = {text_of(member(kith::field(json, "HostConfig"), "NetworkMode"))};
  for (const auto& endpoint :
       kith::field(kith::field(json, "NetworkingConfig"), "EndpointsConfig").items())
    out.insert(endpoint.key());
  std::erase_if(out, [&](const std::string& key) { return !abbreviates_network(networks, key); });
  return out;
}

Answer<std::vector<AttachWish>> wished_networks(std::string_view body,
                                                const std::vector<NetworkEntry>& networks,
                                                const NetworkEntry* connect_to) {
  std::vector<AttachWish> out;
  const auto json = parse_json(body);
  if (!json) return out;  // the engine will say so
  Answer<void> allowed;
  const auto wish = [&](const NetworkEntry& network, const Json& endpoint, const std::string& mac) {
    if (!network.doc.attachable)
      allowed = refuse(403, "Could not attach to network " + network.doc.name +
                                ": rpc error: code = PermissionDenied desc = network " +
                                network.doc.name + " not manually attachable");
    for (const AttachWish& other : out)
      if (other.network == network.doc.id) return;
    AttachWish one{network.doc.id};
    one.address = Ipv4::parse(text_of(member(kith::field(endpoint, "IPAMConfig"), "IPv4Address")));
    one.mac = Mac::parse(text_of(member(endpoint, "MacAddress")));
    if (!one.mac) one.mac = Mac::parse(mac);
    for (const Json& alias : kith::field(endpoint, "Aliases"))
      if (alias.is_string()) one.aliases.push_back(alias.get<std::string>());
    one.own_dns = !kith::field(kith::field(*json, "HostConfig"), "Dns").empty();
    out.push_back(std::move(one));
  };
  if (connect_to != nullptr) {
    wish(*connect_to, kith::field(*json, "EndpointConfig"), "");
  } else {
    const std::string mode = text_of(member(kith::field(*json, "HostConfig"), "NetworkMode"));
    const Json& endpoints = kith::field(kith::field(*json, "NetworkingConfig"), "EndpointsConfig");
    if (const NetworkEntry* network = find_entry(networks, mode)) {
      const Json* endpoint = member(endpoints, mode);
      wish(*network, endpoint == nullptr ? Json() : *endpoint,
           text_of(member(*json, "MacAddress")));
    }
    if (endpoints.is_object())
      for (const auto& [key, endpoint] : endpoints.items())
        if (const NetworkEntry* network = find_entry(networks, key)) wish(*network, endpoint, "");
  }
  if (!allowed) return tl::unexpected(allowed.error());
  return out;
}

std::string with_attachments(std::string_view body, const std::vector<NetworkEntry>& networks,
                             const std::vector<Attachment>& attachments, bool connect,
                             ApiVersion request) {
  auto json = parse_json(body);
  if (!json || !json->is_object()) return std::string(body);
  // Keys come in any letter case: Docker's own replaces what was posted.
  const auto take = [](Json& object, const char* key) {
    Json value = Json::object();
    for (const Json* found = member(object, key); found != nullptr; found = member(object, key)) {
      if (found->is_object()) value = *found;
      for (auto item = object.begin(); item != object.end(); ++item)
        if (&*item == found) {
          object.erase(item);
          break;
        }
    }
    return value;
  };
  const auto fill = [&](Json endpoint, const Attachment& attachment) {
    Json ipam = take(endpoint, "IPAMConfig");
    ipam["IPv4Address"] = attachment.address.text();
    endpoint["IPAMConfig"] = std::move(ipam);
    (void)take(endpoint, "MacAddress");
    endpoint["MacAddress"] = attachment.mac.text();
    // Of an old container's: the cluster's, or one that the engine has no more.
    (void)take(endpoint, "NetworkID");
    return endpoint;
  };
  if (connect) {
    Json endpoint = take(*json, "EndpointConfig");
    (*json)["EndpointConfig"] = fill(std::move(endpoint), attachments.front());
    return dump(*json);
  }
  Json host = take(*json, "HostConfig");
  const NetworkEntry* mode = find_entry(networks, text_of(member(host, "NetworkMode")));
  if (mode != nullptr) {
    (void)take(host, "NetworkMode");
    host["NetworkMode"] = name_in_engine(*mode);
  }
  Json servers = Json::array();
  for (const NetworkEntry& network : networks)
    if (servers.empty() && network.doc.id == attachments.front().network)
      servers.push_back(resolver_address(network.doc).text());
  for (const Json& own : kith::field(host, "Dns"))
    if (servers.empty() || own != servers.front()) servers.push_back(own);
  (void)take(host, "Dns");
  host["Dns"] = std::move(servers);
  (*json)["HostConfig"] = std::move(host);
  Json networking = take(*json, "NetworkingConfig");
  Json endpoints = Json::object();
  const Json posted = take(networking, "EndpointsConfig");
  for (const auto& [key, endpoint] : posted.items()) {
    const NetworkEntry* network = find_entry(networks, key);
    endpoints[network == nullptr ? key : name_in_engine(*network)] = endpoint;
  }
  for (const Attachment& attachment : attachments)
    for (const NetworkEntry& network : networks) {
      if (network.doc.id != attachment.network) continue;
      Json& endpoint = endpoints[name_in_engine(network)];
      endpoint = fill(endpoint.is_object() ? endpoint : Json::object(), attachment);
      if (mode != nullptr && mode->doc.id == network.doc.id) {
        (void)take(*json, "MacAddress");
        if (needs_container_wide_mac(request)) (*json)["MacAddress"] = attachment.mac.text();
      }
    }
  networking["EndpointsConfig"] = std::move(endpoints);
  (*json)["NetworkingConfig"] = std::move(networking);
  return dump(*json);
}

}  // namespace kith
