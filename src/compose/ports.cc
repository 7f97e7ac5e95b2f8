// Ports of a service.

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>
#include <set>

#include "compose/parts.h"

namespace kith::compose {
namespace {

constexpr const char* kShort =
    "a port mapping; write HOST:CONTAINER or CONTAINER, with /udp behind it for UDP";
/// Docker's API lists ports one by one. A longer list is sent as ranges: api/port_ranges.h.
constexpr int kMaxListed = 256;
/// Of one service, counting a port once for each different entry that names it.
constexpr size_t kMaxPortMentions = 150'000;

constexpr const char* kAllIpv4 = "0.0.0.0";
constexpr const char* kAllIpv6 = "[::]";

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
  std::set<std::string> addresses = {};  ///< that it is bound to; "" stands for all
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

/// As io.kith.port-addresses has it; empty for all addresses. Nothing if it is no address.
std::optional<std::string> bind_address(std::string text) {
  if (text.starts_with('[') && text.ends_with(']')) text = text.substr(1, text.size() - 2);
  if (text.empty()) return "";
  in6_addr parsed{};
  if (inet_pton(AF_INET, text.c_str(), &parsed) == 1) return text;
  if (inet_pton(AF_INET6, text.c_str(), &parsed) == 1)
    return IN6_IS_ADDR_UNSPECIFIED(&parsed) ? kAllIpv6 : "[" + text + "]";
  return std::nullopt;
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
  std::optional<std::string> address = "";
  if (last != text.npos) {
    text.resize(last);
    if (const size_t colon = text.rfind(':'); colon != text.npos) {
      address = bind_address(text.substr(0, colon));
      text.erase(0, colon + 1);
    }
    published = text.empty() ? Range{0, 0} : port_range(text);
  }
  if (!published || !address) return from.refuse_value(kShort);
  // For one target, Docker publishes the first free port of a range.
  if (published->first != 0 && published->count() != target->count() && target->count() != 1)
    return from.refuse(shown(*from.node()) + ": the two ranges differ in length");
  if (published->first == 0 && target->count() > kMaxListed)
    return from.refuse(shown(*from.node()) + ": a range without published ports holds at most " +
                       std::to_string(kMaxListed) + " ports; write HOST-RANGE:CONTAINER-RANGE");
  for (int i = 0; i < target->count(); ++i)
    out.push_back({target->first + i,
                   published->first == 0 ? 0 : published->first + i,
                   protocol,
                   "ingress",
                   {*address}});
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
    if (*text != "0" && !text->empty() && !range)
      published.refuse_value("a port number from 0 to 65535");
    else if (range)
      port.published = range->first;
  }
  port.protocol = from["protocol"].word({"tcp", "udp", "sctp"}).value_or("tcp");
  port.mode = from["mode"].word({"ingress", "host"}).value_or("ingress");
  const auto address = bind_address(from["host_ip"].text_or(""));
  if (!address) from["host_ip"].refuse_value("an IP address");
  port.addresses = {address.value_or("")};
  out.push_back(std::move(port));
}

/// In order of their published ports, as Docker's client sorts them. A port that is listed again,
/// also with another address, counts once.
std::vector<Port> read_all(const Field& list) {
  std::multimap<int, Port> sorted;
  std::set<std::string> seen;
  size_t mentions = 0;
  for (const Field& one : list.list()) {
    if (one.is(Node::Kind::kScalar) && seen.contains(one.node()->text)) continue;
    std::vector<Port> more;
    if (one.is(Node::Kind::kMap))
      read_long(one, more);
    else if (one.is(Node::Kind::kScalar))
      read_short(one, more);
    else
      one.refuse_value(kShort);
    if (more.size() > 1 && more.front().published != 0) seen.insert(one.node()->text);
    mentions += more.size();
    if (mentions > kMaxPortMentions) {
      one.refuse("the list names more than " + std::to_string(kMaxPortMentions) +
                 " ports; merge ranges that overlap, or use network_mode: host");
      return {};
    }
    for (Port& port : more) {
      auto [same, end] = sorted.equal_range(port.published);
      if (port.published == 0) same = end;
      while (same != end && same->second.protocol != port.protocol) ++same;
      if (same == end) {
        sorted.emplace(port.published, std::move(port));
      } else if (same->second.target == port.target && same->second.mode == port.mode) {
        same->second.addresses.merge(port.addresses);
      } else {
        one.refuse("port " + std::to_string(port.published) + "/" + port.protocol +
                   " is published twice by this service; keep one of them");
        break;
      }
    }
  }
  std::vector<Port> ports;
  for (auto& [number, port] : sorted) {
    if (port.addresses.contains("") ||
        (port.addresses.contains(kAllIpv4) && port.addresses.contains(kAllIpv6)))
      port.addresses.clear();
    ports.push_back(std::move(port));
  }
  return ports;
}

/// The first port of each run of consecutive ones that are alike, and how many it has.
std::vector<std::pair<const Port*, int>> runs_of(const std::vector<Port>& ports) {
  std::vector<std::pair<const Port*, int>> runs;
  std::map<std::string, size_t> latest;  // by protocol
  for (const Port& port : ports) {
    if (const auto at = latest.find(port.protocol); at != latest.end()) {
      auto& [first, count] = runs[at->second];
      if (first->published != 0 && port.published == first->published + count &&
          port.target == first->target + count && port.mode == "ingress" &&
          first->mode == port.mode && port.addresses == first->addresses) {
        ++count;
        continue;
      }
    }
    latest[port.protocol] = runs.size();
    runs.emplace_back(&port, 1);
  }
  return runs;
}

Json port_list(const std::vector<Port>& ports) {
  Json list = Json::array();
  const auto add = [&](const Port& port, int count) {
    list.push_back({{"Protocol", port.protocol},
                    {"TargetPort", port.target},
                    {"PublishedPort", port.published},
                    {"PublishMode", port.mode}});
    if (count > 1) list.back()["KithCount"] = count;
  };
  if (ports.size() <= kMaxListed)
    for (const Port& port : ports) add(port, 1);
  else
    for (const auto& [first, count] : runs_of(ports)) add(*first, count);
  return list;
}

void add_bound_addresses(const std::vector<Port>& ports, Json& spec) {
  for (const auto& [port, count] : runs_of(ports))
    for (const std::string& address : port->addresses) {
      std::string item = address + ":" +
                         (port->published == 0 ? ":" + std::to_string(port->target)
                                               : std::to_string(port->published));
      if (count > 1) item += "-" + std::to_string(port->published + count - 1);
      if (port->protocol != "tcp") item += "/" + port->protocol;
      const bool family = port->addresses.contains(kAllIpv4) || port->addresses.contains(kAllIpv6);
      Json& label = spec["Labels"][family ? "kith.port-families" : "io.kith.port-addresses"];
      if (!label.is_string()) label = "";
      auto& text = label.get_ref<std::string&>();
      text += text.empty() ? item : "," + item;
    }
}

}  // namespace

void read_ports(const Field& from, Json& spec) {
  std::vector<Port> ports = read_all(from["ports"]);
  const bool of_host =
      std::ranges::any_of(spec["TaskTemplate"]["Networks"], [](const Json& network) {
        return network["Target"] == "host" || network["Target"] == "none";
      });
  if (of_host && std::ranges::any_of(ports, [](const Port& one) {
        return one.mode == "ingress" && one.published != 0 && one.published != one.target;
      }))
    from["ports"].warn("is ignored with this network_mode, so the port is not mapped to another");
  if (of_host) std::erase_if(ports, [](const Port& one) { return one.mode == "ingress"; });
  add_bound_addresses(ports, spec);

  Json endpoint = Json::object();
  if (const auto mode = from["deploy"]["endpoint_mode"].word({"vip", "dnsrr"}))
    endpoint["Mode"] = *mode;
  if (!ports.empty()) endpoint["Ports"] = port_list(ports);
  spec["EndpointSpec"] = std::move(endpoint);
}

}  // namespace kith::compose
