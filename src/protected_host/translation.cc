#include "protected_host/translation.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <sstream>

#include "base/json.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

/// Of a cpuset. Linux has at most so many.
constexpr uint32_t kMaxCpuNumber = 8191;
/// That are recorded for one group. The next host needs only one of them.
constexpr size_t kMaxGroupPaths = 4;
constexpr int64_t kNanoCpusPerCore = 1'000'000'000;
constexpr int kTakesAllEndpoints = 25;              ///< Docker's version
constexpr const char* kGpuVendorKey = "GpuVendor";  ///< in Container::of_host
// In the place of a port's address.
constexpr std::string_view kOwnAddress = "host";
constexpr std::string_view kLanAddress = "lan ";  ///< before the address

/// The container that a value is of.
struct Translated {
  const Container& container;
  const Json& body;
};

/// A key of HostConfig. Its portable form names the host's part instead of holding it.
struct HostSetting {
  const char* key;
  Json (*portable)(const Json& value, const Translated& of, const HostTraits& host);
  Json (*concrete)(const Json& own, const HostTraits& host);
};

Json owners_value(const Json& value, const Translated&, const HostTraits&) {
  return value;
}

// --- Processors ----------------------------------------------------------------------------------

Json cpu_limit_on(const Json& own, const HostTraits& host) {
  if (!own.is_number_integer() || host.cores == 0) return own;
  return std::min(own.get<int64_t>(), host.cores * kNanoCpusPerCore);
}

/// `0-3,8`. Empty if it is no such list.
std::set<uint32_t> cpuset_members(std::string_view list) {
  std::set<uint32_t> out;
  const char* const end = list.data() + list.size();
  for (const char* at = list.data(); at != end;) {
    uint32_t first = 0;
    auto read = std::from_chars(at, end, first);
    uint32_t last = first;
    if (read.ptr != end && *read.ptr == '-') read = std::from_chars(read.ptr + 1, end, last);
    if (read.ec != std::errc() || last > kMaxCpuNumber) return {};
    for (; first <= last; ++first) out.insert(first);
    at = read.ptr == end ? end : read.ptr + 1;
  }
  return out;
}

/// Those of its members that exist. If none does, the empty list allows all.
Json cpuset_within(const Json& own, const std::string& available) {
  const std::set<uint32_t> wanted = cpuset_members(text_of(&own));
  const std::set<uint32_t> there = cpuset_members(available);
  if (there.empty() || std::ranges::includes(there, wanted)) return own;
  std::string out;
  for (const uint32_t one : wanted)
    if (there.contains(one)) out += (out.empty() ? "" : ",") + std::to_string(one);
  return out;
}

Json cpus_on(const Json& own, const HostTraits& host) {
  return cpuset_within(own, host.cpus);
}

Json memory_nodes_on(const Json& own, const HostTraits& host) {
  return cpuset_within(own, host.memory_nodes);
}

// --- Docker's defaults ---------------------------------------------------------------------------
// The portable form is an object with "default". Its "or" applies where that is available.

bool is_hosts_default(const Json& own) {
  return field(own, {"default"}) == true;
}

/// NVIDIA's runtime gives a GPU only to a container that has this variable.
bool asks_for_gpu(const Json& body) {
  constexpr std::string_view kVariable = "NVIDIA_VISIBLE_DEVICES=";
  std::string value;
  for (const Json& entry : field(body, {"Env"}))
    if (text_of(&entry).starts_with(kVariable)) value = text_of(&entry).substr(kVariable.size());
  return !value.empty() && value != "void" && value != "none";
}

Json portable_runtime(const Json& value, const Translated& of, const HostTraits& host) {
  if (host.runtime.empty() || value != host.runtime) return value;
  Json out = {{"default", true}};
  if (value == "nvidia" && asks_for_gpu(of.body)) out["or"] = value;
  return out;
}

