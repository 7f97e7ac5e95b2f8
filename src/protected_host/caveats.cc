#include "protected_host/caveats.h"

#include <algorithm>

#include "base/json.h"
#include "base/listed.h"
#include "protected_host/compose_text.h"
#include "protected_host/project_reader.h"

namespace kith::protected_host {
namespace {

bool has_address(const Json& value, const std::string& address) {
  const std::string text = " " + text_of(&value) + " ";
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  for (size_t at = 0; !address.empty() && (at = text.find(address, at)) != std::string::npos; ++at)
    if (!is_digit(text[at - 1]) && !is_digit(text[at + address.size()])) return true;
  return false;
}

/// The names of the settings, since their values may be secret.
std::vector<std::string> settings_with(const Container& container, const std::string& address) {
  const Json body = Json::parse(container.body, nullptr, false);
  std::vector<std::string> out;
  for (const Json& entry : field(body, {"Env"}))
    if (const std::string both = text_of(&entry); has_address(entry, address))
      out.push_back(both.substr(0, both.find('=')));
  const auto look_in = [&](const char* name, const Json& values) {
    for (const Json& value : values)
      if (has_address(value, address)) return void(out.emplace_back(name));
  };
  look_in("extra_hosts", field(body, {"HostConfig", "ExtraHosts"}));
  look_in("dns", field(body, {"HostConfig", "Dns"}));
  look_in("entrypoint", field(body, {"Entrypoint"}));
  look_in("command", field(body, {"Cmd"}));
  look_in("labels", field(body, {"Labels"}));
  return out;
}

bool has_hooks(Step& step, const Inspected& container) {
  const ComposeText text(container.compose_files, [&](const std::string& path) {
    return std::optional(step.path(path, PathQuestion::Detail::kText).text);
  });
  return text.has_key("pre_start") || text.has_key("post_start") || text.has_key("pre_stop");
}

}  // namespace

std::set<Caveat> caveats_of(Step& step, std::span<const Inspected* const> containers) {
  using enum Caveat::Kind;
  const DockerView& docker = step.sight.docker;
  std::set<std::string> addresses = {docker.host.address};
  for (const auto& [name, card] : docker.host.cards)
    for (const Ipv4 address : card.addresses) addresses.insert(address.text());
  std::set<Caveat> out;
  for (const Inspected* one : containers) {
    for (const std::string& address : addresses)
      if (const auto settings = settings_with(*one, address); !settings.empty())
        out.insert({kHostAddress, one->name, address + " in " + listed(settings)});
    for (const auto& [item, writes] : one->mounts)
      if (item.kind == StorageItem::Kind::kVolume && docker.volumes.contains(item.name) &&
          docker.volumes.at(item.name).remote)
        out.insert({kSharedVolume, item.name});
    if (has_hooks(step, *one)) out.insert({kHooks, one->project});
    if (one->active() && !one->restarts) out.insert({kNoRestartPolicy, one->name});
    if (one->named_by_id) out.insert({kHostName, one->name});
  }
  return out;
}

std::set<Caveat> passing_containers(const Step& step) {
  std::set<Caveat> out;
  for (const auto& [id, one] : step.sight.docker.containers)
    if (one.kind == Inspected::Kind::kPassing && one.active() &&
        step.now.wall.ms - one.created.ms >= kLastsAfterMs)
      out.insert({Caveat::Kind::kPassing, one.name});
  return out;
}

}  // namespace kith::protected_host
