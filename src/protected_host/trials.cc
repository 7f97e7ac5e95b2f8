#include "protected_host/trials.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "protected_host/translation.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

Json request_object(const std::string& request) {
  Json out = Json::parse(request, nullptr, false);
  return out.is_object() ? out : Json::object();
}

void erase_secrets(Json& request) {
  for (const char* key : {"Env", "Labels", "Cmd", "Entrypoint"}) request.erase(key);
  if (field(request, {"Healthcheck"}).is_object()) request["Healthcheck"].erase("Test");
}

}  // namespace

std::string without_secrets(const std::string& request) {
  Json out = request_object(request);
  const Json translated = field(out, {"Labels", kTranslatedLabel});
  erase_secrets(out);
  if (!translated.is_null()) out["Labels"][kTranslatedLabel] = translated;
  return dump(out);
}

std::string container_trial(const std::string& request, const std::set<std::string>& missing) {
  Json out = request_object(request);
  Json host = field(out, {"HostConfig"}).is_object() ? out["HostConfig"] : Json::object();
  erase_secrets(out);
  for (const char* key : {"ExposedPorts", "Volumes", "NetworkingConfig", "MacAddress", "User",
                          "WorkingDir", "Healthcheck"})
    out.erase(key);
  for (const char* key : {"Binds", "VolumesFrom", "VolumeDriver", "Links", "PortBindings",
                          "RestartPolicy", "AutoRemove", "ContainerIDFile"})
    host.erase(key);
  for (const char* key : {"PidMode", "IpcMode", "Cgroup"})
    if (text_at(host, key).starts_with("container:")) host.erase(key);
  if (text_at(host, "NetworkMode") != "host") host["NetworkMode"] = "none";
  Json mounts = Json::array();
  for (const Json& mount : field(host, {"Mounts"}))
    if (const std::string type = text_at(mount, "Type");
        type == "bind" ? missing.contains(clean_path(text_at(mount, "Source"))) : type != "volume")
      mounts.push_back(mount);
  host["Mounts"] = std::move(mounts);
  if (!text_at(out, "Hostname").empty()) out["Hostname"] = kRehearsalName;
  out["Image"] = kRehearsalName;
  out["Cmd"] = Json::array({std::string("/") + kRehearsalName});
  out["Labels"] = {{kRehearsalLabel, "1"}};
  out["HostConfig"] = std::move(host);
  // With sorted keys: their order depends on which fields Docker has shown.
  return dump_sorted(out);
}

std::string network_trial(const std::string& request, const Ipv4Prefix& spare) {
  const Json real = request_object(request);
  const std::string prefix = "com.docker.network.";
  // These are stated, because Docker's default-network-opts would fill them in. The first network
  // with IPv6 makes the host a router, and one without ICC has all of its bridges filtered.
  Json options = {{prefix + "bridge.inhibit_ipv4", "true"},
                  {prefix + "bridge.enable_icc", "true"},
                  {prefix + "enable_ipv6", "false"}};
  // Only options that are known to concern nothing but the trial's own bridge.
  for (const char* key :
       {"driver.mtu", "container_iface_prefix", "host_ipv4", "host_ipv6",
        "bridge.enable_ip_masquerade", "bridge.host_binding_ipv4", "bridge.gateway_mode_ipv4",
        "bridge.gateway_mode_ipv6", "bridge.trusted_host_interfaces"})
    if (const Json& value = field(real, {"Options", (prefix + key).c_str()}); !value.is_null())
      options[prefix + key] = value;
  return dump({{"Driver", "bridge"},
               {"Internal", field(real, {"Internal"}) == true},
               {"EnableIPv4", true},
               {"EnableIPv6", false},
               {"Options", std::move(options)},
               {"IPAM", {{"Config", Json::array({Json{{"Subnet", spare.text()}}})}}},
               {"Labels", {{kRehearsalLabel, "1"}}}});
}

std::optional<std::string> Trials::answer(const Trial& trial, Instant now) {
  const auto at = answers_.find(trial);
  if (at == answers_.end() || now >= at->second.retry_at) due_.insert(trial);
  if (at == answers_.end()) return std::nullopt;
  at->second.asked = now;
  return at->second.refusal;
}

std::set<Trial> Trials::take_due() {
  return std::exchange(due_, {});
}

void Trials::note(const TrialAnswers& answers, Instant now) {
  std::erase_if(answers_, [&](const auto& one) { return one.second.asked + kKept < now; });
  for (const auto& [trial, refusal] : answers) {
    const auto before = answers_.find(trial);
    const Duration pause =
        before == answers_.end() ? kFirstRetry : std::min(2 * before->second.pause, kLongestRetry);
    answers_[trial] = {refusal, now, pause, refusal.empty() ? kNever : now + pause};
    due_.erase(trial);
  }
}

}  // namespace kith::protected_host
