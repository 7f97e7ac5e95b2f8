#include "agent/config_mistakes.h"

#include <algorithm>
#include <array>
#include <cctype>

#include "agent/host_address.h"
#include "overlay/plan/mesh.h"
#include "overlay/plan/path_port.h"

namespace kith {
namespace {

constexpr size_t kMaxDnsLabel = 63;
constexpr size_t kMaxSocketPath = 107;

bool is_wildcard(const std::string& address) {
  return parse_network("0.0.0.0/32")->contains(address) ||
         parse_network("::/128")->contains(address);
}

/// Why no other host can be reached under this address or name, with the fix; empty if one can.
std::string why_no_host(const std::string& host) {
  const auto within = [&](const char* network) { return parse_network(network)->contains(host); };
  const auto has = [&](const char* letters) { return host.find_first_of(letters) != host.npos; };
  if (is_wildcard(host) || within("224.0.0.0/4") || within("255.255.255.255/32") ||
      within("ff00::/8"))
    return "is not the address of one host; write the address that `ip address` shows there";
  if (within("fe80::/10") || host.starts_with("fe80:"))
    return "is a link-local address; write another address of that host";
  if (is_address(host)) return {};
  if (has("@")) return "has a user name; write only " + host.substr(host.rfind('@') + 1);
  if (has(";,")) return "is more than one host; write a list such as [10.0.0.1, nas.lan]";
  if (std::ranges::any_of(host, [](unsigned char letter) { return letter > 127; }))
    return "has a character that is not ASCII, such as a typographic quote; type it again";
  if (has(":")) return "is not an IPv6 address; write it like fd00::1, or \"[fd00::1]:7117\"";
  std::string_view rest = host;
  if (rest.ends_with('.')) rest.remove_suffix(1);
  // No top-level domain is a number, and c-ares would read 010 or 10.1 in its own way.
  const std::string_view last = rest.substr(rest.rfind('.') + 1);
  const bool ends_in_number = !last.empty() && last.find_first_not_of("0123456789") == last.npos;
  if (ends_in_number || (has(".") && rest.find_first_not_of("0123456789.-") == rest.npos))
    return "is not an IPv4 address; write four numbers from 0 to 255, without leading zeros";
  for (bool more = true; more;) {
    const std::string_view label = rest.substr(0, rest.find('.'));
    more = label.size() < rest.size();
    rest.remove_prefix(label.size() + (more ? 1 : 0));
    const auto allowed = [](unsigned char letter) {
      return std::isalnum(letter) != 0 || letter == '-' || letter == '_';
    };
    if (label.empty() || label.size() > kMaxDnsLabel || label.starts_with('-') ||
        !std::ranges::all_of(label, allowed))
      return "is neither an address nor a host name; write it like 10.0.0.1 or nas.lan";
  }
  return {};
}

void check_hosts(const Config& config, std::vector<ConfigMistake>& out) {
  for (const std::string& seed : config.join)
    if (const auto endpoint = parse_host_port(seed, config.gossip.port))
      if (const std::string why = why_no_host(endpoint->host); !why.empty())
        out.push_back({"join", "`" + seed + "` " + why, seed});
  const std::string& outside = config.node.advertise;
  if (outside.empty()) return;
  const std::string why = is_loopback(outside) || outside == "localhost"
                              ? "is reached only from this host; write its public address or name"
                              : why_no_host(outside);
  if (!why.empty()) out.push_back({"node.advertise", "`" + outside + "` " + why});
}

/// A port that the agent or the kernel binds.
struct BoundPort {
  std::string key;  ///< empty: the number is fixed
  uint16_t number = 0;
  bool tcp = false;
  std::string use;
  std::string address;  ///< or another name for where it is bound; empty: on all addresses
};

std::vector<BoundPort> bound_ports(const Config& config) {
  const std::string& own = config.node.address;
  std::vector<BoundPort> all = {{"gossip.port", config.gossip.port, false, "gossip", own},
                                {"gossip.port", config.gossip.port, true, "gossip", own}};
  if (const auto listen = parse_host_port(config.api.listen, 0)) {
    // Any other address is taken for this host's, unless node.address says otherwise.
    const bool is_own = !is_loopback(listen->host) && !is_address(own);
    const std::string where = is_wildcard(listen->host) ? "" : is_own ? own : listen->host;
    all.push_back({"api.listen", listen->port, true, "the dashboard", where});
  }
  if (config.engine.docker_socket.empty()) return all;
  all.insert(all.end(),
             {{"overlay.port", config.overlay.port, false, "VXLAN", ""},
              {"overlay.wireguard_port", config.overlay.wireguard_port, false, "WireGuard", ""},
              {"volumes.port", config.volumes.port, true, "volume copies", ""},
              {"", kEncryptedVxlanPort, false, "encrypted networks", ""},
              {"", kResolverUdpPort, false, "the containers' DNS", "bridges"},
              {"", kResolverTcpPort, true, "the containers' DNS", "bridges"}});
  return all;
}

void check_ports(const Config& config, const std::set<std::string>& written,
                 std::vector<ConfigMistake>& out) {
  const std::vector<BoundPort> all = bound_ports(config);
  for (auto one = all.begin(); one != all.end(); ++one) {
    for (auto two = one + 1; two != all.end(); ++two) {
      if (one->number != two->number || one->tcp != two->tcp) continue;
      if (!one->address.empty() && !two->address.empty() && one->address != two->address) continue;
      const bool first = written.contains(one->key) || two->key.empty();
      const BoundPort& other = first ? *two : *one;
      out.push_back(
          {first ? one->key : two->key, std::to_string(other.number) + " is already the " +
                                            (other.tcp ? "TCP" : "UDP") + " port of " + other.use +
                                            (other.key.empty() ? "" : " (" + other.key + ")") +
                                            "; choose another port"});
    }
  }
}

void check_paths(const Config& config, std::vector<ConfigMistake>& out) {
  const std::string& docker = config.engine.docker_socket;
  const auto below_run = [](const std::string& path) {
    return path.starts_with("/var/run/") ? path.substr(std::string_view("/var").size()) : path;
  };
  if (below_run(docker) == below_run(config.api.socket))
    out.push_back({"api.socket", config.api.socket +
                                     " is Docker's own socket (engine.docker); give kith another, "
                                     "such as /run/kith/docker.sock"});
  if (config.api.socket.ends_with('/'))
    out.push_back({"api.socket", config.api.socket + " is a folder; name a socket in it, such as " +
                                     config.api.socket + "docker.sock"});
  if (docker.size() > kMaxSocketPath)
    out.push_back({"engine.docker", docker + " is longer than the " +
                                        std::to_string(kMaxSocketPath) +
                                        " bytes that a socket's path may have; name a link to it"});
}

void check_pool(const Config& config, std::vector<ConfigMistake>& out) {
  constexpr std::array<Ipv4Prefix, 3> kReserved = {
      {{{0}, 8}, {{0x7f000000}, 8}, {{0xe0000000}, 4}}};
  for (const Ipv4Prefix& reserved : kReserved)
    if (config.overlay.pool.overlaps(reserved))
      return out.push_back({"overlay.pool", config.overlay.pool.text() + " overlaps " +
                                                reserved.text() +
                                                ", which containers cannot use; choose a private "
                                                "network such as 10.192.0.0/10"});
}

void check_timeouts(const Config& config, const std::set<std::string>& written,
                    std::vector<ConfigMistake>& out) {
  const SwimConfig swim = swim_config(config);
  if (swim.direct_timeout_min <= swim.direct_timeout_max) return;
  const auto ms = [](Duration time) { return std::to_string(time / std::chrono::milliseconds(1)); };
  const std::string least = "gossip.direct_timeout_min_ms";
  const std::string most = "gossip.direct_timeout_max_ms";
  out.push_back({written.contains(least) ? least : most,
                 "the minimum of " + ms(swim.direct_timeout_min) + " ms is above the maximum of " +
                     ms(swim.direct_timeout_max) + " ms; lower " + least + " or raise " + most});
}

}  // namespace

std::vector<ConfigMistake> find_mistakes(const Config& config,
                                         const std::set<std::string>& written) {
  std::vector<ConfigMistake> out;
  check_hosts(config, out);
  check_ports(config, written, out);
  check_paths(config, out);
  check_pool(config, out);
  check_timeouts(config, written, out);
  return out;
}

}  // namespace kith
