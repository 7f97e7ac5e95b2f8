// Networks, volumes, secrets and configs of a stack.

#include "base/suggest.h"
#include "compose/parts.h"

namespace kith::compose {
namespace {

/// `external: true`, or in its old form `external: {name: x}`, which also names.
bool read_external(const Field& from, std::string& name) {
  const Field external = from["external"];
  if (external.is(Node::Kind::kMap)) {
    external.only({"name"});
    name = external["name"].text_or(name);
    return true;
  }
  return external.boolean().value_or(false);
}

Volume read_volume(const std::string& key, const Field& from, const Surroundings& around) {
  from.only({"name", "external", "driver", "driver_opts", "labels"});
  Volume out;
  std::string name = key;
  out.external = read_external(from, name);
  out.name = from["name"].text_or(out.external ? name : around.scoped(key));
  out.driver = from["driver"].text_or("");
  out.options = from["driver_opts"].texts_by_name();
  if (out.driver == "local" && out.options.contains("device") && out.options.contains("o") &&
      out.options["o"] == "bind" && !out.options["device"].starts_with('/'))
    out.options["device"] = absolute(out.options["device"], from["driver_opts"]);
  out.labels = from["labels"].texts_by_name();
  out.labels[kNamespaceLabel] = around.stack;
  if (out.external && (from["driver"].present() || from["driver_opts"].present()))
    from.refuse("it is external: driver and driver_opts say nothing then; leave them out");
  return out;
}

/// `lan`: of a macvlan or ipvlan network.
Json read_ipam(const Field& from, bool lan) {
  from.only({"driver", "config", "options"});
  Json out = Json::object();
  if (auto driver = from["driver"].text()) out["Driver"] = *driver;
  if (!from["options"].texts_by_name().empty())
    from["options"].refuse("kith's address management has no options; leave them out");
  for (const Field& one : from["config"].list()) {
    one.only({"subnet", "ip_range", "gateway", "aux_addresses"});
    if (one["subnet"].text_or("").find(':') != std::string::npos) {
      one["subnet"].warn("is ignored, because containers get only IPv4 addresses");
      continue;
    }
    Json config = Json::object();
    for (const auto& [key, as] : {std::pair("subnet", "Subnet"), {"gateway", "Gateway"}})
      if (auto text = one[key].text()) config[as] = *text;
    const std::string range = one["ip_range"].text_or("");
    const auto reserved = one["aux_addresses"].texts_by_name();
    constexpr const char* kOwnParts =
        "is ignored, because kith gives each host a part of the subnet";
    if (!range.empty() && lan) config["IPRange"] = range;
    if (!range.empty() && !lan) one["ip_range"].warn(kOwnParts);
    if (!reserved.empty() && lan) config["AuxiliaryAddresses"] = reserved;
    if (!reserved.empty() && !lan) one["aux_addresses"].warn(kOwnParts);
    out["Config"].push_back(std::move(config));
  }
  return out;
}

/// An overlay network stands in for a bridge, and has only one of its options.
Json read_network_options(const Field& from, bool bridge) {
  Json options = Json::object();
  for (const auto& [name, value] : from.texts_by_name()) {
    if (!bridge || name == "com.docker.network.driver.mtu" || name == "encrypted")
      options[name] = value;
    else
      from[name].warn("is ignored, because the network is an overlay network, not a bridge");
  }
  return options;
}

StackNetwork read_network(const std::string& key, const Field& from, const Surroundings& around) {
  from.only({"name", "external", "driver", "driver_opts", "attachable", "internal", "enable_ipv4",
             "enable_ipv6", "ipam", "labels"});
  StackNetwork out;
  out.key = key;
  out.at = where(from);
  std::string name = key;
  out.external = read_external(from, name);
  out.name = from["name"].text_or(out.external ? name : around.scoped(key));
  if (out.external) return out;
  Json labels = from["labels"].texts_by_name();
  labels[kNamespaceLabel] = around.stack;
  out.body = {{"Name", out.name},
              {"CheckDuplicate", true},
              {"Driver", from["driver"].text_or("overlay")},
              {"Labels", std::move(labels)}};
  const std::string driver = from["driver"].text_or("");
  const bool bridge = driver.empty() || driver == "bridge" || driver == "default";
  const bool lan = driver == "macvlan" || driver == "ipvlan";
  if (bridge) out.body["Driver"] = "overlay";
  if (!from["enable_ipv4"].boolean().value_or(true))
    from["enable_ipv4"].warn("is ignored, because overlay networks always have IPv4");
  if (from["attachable"].boolean().value_or(false)) out.body["Attachable"] = true;
  if (from["internal"].boolean().value_or(false)) out.body["Internal"] = true;
  if (from["enable_ipv6"].boolean().value_or(false))
    from["enable_ipv6"].warn(
        "is ignored, because containers get only IPv4 addresses; published ports answer over IPv6 "
        "anyway");
  if (from["driver_opts"].present())
    out.body["Options"] = read_network_options(from["driver_opts"], bridge);
  if (from["ipam"].present()) out.body["IPAM"] = read_ipam(from["ipam"], lan);
  if (!lan) return out;
  out.body["Scope"] = "swarm";
  if (!out.body.contains(Json::json_pointer("/IPAM/Config/0/IPRange")))
    from.warn(
        "has no ip_range, so services without an ipv4_address get the highest addresses of "
        "the LAN; set ipam.config with the subnet, the gateway and an ip_range that no other "
        "device uses");
  return out;
}

constexpr size_t kMaxContent = 500 * 1024;  // kMaxDataBytes: what a document holds

void check_sources(const Field& from, bool secret) {
  const int sources =
      from["file"].present() + from["environment"].present() + from["content"].present();
  const std::string forms = secret ? "file, environment, or external: true"
                                   : "file, content, environment, or external: true";
  if (sources != 1)
    from.refuse((sources == 0 ? "nothing says what is in it: give it "
                              : "more than one thing says what is in it: keep one of ") +
                forms);
}

/// Compose mounts every file from its host. kith does so with those that it cannot replicate.
void read_data_file(const Field& file, const Surroundings& around, Declared& out) {
  const std::string path = absolute(file.text_or(""), file);
  auto read = around.input->read(path);
  if (read && read->size() <= kMaxContent) {
    out.data.content = std::move(*read);
    return;
  }
  const ErrorCode why = read ? ErrorCode::kTooLarge : read.error().code;
  if (why != ErrorCode::kTooLarge && why != kIsFolder)
    return file.refuse(path + " cannot be read: " + read.error().message);
  out.host_path = path;
  file.warn(path + (why == kIsFolder ? " is a folder" : " is larger than 500 KiB") +
            ", so it is mounted from the host, and an edit does not restart the service");
}

StackData read_datum(const std::string& key, const Field& from, bool secret,
                     const Surroundings& around) {
  if (secret)
    from.only({"name", "external", "file", "environment", "template_driver", "labels", "driver",
               "driver_opts"});
  else
    from.only({"name", "external", "file", "environment", "content", "template_driver", "labels"});
  StackData out;
  out.key = key;
  out.at = where(from);
  std::string name = key;
  out.external = read_external(from, name);
  out.name = from["name"].text_or(out.external ? name : around.scoped(key));
  if (out.external) return out;
  out.labels = from["labels"].texts_by_name();
  out.labels[kNamespaceLabel] = around.stack;
  out.template_driver = from["template_driver"].text_or("");
  for (const char* driver : {"driver", "driver_opts"})
    if (secret && from[driver].present())
      from[driver].refuse("kith has no secret drivers; use file or environment");
  if (!from["driver"].present()) check_sources(from, secret);
  return out;
}

}  // namespace

std::string where(const Field& at) {
  const std::string place = at.place().text();
  return (place.empty() ? "" : place + ": ") + at.path();
}

void use_data(Declared& declared, const Surroundings& around) {
  StackData& data = declared.data;
  if (std::exchange(declared.used, true) || data.external) return;
  const Field& from = declared.from;
  if (from["file"].present()) {
    read_data_file(from["file"], around, declared);
  } else if (const auto name = from["environment"].text()) {
    const std::string* value = variables_at(from["environment"]).find(*name);
    if (value == nullptr)
      return from["environment"].refuse("variable " + *name +
                                        " is not set; set it in the environment or .env");
    data.content = *value;
  } else {
    data.content = from["content"].text_or("");
  }
  if (data.content.size() > kMaxContent)
    from.refuse("holds " + std::to_string(data.content.size()) + " bytes, and the limit is " +
                std::to_string(kMaxContent) + "; put it into a file");
  if (!data.content.empty()) return;
  // Docker's API takes no empty content. This template expands to an empty file.
  data.content = R"({{""}})";
  data.template_driver = "golang";
}

void refuse_undeclared(const Field& at, const std::string& name, const std::string& where_declared,
                       const std::vector<std::string>& declared) {
  const std::string meant = nearest(name, declared);
  at.refuse("\"" + name + "\" is not declared under " + where_declared +
            (meant.empty() ? "; add it there" : "; did you mean " + meant + "?"));
}

void read_top(const Field& root, Surroundings& around) {
  for (const auto& [key, from] : root["volumes"].members())
    around.volumes[key] = read_volume(key, from, around);
  for (const auto& [key, from] : root["networks"].members())
    around.networks[key] = read_network(key, from, around);
  for (const auto& [key, from] : root["secrets"].members())
    around.secrets.emplace(key, Declared{from, read_datum(key, from, true, around)});
  for (const auto& [key, from] : root["configs"].members())
    around.configs.emplace(key, Declared{from, read_datum(key, from, false, around)});
  if (around.networks.contains("default")) return;
  StackNetwork implied = read_network("default", root["networks"]["default"], around);
  implied.implied = true;
  around.networks["default"] = std::move(implied);
}

}  // namespace kith::compose