Json runtime_on(const Json& own, const HostTraits& host) {
  if (!is_hosts_default(own)) return own;
  return host.runtimes.contains(text_at(own, "or")) ? text_at(own, "or") : host.runtime;
}

std::map<std::string, std::string> log_options_in(const Json& config) {
  std::map<std::string, std::string> out;
  for (const auto& option : field(config, {"Config"}).items())
    out[option.key()] = text_of(&option.value());
  return out;
}

Json portable_logging(const Json& value, const Translated&, const HostTraits& host) {
  const std::string driver = text_at(value, "Type");
  if (driver.empty() || driver != host.log_driver) return value;
  const std::map<std::string, std::string> options = log_options_in(value);
  if (std::ranges::includes(host.log_options, options)) return {{"default", true}};
  // These work on any host, and the owner's options keep them from filling its disk.
  if (driver == "json-file" || driver == "local") return value;
  return {{"default", true}, {"or", value}};
}

/// With the default options, which Docker would add.
Json logging_on(const Json& own, const HostTraits& host) {
  const Json& asked = is_hosts_default(own) ? field(own, {"or"}) : own;
  const bool same_driver = text_at(asked, "Type") == host.log_driver;
  if (!is_hosts_default(own) && (!same_driver || host.log_options.empty())) return own;
  std::map<std::string, std::string> options = log_options_in(asked);
  // These two are Docker's own, and apply to every driver.
  std::erase_if(options, [&](const auto& one) {
    return !same_driver && one.first != "mode" && one.first != "max-buffer-size";
  });
  options.insert(host.log_options.begin(), host.log_options.end());
  return {{"Type", host.log_driver}, {"Config", options}};
}

// --- Groups --------------------------------------------------------------------------------------
// A host's group is an object: the paths that it is "of", and its "number" there. With "beside",
// the container has that number anyway, and gets the other host's in addition.

Json paths_of_group(const std::string& number, const Translated& of, const HostTraits& host) {
  const Json& config = field(of.body, {"HostConfig"});
  std::vector<std::string> given;
  for (const auto& [item, writes] : of.container.mounts)
    if (item.kind == StorageItem::Kind::kPath) given.push_back(item.name);
  for (const Json& device : field(config, {"Devices"}))
    given.push_back(clean_path(text_at(device, "PathOnHost")));
  if (field(config, {"Privileged"}) == true) given.emplace_back("/dev");
  Json out = Json::array();
  for (const auto& one : host.groups) {
    const auto holds_it = [&](const std::string& path) { return path_within(one.first, path); };
    if (std::to_string(one.second) == number && out.size() < kMaxGroupPaths &&
        std::ranges::any_of(given, holds_it))
      out.push_back(one.first);
  }
  return out;
}

Json portable_groups(const Json& value, const Translated& of, const HostTraits& host) {
  Json out = Json::array();
  // The user's own group owns the files that it creates, and root's group opens much else.
  const auto add_beside = [&](const std::string& number) {
    if (const Json paths = paths_of_group(number, of, host); !paths.empty())
      out.push_back({{"of", paths}, {"number", number}, {"beside", true}});
  };
  for (const Json& group : value) {
    const Json paths = paths_of_group(text_of(&group), of, host);
    out.push_back(paths.empty() || group == "0" ? group : Json{{"of", paths}, {"number", group}});
    if (group == "0") add_beside("0");
  }
  const std::string user = text_at(of.body, "User");
  if (const size_t colon = user.find(':');
      colon != std::string::npos && !user.starts_with("0:") && !user.starts_with("root:"))
    add_beside(user.substr(colon + 1));
  return out.empty() ? value : out;
}

Json groups_on(const Json& own, const HostTraits& host) {
  Json out;
  for (const Json& group : own) {
    std::string number = group.is_object() ? text_at(group, "number") : text_of(&group);
    for (const Json& path : field(group, {"of"}))
      if (const auto at = host.groups.find(text_of(&path)); at != host.groups.end()) {
        number = std::to_string(at->second);
        break;
      }
    if (field(group, {"beside"}) != true || number != text_at(group, "number"))
      out.push_back(number);
  }
  return own.empty() ? own : out;
}

