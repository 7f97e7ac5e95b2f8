#include "inplace/trials.h"

#include <algorithm>
#include <utility>

#include "base/json_path.h"
#include "inplace/translation.h"
#include "state/host_paths.h"

namespace kith::inplace {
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
  return nlohmann::json::parse(dump(out)).dump();
}

std::string network_trial(const std::string& request, const Ipv4Prefix& spare) {
  Json out = request_object(request);
  Json options = field(out, {"Options"}).is_object() ? out["Options"] : Json::object();
  // The first network with IPv6 makes the host a router. A bridge's name may be that of the LAN's.
  for (const char* key : {"Name", "EnableIPv4", "EnableIPv6"}) out.erase(key);
  for (const char* key : {"enable_ipv4", "enable_ipv6", "bridge.name", "bridge.default_bridge"})
    options.erase(std::string("com.docker.network.") + key);
  options["com.docker.network.bridge.inhibit_ipv4"] = "true";
  out["Options"] = std::move(options);
  out["IPAM"] = {{"Config", Json::array({Json{{"Subnet", spare.text()}}})}};
  out["Labels"] = {{kRehearsalLabel, "1"}};
  return dump(out);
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

}  // namespace kith::inplace
