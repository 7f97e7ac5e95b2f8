#include "state/records.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "base/hash.h"
#include "base/json.h"
#include "gossip/crypto.h"
#include "state/json_read.h"
#include "state/voters_doc.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr int64_t kMaxNumber = std::numeric_limits<int64_t>::max();
constexpr int64_t kMinNumber = std::numeric_limits<int64_t>::min();
constexpr int64_t kMaxRolloutStep = 15;

constexpr std::array<std::string_view, 3> kAvailabilities = {"active", "pause", "drain"};

/// Moves what `known` does not name out of `json`.
template <size_t kCount>
std::string unknown_of(const Json& json, const std::array<std::string_view, kCount>& known) {
  Json rest = json;
  for (const std::string_view key : known) rest.erase(std::string(key));
  return rest.empty() ? std::string{} : dump_sorted(rest);
}

Json begin_with_unknown(const std::string& unknown) {
  return unknown.empty() ? Json::object() : parse_object(unknown).value_or(Json::object());
}

/// A spec stands in the document as the object it is.
Json embed(const std::string& text) {
  if (text.empty()) return nullptr;
  if (std::optional<Json> object = parse_object(text)) return std::move(*object);
  return text;
}
std::string extract(const Value& from) {
  if (!from.present()) return {};
  return from.json()->is_string() ? from.json()->get<std::string>() : dump_sorted(*from.json());
}

void read_node(const Value& from, NodeId& out) {
  std::string hex;
  if (!from.read(hex)) return;
  if (const std::optional<NodeId> node = NodeId::from_hex(hex))
    out = *node;
  else
    from.refuse("must be a node id in hex");
}

void read_homes(const Value& from, std::map<uint32_t, NodeId>& out) {
  std::map<std::string, std::string> homes;
  if (!from.read(homes)) return;
  for (const auto& [slot, node] : homes) {
    uint32_t index = 0;
    const char* end = slot.data() + slot.size();
    const auto [stop, error] = std::from_chars(slot.data(), end, index);
    const std::optional<NodeId> home = NodeId::from_hex(node);
    if (error != std::errc{} || stop != end || !home) return from.refuse("bad home of a slot");
    out[index] = *home;
  }
}

Json homes_json(const std::map<uint32_t, NodeId>& homes) {
  Json out = Json::object();
  for (const auto& [slot, node] : homes) out[std::to_string(slot)] = node.hex();
  return out;
}

/// `tentative` is kept as slots and one hash of their homes, since a document's size is limited.
uint64_t tentative_hash(const std::map<uint32_t, NodeId>& homes) {
  uint64_t hash = 0;
  for (const auto& [slot, node] : homes)
    hash = hash_combine(hash, hash_combine(slot, node.short_id()));
  return hash >> 1;
}

Json history_json(const HomeHistory& history) {
  Json out = Json::object();
  if (!history.origin.none()) out["origin"] = history.origin.hex();
  for (const auto& [slot, node] : history.tentative) out["tentative"].push_back(slot);
  if (!history.tentative.empty()) out["tentative_hash"] = tentative_hash(history.tentative);
  for (const auto& [slot, count] : history.moves)
    out["moves"].push_back({{"slot", slot}, {"count", count}});
  if (history.copies_since != 0) out["copies_since"] = history.copies_since;
  for (const auto& [slot, volumes] : history.anonymous)
    for (const auto& [path, volume] : volumes)
      out["anonymous"].push_back({{"slot", slot},
                                  {"path", path},
                                  {"name", volume.name},
                                  {"void_until", volume.void_until}});
  if (!history.had_data) return out;
  Json& had_data = out["had_data"] = Json::array();
  for (const auto& [name, data] : *history.had_data) {
    Json& one = had_data.emplace_back(Json{{"name", name}});
    if (data.hosts != 1) one["hosts"] = data.hosts;
    if (!data.outdated.empty()) one["outdated"] = data.outdated;
  }
  return out;
}

void read_history(const Value& from, const std::map<uint32_t, NodeId>& homes, HomeHistory& out) {
  read_node(from["origin"], out.origin);
  from["copies_since"].read_number(out.copies_since, 0, kMaxNumber);
  from["anonymous"].for_each([&](const Value& one) {
    uint32_t slot = 0;
    std::string path;
    ListedVolume volume;
    one["void_until"].read_number(volume.void_until, 0, kMaxNumber / 2);
    if (one["slot"].read_number(slot, 1, kMaxReplicas) && one["path"].read(path) &&
        one["name"].read(volume.name))
      out.anonymous[slot][path] = std::move(volume);
  });
  if (from["had_data"].present()) out.had_data.emplace();
  from["had_data"].for_each([&](const Value& one) {
    std::string name;
    one["name"].read(name);
    BackedUpData& data = (*out.had_data)[name];
    one["hosts"].read_number(data.hosts, 1, kMaxReplicas);
    one["outdated"].for_each([&](const Value& host) { host.read(data.outdated.emplace_back()); });
  });
  from["tentative"].for_each([&](const Value& one) {
    uint32_t slot = 0;
    if (one.read_number(slot, 0, kMaxReplicas) && homes.contains(slot))
      out.tentative[slot] = homes.at(slot);
  });
  // kith 0.1.0 has changed a home and kept this field.
  if (uint64_t hash = 0; from["tentative_hash"].read_number(hash, 0, kMaxNumber) &&
                         hash != tentative_hash(out.tentative))
    out.tentative.clear();
  from["moves"].for_each([&](const Value& one) {
    uint32_t slot = 0;
    if (one["slot"].read_number(slot, 0, kMaxReplicas))
      one["count"].read_number(out.moves[slot], 0, kMaxNumber / 2);
  });
}