// --- Ports ---------------------------------------------------------------------------------------

template <class Change>
Json with_bound_addresses(Json ports, Change change) {
  for (Json& bindings : ports)
    for (Json& binding : bindings)
      if (const std::string address = text_at(binding, "HostIp"); !address.empty())
        binding["HostIp"] = change(address);
  return ports;
}

/// Null if it has no default route.
const Card* main_card_of(const HostTraits& host) {
  const auto at = host.cards.find(host.main_card);
  return at == host.cards.end() || at->second.addresses.empty() ? nullptr : &at->second;
}

Json portable_ports(const Json& value, const Translated&, const HostTraits& host) {
  const Card* card = main_card_of(host);
  return with_bound_addresses(value, [&](const std::string& address) {
    if (address == host.address) return std::string(kOwnAddress);
    // The cluster may talk over a VPN.
    const bool on_lan = card != nullptr && card->ethernet && address == card->addresses[0].text();
    return on_lan ? std::string(kLanAddress) + address : address;
  });
}

Json ports_on(const Json& own, const HostTraits& host) {
  const Card* card = main_card_of(host);
  return with_bound_addresses(own, [&](const std::string& address) {
    if (address == kOwnAddress) return host.address;
    if (!address.starts_with(kLanAddress)) return address;
    const Ipv4 old = Ipv4::parse(address.substr(kLanAddress.size())).value_or(Ipv4{});
    const auto has_both = [&](const Ipv4Prefix& subnet) {
      return subnet.contains(old) && subnet.contains(card->addresses[0]);
    };
    return (card != nullptr && std::ranges::any_of(card->subnets, has_both) ? card->addresses[0]
                                                                            : old)
        .text();
  });
}

// --- All settings --------------------------------------------------------------------------------

constexpr std::array<HostSetting, 7> kHostSettings = {{
    {"NanoCpus", owners_value, cpu_limit_on},
    {"CpusetCpus", owners_value, cpus_on},
    {"CpusetMems", owners_value, memory_nodes_on},
    {"Runtime", portable_runtime, runtime_on},
    {"LogConfig", portable_logging, logging_on},
    {"GroupAdd", portable_groups, groups_on},
    {"PortBindings", portable_ports, ports_on},
}};

/// Whether a container that was created with `asked` would show `value`.
bool shows_as(const Json& asked, const Json& value) {
  if (asked == value || (asked.empty() && value.empty())) return true;
  // Docker adds default log options, and daemon.json is not the only place for them.
  const std::map<std::string, std::string> options = log_options_in(value);
  return !text_at(asked, "Type").empty() && text_at(asked, "Type") == text_at(value, "Type") &&
         std::ranges::includes(options, log_options_in(asked));
}

Json translated_in(const Json& config) {
  return parse_json(text_of(&field(config, {"Labels", kTranslatedLabel}))).value_or(Json());
}

/// The portable form of each setting that the container has.
Json own_settings(const Container& container, const Json& body) {
  const Json noted = Json::parse(container.of_host, nullptr, false);
  const Json translated = translated_in(body);
  Json out = Json::object();
  for (const HostSetting& setting : kHostSettings) {
    const Json& value = field(body, {"HostConfig", setting.key});
    const Json& earlier = field(translated, {setting.key});
    if (earlier.contains("own") && shows_as(field(earlier, {"here"}), value))
      out[setting.key] = earlier.at("own");
    else if (noted.contains(setting.key))
      out[setting.key] = noted.at(setting.key);
    else if (!value.is_null())
      out[setting.key] = value;
  }
  return out;
}

