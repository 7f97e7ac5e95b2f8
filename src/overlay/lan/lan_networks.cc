#include "overlay/lan/lan_networks.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "io/http.h"
#include "overlay/plan/engine_name.h"
#include "overlay/vxlan/engine_networks.h"

namespace kith {
namespace {

/// When the cluster's network was created, which tells it from an earlier one of the same name.
constexpr const char* kLanLabel = "io.kith.lan-network";

}  // namespace

std::string lan_create_body(const NetworkDoc& network, bool suffixed) {
  Json body = {{"Name", engine_network_name(network.name, suffixed)},
               {"CheckDuplicate", true},
               {"Driver", network.lan->driver}};
  if (!network.lan->config_from.empty()) {
    body["ConfigFrom"]["Network"] = network.lan->config_from;
    return body.dump();  // Docker allows no labels here
  }
  // kNetworkLabel hides it from lists and prunes. Its empty value tells it from an overlay's.
  body["Labels"] = {{kNetworkLabel, ""}, {kLanLabel, std::to_string(network.created.ms)}};
  Json config = {{"Subnet", network.subnet.text()},
                 {"Gateway", network.gateway.text()},
                 {"AuxiliaryAddresses", network.lan->reserved}};
  if (network.lan->range) config["IPRange"] = network.lan->range->text();
  body["IPAM"] = {{"Driver", "default"}, {"Config", Json::array({config})}};
  body["Options"] = network.options;
  body["Internal"] = network.internal;
  return body.dump();
}

LanNetworks::LanNetworks(Loop& loop, std::string socket, OnNames on_names)
    : on_names_(std::move(on_names)),
      client_(loop, StreamAddress::local(std::move(socket))),
      timer_(loop, [this] { list(); }) {}

void LanNetworks::want(std::vector<LanNetwork> networks) {
  wanted_ = std::move(networks);
  refused_.clear();
  list();
}

void LanNetworks::engine_up(const std::string& api_version) {
  prefix_ = api_version.empty() ? "" : "/v" + api_version;
  list();
}

HttpRequest LanNetworks::request(const char* method, const std::string& path,
                                 std::string body) const {
  HttpRequest out;
  out.method = method;
  out.target = *prefix_ + path;
  out.headers.add("Host", "docker");
  out.headers.add("Content-Type", "application/json");
  out.body = std::move(body);
  return out;
}

void LanNetworks::list() {
  if (!prefix_ || !wanted_) return;
  timer_.stop();
  changes_.clear();
  busy_ = true;
  call_ = client_.request(request("GET", "/networks", ""), {},
                          [this](const Result<HttpResponse>& answer) {
                            changed_ = !answer || answer->status != 200;
                            if (!changed_) compare(answer->body);
                            next_change();
                          });
}

void LanNetworks::compare(const std::string& listed) {
  const auto all = parse_sorted(listed);
  std::map<std::string, NetworkDoc> missing;
  for (const LanNetwork& network : *wanted_)
    if (auto doc = network_from_json(network.document)) missing[network.name] = std::move(*doc);
  std::map<std::string, std::string> outdated;
  std::map<std::string, std::string> sources;
  std::set<std::string> suffixed;
  for (const auto& [name, doc] : missing) sources[name] = doc.lan->config_from;
  for (const auto& one : all) {
    if (!one.is_object() || !one.contains("Name") || !one["Name"].is_string()) continue;
    if (one.value("Scope", Json()) == "swarm") continue;
    const std::string engine_name = one["Name"];
    const std::string name = overlay_name(engine_name);
    const auto label = Json::json_pointer("/Labels") / kLanLabel;
    const auto wanted = missing.find(name);
    const auto source = one.value(Json::json_pointer("/ConfigFrom/Network"), Json());
    const auto made = made_from_.find(name);
    const bool ours = one.contains(label) || (made != made_from_.end() && source == made->second);
    const bool current =
        wanted != missing.end() &&
        (one.contains(label) ? one[label] == std::to_string(wanted->second.created.ms)
                             : source == wanted->second.lan->config_from);
    if (ours && !current) {
      const std::string id = one.value("Id", name);  // for a name, Docker asks Swarm's leader
      changes_.push_back({name, request("DELETE", "/networks/" + percent_encode(id), "")});
      outdated[name] = made == made_from_.end() ? "" : made->second;
    } else if (wanted != missing.end()) {
      missing.erase(wanted);
      if (name != engine_name) suffixed.insert(name);
      refused_.erase(name);
    }
  }
  outdated.merge(sources);
  std::erase_if(outdated, [](const auto& one) { return one.second.empty(); });
  made_from_ = std::move(outdated);
  const bool in_swarm = has_swarm_networks(listed);
  for (const auto& [name, doc] : missing) {
    changes_.push_back({name, request("POST", "/networks/create", lan_create_body(doc, in_swarm))});
    if (in_swarm) suffixed.insert(name);
  }
  if (std::exchange(suffixed_, suffixed) != suffixed) on_names_({suffixed_});
}

void LanNetworks::next_change() {
  if (changes_.empty()) {
    busy_ = false;
    if (changed_ || !wanted_->empty()) timer_.start(kCheckEvery);
    return;
  }
  Change change = std::move(changes_.front());
  changes_.pop_front();
  changed_ = true;
  const bool creates = change.request.method == "POST";
  call_ = client_.request(std::move(change.request), {},
                          [this, name = change.name, creates](const Result<HttpResponse>& answer) {
                            if (creates && answer && answer->status == 201)
                              refused_.erase(name);
                            else if (creates && answer)
                              refused_[name] = engine_words(answer->status, answer->body);
                            next_change();
                          });
}

}  // namespace kith
