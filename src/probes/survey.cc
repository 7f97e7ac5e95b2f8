#include "probes/survey.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "state/host_facts.h"

namespace kith {
namespace {

constexpr std::array<std::string_view, 3> kKinds = {"volume", "bind", "network"};

/// These bodies are longer than `parse_json` allows, and nothing deep in them is read or printed.
Json parse_flat(const std::string& body) {
  const auto shallow = [](int depth, Json::parse_event_t, Json&) { return depth < 8; };
  return Json::parse(body, shallow, false);
}

bool flag_at(const Json& object, std::string_view key) {
  const Json* flag = member(object, key);
  return flag != nullptr && *flag == true;
}

int64_t number_at(const Json& object, std::string_view key, int64_t otherwise) {
  const Json* number = member(object, key);
  return number != nullptr && number->is_number_integer() ? number->get<int64_t>() : otherwise;
}

Result<StorageItem> item_from(const Json& json) {
  const std::string type = text_of(member(json, "type"));
  const auto kind = std::ranges::find(kKinds, type);
  if (kind == kKinds.end())
    return fail(ErrorCode::kInvalid, "type: '" + type + "' is not volume, bind or network");
  StorageItem item{static_cast<StorageItem::Kind>(kind - kKinds.begin()),
                   text_of(member(json, "name"))};
  if (item.name.empty() || (item.kind == StorageItem::Kind::kPath && !item.name.starts_with('/')))
    return fail(ErrorCode::kInvalid, "name: '" + item.name + "' is not a name or an absolute path");
  return item;
}

Json items_json(const std::vector<StorageItem>& items) {
  Json out = Json::array();
  for (const StorageItem& item : items) out.push_back(to_json(item));
  return out;
}

Result<std::vector<StorageItem>> items_from(const Json& list) {
  std::vector<StorageItem> out;
  for (const Json& one : list) {
    auto item = item_from(one);
    if (!item) return fail(item.error());
    out.push_back(std::move(*item));
  }
  return out;
}

Json host_facts_json(const HostFacts& facts) {
  Json out = {{"nftables_fault", facts.nftables_fault},
              {"gate_proven", facts.gate_proven},
              {"gate_fault", facts.gate_fault},
              {"served", facts.served}};
  for (const auto& [name, network] : facts.networks) {
    Json& one = out["networks"].emplace_back(Json{{"name", name},
                                                  {"driver", network.driver},
                                                  {"of_kith", network.of_kith},
                                                  {"containers", network.containers}});
    for (const Ipv4Prefix& subnet : network.subnets) one["subnets"].push_back(subnet.text());
  }
  for (const HostFacts::Listener& one : facts.listeners)
    out["listeners"].push_back(
        {{"protocol", one.protocol}, {"port", one.port}, {"address", one.address.text()}});
  if (const auto& devices = facts.devices)
    out["devices"] = {{"has_cdi", devices->has_cdi},
                      {"named", devices->named},
                      {"gpu_vendor", devices->gpu_vendor},
                      {"gpus_by_name", devices->gpus_by_name}};
  return out;
}

HostFacts host_facts_from(const Json& json) {
  HostFacts out{.nftables_fault = text_of(member(json, "nftables_fault")),
                .gate_proven = flag_at(json, "gate_proven"),
                .gate_fault = text_of(member(json, "gate_fault"))};
  for (const Json& name : list_at(json, "served")) out.served.insert(text_of(&name));
  for (const Json& one : list_at(json, "networks")) {
    HostFacts::Network& network = out.networks[text_of(member(one, "name"))];
    network = {text_of(member(one, "driver")), flag_at(one, "of_kith")};
    for (const Json& name : list_at(one, "containers")) network.containers.insert(text_of(&name));
    for (const Json& text : list_at(one, "subnets"))
      if (const auto subnet = Ipv4Prefix::parse(text_of(&text))) network.subnets.push_back(*subnet);
  }
  for (const Json& one : list_at(json, "listeners"))
    out.listeners.push_back({text_of(member(one, "protocol")),
                             static_cast<uint16_t>(number_at(one, "port", 0)),
                             Ipv4::parse(text_of(member(one, "address"))).value_or(Ipv4{})});
  if (const Json* devices = member(json, "devices")) {
    out.devices = HostDevices{.has_cdi = flag_at(*devices, "has_cdi"),
                              .gpu_vendor = text_of(member(*devices, "gpu_vendor")),
                              .gpus_by_name = flag_at(*devices, "gpus_by_name")};
    if (const Json* named = member(*devices, "named"))
      for (const auto& one : named->items()) out.devices->named[one.key()] = text_of(&one.value());
  }
  return out;
}

/// Empty if the host can be asked.
std::string why_silent(const NodeEntry& node) {
  const Liveness liveness = node.view.liveness;
  if (liveness == Liveness::kDead || liveness == Liveness::kLeft) return "is down";
  if (!node.info || !node.view.runs_tasks) return "has a Docker that does not answer";
  return {};
}

}  // namespace

StorageItem item_named(const std::string& name) {
  return {name.starts_with('/') ? StorageItem::Kind::kPath : StorageItem::Kind::kVolume, name};
}

Json to_json(const StorageItem& item) {
  return {{"type", kKinds.at(static_cast<size_t>(item.kind))}, {"name", item.name}};
}

std::string question_json(const StorageQuestion& question) {
  return dump({{"items", items_json(question.items)},
               {"measure", question.measure},
               {"compare", question.compare},
               {"users", question.users},
               {"all", question.all},
               {"host", question.host}});
}

Result<StorageQuestion> question_from(const std::string& body) {
  const Json json = parse_flat(body);
  if (!json.is_object()) return fail(ErrorCode::kInvalid, "the body is not a JSON object");
  auto items = items_from(list_at(json, "items"));
  if (!items) return fail(items.error());
  return StorageQuestion{std::move(*items),       flag_at(json, "all"), flag_at(json, "measure"),
                         flag_at(json, "users"),  flag_at(json, "all"), flag_at(json, "host"),
                         flag_at(json, "compare")};
}

std::string answer_json(const StorageAnswer& answer) {
  Json items = Json::array();
  for (const auto& [item, facts] : answer.items) {
    Json one = to_json(item);
    one.update({{"is", to_string(facts.presence)},
                {"options", facts.options},
                {"mount", facts.mount},
                {"bytes", facts.bytes},
                {"partial", facts.partial},
                {"modified_ms", facts.modified.ms},
                {"share_id", facts.share_id},
                {"content", facts.content},
                {"inode", facts.inode},
                {"file_system", facts.disk.type},
                {"device", facts.disk.device},
                {"free_bytes", facts.disk.free_bytes},
                {"sd_card", facts.disk.sd_card},
                {"inner_mount", facts.disk.inner_mount}});
    items.push_back(std::move(one));
  }
  Json users = Json::array();
  for (const StorageUser& user : answer.users)
    users.push_back({{"id", user.id},
                     {"name", user.name},
                     {"state", user.state},
                     {"project", user.project},
                     {"service", user.service},
                     {"image", user.image},
                     {"project_service", user.project_service},
                     {"writes", items_json(user.writes)},
                     {"reads", items_json(user.reads)}});
  Json lags = Json::array();
  for (const CopyLag& one : answer.lags)
    lags.emplace_back(to_json(one.item))
        .update({{"node", one.node.hex()},
                 {"lag_ms", std::chrono::ceil<std::chrono::milliseconds>(one.lag).count()}});
  return dump({{"items", std::move(items)},
               {"containers", std::move(users)},
               {"lags", std::move(lags)},
               {"host", answer.host ? host_facts_json(*answer.host) : Json()}});
}

Result<StorageAnswer> answer_from(const std::string& body) {
  const Json json = parse_flat(body);
  if (!json.is_object()) return fail(ErrorCode::kInvalid, "its answer is not a JSON object");
  StorageAnswer out;
  if (const Json* host = member(json, "host"); host != nullptr && host->is_object())
    out.host = std::make_shared<HostFacts>(host_facts_from(*host));
  for (const Json& one : list_at(json, "items"))
    if (const auto item = item_from(one)) {
      out.items[*item] = {presence_from(text_of(member(one, "is"))),
                          text_of(member(one, "options")),
                          text_of(member(one, "mount")),
                          number_at(one, "bytes", -1),
                          flag_at(one, "partial"),
                          {number_at(one, "modified_ms", 0)},
                          {text_of(member(one, "file_system")), text_of(member(one, "device")),
                           number_at(one, "free_bytes", -1), flag_at(one, "sd_card"),
                           text_of(member(one, "inner_mount"))},
                          static_cast<uint64_t>(number_at(one, "share_id", 0))};
      out.items[*item].content = static_cast<uint64_t>(number_at(one, "content", 0));
      out.items[*item].inode = static_cast<uint64_t>(number_at(one, "inode", 0));
    }
  for (const Json& one : list_at(json, "containers")) {
    const auto text = [&](std::string_view key) { return text_of(member(one, key)); };
    const auto items = [&](std::string_view key) {
      return items_from(list_at(one, key)).value_or(std::vector<StorageItem>{});
    };
    out.users.push_back({text("id"), text("name"), text("state"), text("project"), text("service"),
                         items("writes"), items("reads"), text("image"), text("project_service")});
  }
  for (const Json& one : list_at(json, "lags"))
    if (const auto item = item_from(one))
      out.lags.push_back({*item, NodeId::from_hex(text_of(member(one, "node"))).value_or(NodeId{}),
                          std::chrono::milliseconds(std::clamp<int64_t>(number_at(one, "lag_ms", 0),
                                                                        0, int64_t{1} << 42))});
  return out;
}

Survey::Survey(Loop& loop, Cluster& cluster, const StorageQuestion& question,
               std::function<void(Outcome)> done, Duration patience, const NodeId& only)
    : done_(std::move(done)), own_deadline_(loop, [this, self = cluster.self()] {
        answered(self, fail("its Docker is slow"));
      }) {
  const std::weak_ptr<bool> here = here_;
  for (const NodeEntry& node : cluster.nodes()) {
    const NodeId id = node.view.id;
    if ((node.info && !node.info->engine.present) || (!only.none() && id != only)) continue;
    if (std::string why = why_silent(node); !why.empty()) {
      outcome_.silent[id] = std::move(why);
      continue;
    }
    ++open_;
    if (node.self) {
      if (patience < kPatience) own_deadline_.start(patience);
      cluster.storage()->probe(question, [this, here, id](Result<StorageAnswer> answer) {
        if (!here.expired()) answered(id, std::move(answer));
      });
      continue;
    }
    HttpRequest request{"POST", "/kith/v1/storage/probe", {}, question_json(question)};
    request.headers.add("Host", "kith");
    HttpClient peer(loop, "node " + node.view.name, [&cluster, id] { return cluster.reach(id); });
    calls_.push_back(peer.request(
        std::move(request), {.timeout = patience}, [this, id](const Result<HttpResponse>& answer) {
          if (!answer) return answered(id, fail(answer.error()));
          answered(id, answer->status == 200 ? answer_from(answer->body)
                                             : fail(message_in(answer->body)));
        }));
  }
  loop.post([this, here] {
    if (!here.expired()) finish_if_done();
  });
}

void Survey::answered(const NodeId& node, Result<StorageAnswer> answer) {
  if (outcome_.answers.contains(node) || outcome_.silent.contains(node)) return;
  if (answer) {
    outcome_.answers[node] = std::move(*answer);
  } else {
    outcome_.silent[node] = "did not answer (" + answer.error().message + ")";
    outcome_.complete = false;
  }
  finish_if_done();
}

void Survey::finish_if_done() {
  if (--open_ == 0) std::exchange(done_, {})(std::move(outcome_));
}

}  // namespace kith