Json shared_writer_json(const SharedWriter& writer) {
  Json out = {{"mounts", writer.mounts}, {"host", writer.host.hex()}, {"leased", writer.leased}};
  for (const auto& [name, share] : writer.sources)
    out["sources"].push_back({{"name", name}, {"share", share}});
  return out;
}

void read_shared_writer(const Value& from, SharedWriter& out) {
  from["mounts"].read_number(out.mounts, 0, kMaxNumber);
  read_node(from["host"], out.host);
  from["leased"].read(out.leased);
  from["sources"].for_each([&](const Value& one) {
    if (std::string name; one["name"].read(name))
      one["share"].read_number(out.sources[name], 0, kMaxNumber);
  });
}

void read_addresses(const Value& from, std::map<std::string, Ipv4>& out) {
  std::map<std::string, std::string> addresses;
  if (!from.read(addresses)) return;
  for (const auto& [network, text] : addresses)
    if (const auto address = Ipv4::parse(text)) out[network] = *address;
}

void read_rollout(const Value& from, RolloutId& out) {
  if (!from.present()) return;
  from["stamp"].read_number(out.stamp.value, 0, kMaxNumber);
  read_node(from["author"], out.author);
  from["step"].read_number(out.step, 0, kMaxRolloutStep);
}

constexpr std::array<std::string_view, 17> kServiceFields = {
    "id",      "name",    "generation",    "spec",          "previous",       "previous_generation",
    "created", "updated", "rolled_back",   "homes",         "addresses",      "rollout",
    "voters",  "storage", "policy_change", "shared_writer", "stopped_failing"};
constexpr std::array<std::string_view, 7> kRosterFields = {
    "node", "name", "address", "availability", "labels", "admission", "enrolled"};

/// The key's id, then the proof, in hexadecimal digits. What is anything else shows nothing.
Admission admission_from(std::string_view text) {
  Admission out;
  const auto bytes = from_hex(text);
  if (!bytes || bytes->size() != sizeof(uint64_t) + out.proof.size()) return out;
  out.key = get_u64(bytes->data());
  std::copy(bytes->begin() + sizeof(uint64_t), bytes->end(), out.proof.begin());
  return out;
}

}  // namespace

const ListedVolumes& listed_volumes(const ServiceDoc& doc, uint32_t slot) {
  static const ListedVolumes kNone;
  const auto at = doc.storage.anonymous.find(slot);
  return at == doc.storage.anonymous.end() ? kNone : at->second;
}

std::string service_key(std::string_view name) {
  return "service/" + std::string(name);
}
std::string roster_key(const NodeId& node) {
  return "roster/" + node.hex();
}
std::string node_info_key(const NodeId& node) {
  return "node/" + node.hex() + "/info";
}
std::string task_key(const NodeId& node, std::string_view task_id) {
  return "node/" + node.hex() + "/task/" + std::string(task_id);
}
std::string refused_key(const NodeId& node, const SlotKey& slot) {
  return "node/" + node.hex() + "/refused/" + slot.text();
}

std::string container_key(const NodeId& node, std::string_view container_id) {
  return "node/" + node.hex() + "/container/" + std::string(container_id);
}

std::string_view to_string(TaskState state) {
  constexpr std::array<std::string_view, 14> kNames = {
      "new",     "pending",  "assigned", "accepted", "preparing", "ready",  "starting",
      "running", "complete", "shutdown", "failed",   "rejected",  "remove", "orphaned"};
  return kNames[static_cast<size_t>(state)];
}

std::string to_json(const ServiceDoc& doc) {
  Json json = begin_with_unknown(doc.unknown);
  json["id"] = doc.id;
  json["name"] = doc.name;
  json["generation"] = doc.generation;
  json["spec"] = embed(doc.spec_json);
  json["previous"] = embed(doc.previous_json);
  json["previous_generation"] = doc.previous_generation;
  json["created"] = doc.created.ms;
  json["updated"] = doc.updated.ms;
  json["rolled_back"] = doc.rolled_back;
  json["homes"] = homes_json(doc.homes);
  if (doc.storage != HomeHistory{}) json["storage"] = history_json(doc.storage);
  Json addresses = Json::object();
  for (const auto& [network, address] : doc.addresses) addresses[network] = address.text();
  json["addresses"] = std::move(addresses);
  if (doc.voters != 0) json["voters"] = group_text(doc.voters);
  if (doc.policy_change != 0) json["policy_change"] = doc.policy_change;
  if (doc.shared_writer) json["shared_writer"] = shared_writer_json(*doc.shared_writer);
  if (doc.stopped_failing) json["stopped_failing"] = true;
  if (!doc.rollout.none())
    json["rollout"] = {{"stamp", doc.rollout.stamp.value},
                       {"author", doc.rollout.author.hex()},
                       {"step", doc.rollout.step}};
  return dump_sorted(json);
}

