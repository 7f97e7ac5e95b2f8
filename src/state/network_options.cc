#include "state/network_options.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <string>
#include <vector>

#include "base/json.h"
#include "state/json_read.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

/// Without blanks around the items, and without empty ones.
std::vector<std::string_view> comma_separated(std::string_view text) {
  std::vector<std::string_view> items;
  while (!text.empty()) {
    std::string_view item = text.substr(0, text.find(','));
    text.remove_prefix(std::min(item.size() + 1, text.size()));
    while (item.starts_with(' ')) item.remove_prefix(1);
    while (item.ends_with(' ')) item.remove_suffix(1);
    if (!item.empty()) items.push_back(item);
  }
  return items;
}

/// One item of the label io.kith.port-addresses.
struct PortBinding {
  std::string address;
  std::string protocol = "tcp";
  uint16_t first = 0;
  uint16_t last = 0;
  bool by_target = false;
};

/// In its shortest form, so that equal addresses are equal texts.
std::optional<std::string> bound_address(std::string_view text) {
  if (const auto v4 = Ipv4::parse(text)) return v4->text();
  if (!text.starts_with('[') || !text.ends_with(']')) return std::nullopt;
  in6_addr v6{};
  std::array<char, INET6_ADDRSTRLEN> shortest{};
  if (inet_pton(AF_INET6, std::string(text.substr(1, text.size() - 2)).c_str(), &v6) != 1)
    return std::nullopt;
  return inet_ntop(AF_INET6, &v6, shortest.data(), shortest.size());
}

bool read_port_number(std::string_view text, uint16_t& out) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
  return error == std::errc() && end == text.data() + text.size() && out != 0;
}

std::optional<PortBinding> parse_binding(std::string_view text) {
  PortBinding out;
  if (const size_t slash = text.find('/'); slash != text.npos) {
    out.protocol = text.substr(slash + 1);
    text = text.substr(0, slash);
  }
  const size_t colon = text.rfind(':');
  if (colon == text.npos) return std::nullopt;
  const std::string_view ports = text.substr(colon + 1);
  text = text.substr(0, colon);
  out.by_target = text.ends_with(':');
  const auto address = bound_address(text.substr(0, text.size() - out.by_target));
  if (!address || !read_port_number(ports.substr(0, ports.find('-')), out.first) ||
      !read_port_number(ports.substr(ports.find('-') + 1), out.last) || out.last < out.first)
    return std::nullopt;
  out.address = *address;
  return out;
}

/// Takes the first `count` ports off a range and returns them.
PortSpec take_front(PortSpec& range, int count) {
  PortSpec front = range;
  front.count = static_cast<uint16_t>(count);
  range.count = static_cast<uint16_t>(range.count - count);
  range.published = static_cast<uint16_t>(range.published + count);
  range.target = static_cast<uint16_t>(range.target + count);
  return front;
}

/// False if it names none of the ports.
bool bind_ports(const PortBinding& binding, std::vector<PortSpec>& ports) {
  bool any = false;
  std::vector<PortSpec> others;
  for (PortSpec& port : ports) {
    const int first = binding.by_target ? port.target : port.published;
    const int last = first + port.count - 1;
    if (port.protocol != binding.protocol || last < binding.first || first > binding.last) continue;
    if (first < binding.first) others.push_back(take_front(port, binding.first - first));
    if (last > binding.last) {
      PortSpec bound = take_front(port, port.count - (last - binding.last));
      others.push_back(std::exchange(port, std::move(bound)));
    }
    if (std::ranges::count(port.addresses, binding.address) == 0)
      port.addresses.push_back(binding.address);
    any = true;
  }
  ports.insert(ports.end(), others.begin(), others.end());
  return any;
}