/// Returns the value of kTranslatedLabel.
Json translate_settings(Json& body, const Container& container, const HostTraits& host,
                        const std::string& old_address) {
  Json own = own_settings(container, body);
  // An agent of 0.4.0 notes nothing but its address.
  const bool noted = !container.of_host.empty();
  if (!noted && own.contains("PortBindings"))
    own["PortBindings"] =
        portable_ports(own["PortBindings"], {container, body}, {.address = old_address});
  Json out = Json::object();
  for (const HostSetting& setting : kHostSettings) {
    if (!own.contains(setting.key)) continue;
    const Json& wanted = own.at(setting.key);
    const Json here = setting.concrete(wanted, host);
    if (setting.portable(here, {container, body}, host) != wanted && (noted || here != wanted))
      out[setting.key] = {{"own", wanted}, {"here", here}};
    body["HostConfig"][setting.key] = here;
  }
  return out;
}

void set_label(Json& body, const Json& translated) {
  if (!field(body, {"Labels"}).is_object()) body["Labels"] = Json::object();
  body["Labels"].erase(kTranslatedLabel);
  if (!translated.empty()) body["Labels"][kTranslatedLabel] = dump(translated);
}

/// From 5.4, Compose names a container's image by its manifest, if it has one. A build without a
/// version counts as new.
bool labels_by_manifest(const Json& body) {
  std::istringstream version(text_of(&field(body, {"Labels", "com.docker.compose.version"})));
  std::pair<int, int> number;
  return !((version >> number.first).ignore() >> number.second) || number >= std::pair{5, 4};
}

}  // namespace

int major_version(const HostTraits& host) {
  int out = 0;
  std::from_chars(host.version.data(), host.version.data() + host.version.size(), out);
  return out;
}

void note_host(Inspected& container, const HostTraits& host) {
  const Json body = Json::parse(container.body, nullptr, false);
  Json noted = Json::object();
  for (const HostSetting& setting : kHostSettings) {
    const Json& value = field(body, {"HostConfig", setting.key});
    if (Json own = setting.portable(value, {container, body}, host); own != value)
      noted[setting.key] = std::move(own);
  }
  if (!field(body, {"HostConfig", "DeviceRequests"}).empty())
    noted[kGpuVendorKey] = host.devices.gpu_vendor;
  container.of_host = dump(noted);
  if (container.runtime != "nvidia") return;
  const Json runtime = field(own_settings(container, body), {"Runtime"});
  if (runtime == "nvidia" || text_at(runtime, "or") == "nvidia")
    container.devices.insert("/dev/nvidiactl");
}

std::string recorded_gpu_vendor(const Container& container) {
  const Json noted = Json::parse(container.of_host, nullptr, false);
  // Agents up to 0.5.0 know no other.
  return noted.contains(kGpuVendorKey) ? text_at(noted, kGpuVendorKey) : HostDevices::kNvidia;
}

std::string with_image_name(std::string inspection) {
  if (inspection.find(kTranslatedLabel) == std::string::npos) return inspection;
  Json json = Json::parse(inspection, nullptr, false);
  const Json image = field(translated_in(field(json, {"Config"})), {"Image"});
  if (text_at(image, "own").empty() || field(image, {"here"}) != field(json, {"Config", "Image"}))
    return inspection;
  json["Config"]["Image"] = text_at(image, "own");
  return dump(json);
}

