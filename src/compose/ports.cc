// Ports of a service.

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>
#include <set>

#include "compose/parts.h"

namespace kith::compose {
namespace {

constexpr const char* kShort =
    "a port mapping; write HOST:CONTAINER or CONTAINER, and append /udp for UDP";
constexpr int kMaxRange = 256;

struct Range {
  int first = 0;
  int last = 0;
  [[nodiscard]] int count() const { return last - first + 1; }
};

struct Port {
  int target = 0;
  int published = 0;
  std::string protocol = "tcp";
  std::string mode = "ingress";
  bool operator==(const Port&) const = default;
};

std::optional<int> port_number(std::string_view text) {
  int out = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (error != std::errc() || end != text.data() + text.size() || out < 1 || out > 65535)
    return std::nullopt;
  return out;
}

/// `80`, `3000-3005`
std::optional<Range> port_range(std::string_view text) {
  const size_t dash = text.find('-');
  const auto first = port_number(text.substr(0, dash));
  const auto last = dash == text.npos ? first : port_number(text.substr(dash + 1));
  if (!first || !last || *last < *first) return std::nullopt;
  return Range{*first, *last};
}

void refuse_address(const Field& from, const std::string& address) {
  from.refuse(shown(*from.node()) + ": a port cannot be bound to an address (" + address +
              ") in a cluster; leave the address out, or do not publish the port");
}

void read_short(const Field& from, std::vector<Port>& out) {
  std::string text = from.node()->text;
  std::string protocol = "tcp";
  if (const size_t slash = text.find('/'); slash != text.npos) {
    protocol = text.substr(slash + 1);
    for (char& c : protocol) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    text.resize(slash);
  }
  if (protocol != "tcp" && protocol != "udp" && protocol != "sctp")
    return from.refuse(shown(*from.node()) + ": protocol " + protocol +
                       " is not one of tcp, udp, sctp");
  const size_t last = text.rfind(':');
  const auto target = port_range(std::string_view(text).substr(last == text.npos ? 0 : last + 1));
  if (!target) return from.refuse_value(kShort);
  std::optional<Range> published = Range{0, 0};
  if (last != text.npos) {
    text.resize(last);
    const bool bracket = text.starts_with('[');  // an IPv6 address
    const size_t address = text.rfind(':');
    if (address != text.npos) {
      const std::string host = text.substr(0, address);
      if (!bracket && std::ranges::count(host, ':') != 0) return from.refuse_value(kShort);
      const auto of_host = port_range(std::string_view(text).substr(address + 1));
      if (!of_host && address + 1 != text.size()) return from.refuse_value(kShort);
      if (!bracket && port_range(host)) return from.refuse_value(kShort);
      if (host != "0.0.0.0") return refuse_address(from, host);
      text.erase(0, address + 1);
    }
    published = text.empty() ? Range{0, 0} : port_range(text);
  }
  if (!published) return from.refuse_value(kShort);
  if (published->first != 0 && published->count() != target->count())
    return from.refuse(shown(*from.node()) + ": the two ranges differ in length");
  if (target->count() > kMaxRange)
    return from.refuse(shown(*from.node()) + ": a range holds at most " +
                       std::to_string(kMaxRange) + " ports");
  for (int i = 0; i < target->count(); ++i)
    out.push_back(
        {target->first + i, published->first == 0 ? 0 : published->first + i, protocol, "ingress"});
}

void read_long(const Field& from, std::vector<Port>& out) {
  from.only({"target", "published", "protocol", "mode", "host_ip", "name", "app_protocol"});
  Port port;
  const auto target = from["target"].integer(1, 65535);
  if (!from["target"].present()) from.refuse("a port needs its target; add `target: 80`");
  port.target = static_cast<int>(target.value_or(1));
  const Field published = from["published"];
  if (const auto text = published.text()) {
    const auto range = port_range(*text);
    if (*text != "0" && !text->empty() && (!range || range->count() != 1))
      published.refuse_value("a port number from 0 to 65535");
    else if (range)
      port.published = range->first;
  }
  port.protocol = from["protocol"].word({"tcp", "udp", "sctp"}).value_or("tcp");
  port.mode = from["mode"].word({"ingress", "host"}).value_or("ingress");
  if (const auto address = from["host_ip"].text(); address && *address != "0.0.0.0")
    from["host_ip"].refuse("a port cannot be bound to an address (" + *address +
                           ") in a cluster; leave it out");
  out.push_back(std::move(port));
}

}  // namespace

void read_ports(const Field& from, Json& spec) {
  std::vector<Port> ports;
  std::set<std::string> published;
  for (const Field& one : from["ports"].list()) {
    const size_t before = ports.size();
    if (one.is(Node::Kind::kMap))
      read_long(one, ports);
    else if (one.is(Node::Kind::kScalar))
      read_short(one, ports);
    else
      one.refuse_value(kShort);
    const auto earlier = ports.begin() + static_cast<ptrdiff_t>(before);
    const auto repeated = [&](const Port& port) {
      return port.published != 0 && std::find(ports.begin(), earlier, port) != earlier;
    };
    ports.erase(std::remove_if(earlier, ports.end(), repeated), ports.end());
    for (size_t i = before; i < ports.size(); ++i)
      if (ports[i].published != 0 &&
          !published.insert(std::to_string(ports[i].published) + "/" + ports[i].protocol).second)
        one.refuse("port " + std::to_string(ports[i].published) + "/" + ports[i].protocol +
                   " is published twice by this service; keep one of them");
  }
  const bool of_host =
      std::ranges::any_of(spec["TaskTemplate"]["Networks"], [](const Json& network) {
        return network["Target"] == "host" || network["Target"] == "none";
      });
  if (of_host && std::ranges::any_of(ports, [](const Port& one) {
        return one.mode == "ingress" && one.published != 0 && one.published != one.target;
      }))
    from["ports"].warn("is ignored with this network_mode, so the port is not mapped to another");
  if (of_host) std::erase_if(ports, [](const Port& one) { return one.mode == "ingress"; });
  std::multimap<int, Port> sorted;  // as Docker's client sorts them
  for (Port& port : ports) sorted.emplace(port.published, std::move(port));
  Json list = Json::array();
  for (const auto& [number, port] : sorted)
    list.push_back({{"Protocol", port.protocol},
                    {"TargetPort", port.target},
                    {"PublishedPort", port.published},
                    {"PublishMode", port.mode}});
  Json endpoint = Json::object();
  if (const auto mode = from["deploy"]["endpoint_mode"].word({"vip", "dnsrr"}))
    endpoint["Mode"] = *mode;
  if (!list.empty()) endpoint["Ports"] = std::move(list);
  spec["EndpointSpec"] = std::move(endpoint);
}

}  // namespace kith::compose