/// `families`: of kPortFamiliesLabel, which stays when an older agent removes the port.
void read_bindings(const Value& label, std::string_view text, bool families, ServiceSpec& spec) {
  const auto items = comma_separated(text);
  if (items.empty() || items.size() > kMaxPortAddresses)
    return label.refuse("must list 1 to " + std::to_string(kMaxPortAddresses) + " addresses");
  for (const std::string_view item : items) {
    const auto binding = parse_binding(item);
    if (!binding)
      return label.refuse("'" + std::string(item) +
                          "' is not ADDRESS:PORT, such as 127.0.0.1:8080 or [::1]:53/udp");
    if (is_wildcard_address(binding->address) && !families)
      return label.refuse("'" + std::string(item) + "' belongs in the label " + kPortFamiliesLabel);
    if (!bind_ports(*binding, spec.ports) && !families)
      return label.refuse("'" + std::string(item) +
                          "' names no port that the service publishes; publish it, or remove it "
                          "from the label");
  }
}

void read_port_addresses(const Value& label, std::string_view text, ServiceSpec& spec) {
  read_bindings(label, text, false, spec);
}

void read_floating(const Value& label, std::string_view text, ServiceSpec& spec) {
  const auto items = comma_separated(text);
  if (items.empty() || items.size() > kMaxFloatingPerService)
    return label.refuse("must list 1 to " + std::to_string(kMaxFloatingPerService) +
                        " addresses, such as 192.168.1.53");
  for (const std::string_view item : items) {
    const auto address = Ipv4::parse(item);
    if (!address || address->none())
      return label.refuse("must be an IPv4 address without a prefix length, such as 192.168.1.53");
    if (std::ranges::count(spec.floating, *address) == 0) spec.floating.push_back(*address);
  }
}

void read_links(const Value& label, std::string_view text, ServiceSpec& spec) {
  for (const std::string_view item : comma_separated(text)) {
    const size_t colon = item.find(':');
    if (colon == 0 || colon == item.npos || colon + 1 == item.size() ||
        spec.links.size() >= kMaxLinks)
      return label.refuse("must list at most " + std::to_string(kMaxLinks) +
                          " pairs of NAME:ALIAS, such as db:sql");
    spec.links.emplace(item.substr(colon + 1), item.substr(0, colon));
  }
}

void read_client_ip(const Value& label, std::string_view text, ServiceSpec& spec) {
  if (text != "true" && text != "false") label.refuse("must be true or false");
  spec.preserves_client_ip = text == "true";
}

struct NetworkLabel {
  const char* name;
  void (*read)(const Value& label, std::string_view text, ServiceSpec& spec);
};

constexpr std::array kNetworkLabels = {NetworkLabel{kPortAddressesLabel, read_port_addresses},
                                       NetworkLabel{kFloatingLabel, read_floating},
                                       NetworkLabel{kLinksLabel, read_links},
                                       NetworkLabel{kClientIpLabel, read_client_ip}};

}  // namespace

void read_network_options(const Value& root, ServiceSpec& spec) {
  for (const NetworkLabel& label : kNetworkLabels)
    if (const auto at = spec.labels.find(label.name); at != spec.labels.end())
      label.read(root["Labels"][label.name], at->second, spec);
  if (const auto at = spec.labels.find(kPortFamiliesLabel); at != spec.labels.end())
    read_bindings(root["Labels"][kPortFamiliesLabel], at->second, true, spec);

  // kith 0.1.0 stored these unchecked, so a bad value must not make the spec unreadable.
  Fault ignored;
  const Value container = Value(root.json(), "", ignored)["TaskTemplate"]["ContainerSpec"];
  container["Hostname"].read(spec.hostname);
  container["DNSConfig"]["Nameservers"].for_each([&](const Value&) { spec.own_dns = true; });
}

Ipv4 fixed_address_of(const Value& network) {
  const Value options = network["DriverOpts"];
  std::string text;
  if (!options.present() || !options.json()->is_object() ||
      !options[kFixedAddressOption].read(text))
    return {};
  const Ipv4 address = Ipv4::parse(text).value_or(Ipv4());
  if (address.none()) options[kFixedAddressOption].refuse("must be an IPv4 address");
  return address;
}

}  // namespace kith