RolloutId rollout_of(std::string_view service_json) {
  const std::optional<Json> json = parse_object(service_json);
  Fault fault;
  RolloutId out;
  if (json) read_rollout(Value(&*json, "", fault)["rollout"], out);
  return out;
}

uint64_t voter_group_of(std::string_view service_json) {
  const std::optional<Json> json = parse_object(service_json);
  Fault fault;
  std::string group;
  return json && Value(&*json, "", fault)["voters"].read(group) ? group_from(group) : 0;
}

Result<ServiceDoc> service_from_json(std::string_view text) {
  const std::optional<Json> json = parse_object(text);
  if (!json) return fail(ErrorCode::kInvalid, "service record: not a JSON object");
  Fault fault;
  const Value root(&*json, "", fault);
  ServiceDoc doc;
  root["id"].read(doc.id);
  root["name"].read(doc.name);
  root["generation"].read_number(doc.generation, 0, kMaxNumber);
  doc.spec_json = extract(root["spec"]);
  doc.previous_json = extract(root["previous"]);
  root["previous_generation"].read_number(doc.previous_generation, 0, kMaxNumber);
  root["created"].read_number(doc.created.ms, kMinNumber, kMaxNumber);
  root["updated"].read_number(doc.updated.ms, kMinNumber, kMaxNumber);
  root["rolled_back"].read(doc.rolled_back);
  read_homes(root["homes"], doc.homes);
  read_history(root["storage"], doc.homes, doc.storage);
  read_addresses(root["addresses"], doc.addresses);
  read_rollout(root["rollout"], doc.rollout);
  if (std::string group; root["voters"].read(group)) doc.voters = group_from(group);
  root["policy_change"].read_number(doc.policy_change, 0, kMaxNumber);
  root["stopped_failing"].read(doc.stopped_failing);
  if (root["shared_writer"].present())
    read_shared_writer(root["shared_writer"], doc.shared_writer.emplace());
  if (fault.any()) return fail(ErrorCode::kInvalid, "service record: " + fault.message);
  Result<ServiceSpec> spec = parse_service_spec(doc.spec_json);
  if (!spec) return fail(spec.error());
  doc.spec = std::move(*spec);
  apply_shared_writer(doc);
  doc.unknown = unknown_of(*json, kServiceFields);
  return doc;
}

std::string to_json(const RosterDoc& doc) {
  Json json = begin_with_unknown(doc.unknown);
  json["node"] = doc.node.hex();
  json["name"] = doc.name;
  json["address"] = doc.address;
  json["availability"] = kAvailabilities[static_cast<size_t>(doc.availability)];
  json["labels"] = Json(doc.labels);
  if (doc.admission.key != 0)
    json["admission"] = to_hex(u64_bytes(doc.admission.key)) + to_hex(doc.admission.proof);
  if (doc.enrolled != Stamp{}) json["enrolled"] = doc.enrolled.value;
  return dump_sorted(json);
}

Result<RosterDoc> roster_from_json(std::string_view text) {
  const std::optional<Json> json = parse_object(text);
  if (!json) return fail(ErrorCode::kInvalid, "roster record: not a JSON object");
  Fault fault;
  const Value root(&*json, "", fault);
  RosterDoc doc;
  read_node(root["node"], doc.node);
  if (doc.node.none()) root["node"].refuse("a roster record needs its node");
  root["name"].read(doc.name);
  root["address"].read(doc.address);
  std::string word;
  if (root["availability"].read(word)) {
    const auto at = std::find(kAvailabilities.begin(), kAvailabilities.end(), word);
    if (at == kAvailabilities.end())
      root["availability"].refuse("must be active, pause or drain");
    else
      doc.availability = static_cast<Availability>(at - kAvailabilities.begin());
  }
  root["labels"].read(doc.labels);
  std::string admission;
  root["admission"].read(admission);
  doc.admission = admission_from(admission);
  root["enrolled"].read_number(doc.enrolled.value, 0, kMaxNumber);
  if (fault.any()) return fail(ErrorCode::kInvalid, "roster record: " + fault.message);
  doc.unknown = unknown_of(*json, kRosterFields);
  return doc;
}

const LanAddress* link_for(std::span<const LanAddress> addresses, Ipv4 floating) {
  const auto at = std::ranges::find_if(addresses, [&](const LanAddress& own) {
    return !own.mac.none() && own.address != floating && own.subnet().contains(floating);
  });
  return at == addresses.end() ? nullptr : &*at;
}

}  // namespace kith
