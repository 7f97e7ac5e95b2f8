#include "state/engine_options.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>

#include "base/json.h"

namespace kith {
namespace {

using Parsed = std::optional<Json>;

constexpr std::string_view kOptionPrefix = "io.kith.";
constexpr size_t kMaxExposed = 1024;

std::optional<int64_t> number_in(std::string_view text) {
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  const bool whole = error == std::errc() && end == text.data() + text.size();
  return whole ? std::optional(value) : std::nullopt;
}

std::vector<std::string_view> items_of(std::string_view list) {
  std::vector<std::string_view> items;
  while (!list.empty()) {
    items.push_back(list.substr(0, list.find(',')));
    list.remove_prefix(std::min(items.back().size() + 1, list.size()));
  }
  return items;
}

/// Null if it is not JSON, or nested too deep.
Json json_in(const std::string& text) {
  const auto wrapped = parse_object(R"({"value":)" + text + "}");
  return wrapped && wrapped->size() == 1 ? Json(wrapped->at("value")) : Json();
}

bool all_strings(const Json& values) {
  return std::ranges::all_of(values, [](const Json& value) { return value.is_string(); });
}

Parsed as_plain_text(const std::string& value) {
  return value.empty() ? Parsed() : Json(value);
}

Parsed as_flag(const std::string& value) {
  return value == "true" || value == "false" ? Json(value == "true") : Parsed();
}

Parsed as_number(const std::string& value) {
  const auto number = number_in(value);
  return number && *number >= -1 ? Json(*number) : Parsed();
}

Parsed as_weight(const std::string& value) {
  const auto number = number_in(value);
  return number && (*number == 0 || (*number >= 10 && *number <= 1000)) ? Json(*number) : Parsed();
}

Parsed as_host(const std::string& value) {
  return value == "host" ? Json(value) : Parsed();
}

Parsed as_cgroup_mode(const std::string& value) {
  return value == "host" || value == "private" ? Json(value) : Parsed();
}

Parsed as_map(const std::string& value) {
  Json map = json_in(value);
  return map.is_object() && all_strings(map) ? Parsed(std::move(map)) : Parsed();
}

Parsed as_map_of_paths(const std::string& value) {
  Parsed map = as_map(value);
  if (!map) return map;
  for (const auto& [path, options] : map->items())
    if (!path.starts_with('/')) return {};
  return map;
}

Parsed as_relabels(const std::string& value) {
  const auto known = [](const Json& mode) { return mode == "z" || mode == "Z"; };
  Parsed map = as_map_of_paths(value);
  return map && std::ranges::all_of(*map, known) ? map : Parsed();
}

Parsed as_objects(const std::string& value) {
  Json list = json_in(value);
  const auto is_object = [](const Json& one) { return one.is_object(); };
  return list.is_array() && std::ranges::all_of(list, is_object) ? Parsed(std::move(list))
                                                                 : Parsed();
}

Parsed as_device_amounts(const std::string& value, const char* amount) {
  Json list = Json::array();
  for (const std::string_view item : items_of(value)) {
    const size_t colon = item.rfind(':');
    const auto number = number_in(item.substr(colon + 1));
    if (!item.starts_with('/') || !number || *number < 0) return {};
    list.push_back({{"Path", item.substr(0, colon)}, {amount, *number}});
  }
  return list;
}

Parsed as_rates(const std::string& value) {
  return as_device_amounts(value, "Rate");
}

Parsed as_weights(const std::string& value) {
  return as_device_amounts(value, "Weight");
}

/// Ports beyond the first kMaxExposed are left out.
Parsed as_ports(const std::string& value) {
  Json ports = Json::object();
  for (const std::string_view item : items_of(value)) {
    const size_t slash = item.find('/');
    const std::string protocol(slash == item.npos ? "/tcp" : item.substr(slash));
    const std::string_view range = item.substr(0, slash);
    const auto first = number_in(range.substr(0, range.find('-')));
    const auto last = number_in(range.substr(range.find('-') + 1));
    if (!first || !last || *first < 0 || *last < *first || *last > 65535) return {};
    if (protocol != "/tcp" && protocol != "/udp" && protocol != "/sctp") return {};
    for (int64_t port = *first; port <= *last && ports.size() < kMaxExposed; ++port)
      ports[std::to_string(port) + protocol] = Json::object();
  }
  return ports;
}

struct Option {
  std::string_view name;
  const char* field;  ///< a JSON pointer into the request; null for `relabel`
  Parsed (*parse)(const std::string& value);
  const char* expected;
};

constexpr const char* kMap = R"(a JSON object of strings, such as {"name":"value"})";
constexpr const char* kMicros = "a number of microseconds";
constexpr const char* kRates = "a list of DEVICE:NUMBER, such as /dev/sda:1048576";

constexpr std::array<Option, 22> kOptions = {{
    {"annotations", "/HostConfig/Annotations", as_map, kMap},
    {"blkio-weight", "/HostConfig/BlkioWeight", as_weight, "a whole number from 10 to 1000"},
    {"blkio-weight-device", "/HostConfig/BlkioWeightDevice", as_weights, kRates},
    {"cgroup", "/HostConfig/CgroupnsMode", as_cgroup_mode, "host or private"},
    {"cgroup-parent", "/HostConfig/CgroupParent", as_plain_text, "the name of a cgroup"},
    {"cpu-period", "/HostConfig/CpuPeriod", as_number, kMicros},
    {"cpu-quota", "/HostConfig/CpuQuota", as_number, kMicros},
    {"cpu-rt-period", "/HostConfig/CpuRealtimePeriod", as_number, kMicros},
    {"cpu-rt-runtime", "/HostConfig/CpuRealtimeRuntime", as_number, kMicros},
    {"device-read-bps", "/HostConfig/BlkioDeviceReadBps", as_rates, kRates},
    {"device-read-iops", "/HostConfig/BlkioDeviceReadIOps", as_rates, kRates},
    {"device-requests", "/HostConfig/DeviceRequests", as_objects,
     "a JSON list of Docker's DeviceRequests"},
    {"device-write-bps", "/HostConfig/BlkioDeviceWriteBps", as_rates, kRates},
    {"device-write-iops", "/HostConfig/BlkioDeviceWriteIOps", as_rates, kRates},
    {"domainname", "/Domainname", as_plain_text, "a domain name"},
    {"expose", "/ExposedPorts", as_ports, "a list of ports, such as 80,53/udp,8000-8010"},
    {"oom-kill-disable", "/HostConfig/OomKillDisable", as_flag, "true or false"},
    {"relabel", nullptr, as_relabels,
     R"(a JSON object of targets and z or Z, such as {"/data":"z"})"},
    {"storage-opt", "/HostConfig/StorageOpt", as_map, kMap},
    {"tmpfs", "/HostConfig/Tmpfs", as_map_of_paths,
     R"(a JSON object of targets and options, such as {"/run":"uid=1000"})"},
    {"userns", "/HostConfig/UsernsMode", as_host, "host"},
    {"uts", "/HostConfig/UTSMode", as_host, "host"},
}};

const Option* option_of(std::string_view label) {
  if (!label.starts_with(kOptionPrefix)) return nullptr;
  const auto found = std::ranges::find(kOptions, label.substr(kOptionPrefix.size()), &Option::name);
  return found == kOptions.end() ? nullptr : &*found;
}

/// The engine takes SELinux modes only in its list of `SOURCE:TARGET:MODES`.
void relabel(const Json& modes, Json& host) {
  if (!host.contains("Binds")) return;
  for (Json& bind : host["Binds"]) {
    const std::string text = bind.get<std::string>();
    const size_t begin = text.find(':') + 1;
    if (const auto mode = modes.find(text.substr(begin, text.rfind(':') - begin));
        mode != modes.end())
      bind = text + "," + mode->get<std::string>();
  }
}

/// Lists and maps add to what the spec has put there.
void put(Json value, Json& field) {
  if (field.is_object() && value.is_object())
    field.update(value);
  else if (field.is_array() && value.is_array())
    field.insert(field.end(), value.begin(), value.end());
  else
    field = std::move(value);
}

}  // namespace

std::vector<std::string> engine_option_labels() {
  std::vector<std::string> labels;
  for (const Option& option : kOptions)
    labels.push_back(std::string(kOptionPrefix) + std::string(option.name));
  return labels;
}

bool is_engine_option(std::string_view label) {
  return option_of(label) != nullptr;
}

Status apply_engine_options(const std::map<std::string, std::string>& labels, Json& body) {
  for (const auto& [label, text] : labels) {
    const Option* option = option_of(label);
    if (option == nullptr) continue;
    Parsed value = option->parse(text);
    if (!value)
      return fail(ErrorCode::kInvalid,
                  "Labels: " + label + ": '" + text + "' is not " + option->expected);
    if (option->field == nullptr)
      relabel(*value, body["HostConfig"]);
    else
      put(std::move(*value), body[Json::json_pointer(option->field)]);
  }
  return {};
}

Status check_engine_options(const std::map<std::string, std::string>& labels) {
  Json body = Json::object();
  return apply_engine_options(labels, body);
}

}  // namespace kith
