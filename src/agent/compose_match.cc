#include "agent/compose_match.h"

#include <algorithm>
#include <regex>

#include "base/json.h"
#include "state/host_paths.h"
#include "state/image_pin.h"

namespace kith {
namespace {

std::string compose_text(const Json& text) {
  static const std::regex kEscapedDollar(R"(\$\$)");
  return std::regex_replace(text_of(&text), kEscapedDollar, "$$");
}

/// A variable without a value was one of the owner's shell.
bool has_compose_variables(const Json& service, const Json& inspected) {
  const std::vector<std::string> has = texts_at(field(inspected, {"Config"}), "Env");
  const auto wanted = field(service, {"environment"}).items();
  return std::all_of(wanted.begin(), wanted.end(), [&](const auto& one) {
    const std::string key = one.key() + "=";
    return one.value().is_null()
               ? std::ranges::none_of(
                     has, [&](const std::string& pair) { return pair.starts_with(key); })
               : std::ranges::count(has, key + compose_text(one.value())) != 0;
  });
}

/// What the service leaves out comes from the image.
bool has_compose_settings(const Json& service, const Json& inspected) {
  const Json& has = field(inspected, {"Config"});
  const auto words_of = [](const Json& value) {
    std::vector<std::string> out;
    for (const Json& word : value) out.push_back(compose_text(word));
    return out;
  };
  for (const auto& [key, own] : {std::pair("command", "Cmd"), {"entrypoint", "Entrypoint"}})
    if (!field(service, {key}).is_null() && words_of(service[key]) != texts_at(has, own))
      return false;
  for (const auto& [key, own] :
       {std::pair("user", "User"), {"working_dir", "WorkingDir"}, {"hostname", "Hostname"}})
    if (service.contains(key) && compose_text(service[key]) != text_at(has, own)) return false;
  const auto labels = field(service, {"labels"}).items();
  return std::all_of(labels.begin(), labels.end(), [&](const auto& one) {
    return compose_text(one.value()) == text_at(field(has, {"Labels"}), one.key().c_str());
  });
}

bool has_compose_mount(const Json& config, const Json& wanted, const Json& inspected) {
  const std::string source = compose_text(field(wanted, {"source"}));
  const bool binds = text_at(wanted, "type") == "bind";
  const std::string name =
      binds ? clean_path(source) : text_at(field(config, {"volumes", source.c_str()}), "name");
  return name.empty() || std::ranges::any_of(field(inspected, {"Mounts"}), [&](const Json& mount) {
           return (binds ? clean_path(text_at(mount, "Source")) : text_at(mount, "Name")) == name &&
                  text_at(mount, "Destination") ==
                      clean_path(compose_text(field(wanted, {"target"})));
         });
}

bool has_compose_port(const Json& wanted, const Json& inspected) {
  const std::string port = dump(field(wanted, {"target"})) + "/" + text_at(wanted, "protocol");
  return std::ranges::any_of(field(inspected, {"HostConfig", "PortBindings", port.c_str()}),
                             [&](const Json& bound) {
                               return text_at(bound, "HostIp") == text_at(wanted, "host_ip") &&
                                      text_at(bound, "HostPort") == text_at(wanted, "published");
                             });
}

}  // namespace

bool matches_compose(const Json& config, const Json& service, const Json& inspected) {
  const auto tag_of = [](const Json& name) {
    return ImageName::parse(compose_text(name)).tagged();
  };
  return (!service.contains("image") ||
          tag_of(field(service, {"image"})) == tag_of(field(inspected, {"Config", "Image"}))) &&
         has_compose_variables(service, inspected) && has_compose_settings(service, inspected) &&
         std::ranges::all_of(
             field(service, {"volumes"}),
             [&](const Json& one) { return has_compose_mount(config, one, inspected); }) &&
         std::ranges::all_of(field(service, {"ports"}),
                             [&](const Json& one) { return has_compose_port(one, inspected); });
}

}  // namespace kith