CreateRequest create_request(const Container& container, const HostTraits& host,
                             const Translation& here) {
  Json body = Json::parse(container.body, nullptr, false);
  if (!field(body, {"HostConfig"}).is_object()) return {};
  const Json endpoints = field(body, {"Endpoints"});
  body.erase("Endpoints");
  Json translated = translate_settings(body, container, host, here.old_address);
  const bool named = !container.tag.empty() || container.image.name.find('@') != std::string::npos;
  if (here.by_id && named)
    translated["Image"] = {{"own", text_at(body, "Image")}, {"here", here.image_id}};
  set_label(body, translated);
  if (here.by_id || !named) body["Image"] = here.image_id;
  // Compose recreates a container whose label names another image, and image stores differ in that.
  if (!container.service.empty() && here.image_id != container.image.id &&
      field(body, {"Labels", "com.docker.compose.image"}).is_string())
    body["Labels"]["com.docker.compose.image"] =
        labels_by_manifest(body) && !here.manifest.empty() ? here.manifest : here.image_id;
  Json& config = body["HostConfig"];
  change_partners(config, [&](const std::string& name) {
    return here.ids.contains(name) ? here.ids.at(name) : name;
  });
  const std::string mode = text_at(config, "NetworkMode");
  std::string first = mode == "default" ? "bridge" : mode;
  // Its owner has disconnected it from the network that it was created on.
  if (!endpoints.empty() && !endpoints.contains(first))
    config["NetworkMode"] = first = endpoints.begin().key();
  // Engines before 25 take one endpoint, and its MAC address in a field that 29 refuses. Engines
  // before 29 ignore the MAC address of a network that is connected later.
  const int major = major_version(host);
  if (const Json& mac = field(endpoints, {first.c_str(), "MacAddress"});
      major != 0 && major < kTakesAllEndpoints && !mac.is_null())
    body["MacAddress"] = mac;
  CreateRequest out;
  for (const auto& entry : endpoints.items())
    if (entry.key() == first || major >= kTakesAllEndpoints)
      body["NetworkingConfig"]["EndpointsConfig"][entry.key()] = entry.value();
    else
      out.connects[entry.key()] =
          dump({{"Container", container.name}, {"EndpointConfig", entry.value()}});
  out.body = dump(body);
  return out;
}

std::string ignored_setting(const Container& container, const HostTraits& host) {
  const int major = major_version(host);
  std::string out;
  const auto check = [&](const char* setting, int since, const Json& value) {
    if (major != 0 && major < since && !value.empty() && value != "" && value != 0 &&
        value != false)
      out = "Docker " + host.version + " would ignore the " + setting + " of container " +
            container.name + ". Upgrade it to " + std::to_string(since) +
            " or later, or recreate the container without that setting";
  };
  const Json body = Json::parse(container.body, nullptr, false);
  check("annotations", 24, field(body, {"HostConfig", "Annotations"}));
  check("health check's start_interval", 25, field(body, {"Healthcheck", "StartInterval"}));
  for (const Json& mount : field(body, {"HostConfig", "Mounts"})) {
    check("image mount", 28, field(mount, {"Type"}) == "image");
    check("recursive read-only mount", 25, field(mount, {"BindOptions", "ReadOnlyForceRecursive"}));
    check("volume subpath", 26, field(mount, {"VolumeOptions", "Subpath"}));
  }
  for (const Json& endpoint : field(body, {"Endpoints"})) {
    const Json& options = field(endpoint, {"DriverOpts"});
    check("interface's sysctls", 27, field(options, {"com.docker.network.endpoint.sysctls"}));
    check("interface_name", 28, field(options, {"com.docker.network.endpoint.ifname"}));
    check("gw_priority", 28, field(endpoint, {"GwPriority"}));
  }
  return out;
}

bool is_translation(const Container& twin, const Container& recorded, const HostTraits& host) {
  if (recorded.of_host.empty()) return true;
  const Json own = own_settings(recorded, Json::parse(recorded.body, nullptr, false));
  const Json body = Json::parse(twin.body, nullptr, false);
  return std::ranges::all_of(kHostSettings, [&](const HostSetting& setting) {
    const Json& wanted = field(own, {setting.key});
    const Json& value = field(body, {"HostConfig", setting.key});
    // Other log options are no reason to give up a container's log and writable layer.
    if (std::string_view(setting.key) == "LogConfig")
      return text_at(logging_on(wanted, host), "Type") == text_at(value, "Type");
    return shows_as(setting.concrete(wanted, host), value);
  });
}

}  // namespace kith::protected_host
