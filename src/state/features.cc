#include "state/features.h"

#include <algorithm>
#include <array>

#include "base/json.h"
#include "state/copies.h"
#include "state/in_place.h"
#include "state/json_read.h"
#include "state/protection.h"
#include "state/service_spec.h"
#include "state/shared_writer.h"
#include "state/swarm_import.h"
#include "state/sync_choice.h"
#include "state/template_use.h"
#include "state/witness_doc.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

struct Feature {
  std::string_view name;
  std::string_view key_prefix;  ///< of the documents that can use it
  bool (*used_by)(const Value& body);
};

/// The text of the outermost object from its member "requires" on. Empty if it has none.
std::string_view from_requires(std::string_view body) {
  constexpr std::string_view kKey = "\"requires\"";
  const size_t last = body.rfind(kKey);
  if (last == std::string_view::npos) return {};
  // Most documents end with it, and that spares reading them.
  if (last > 0 && body.substr(last - 1).starts_with(",\"requires\":[") && body.ends_with("]}") &&
      body.find_first_of("]}", last) == body.size() - 2)
    return body.substr(last);
  int depth = 0;
  char before = 0;
  for (size_t at = 0; at < body.size(); ++at) {
    const char c = body[at];
    if (c == '"') {
      if (depth == 1 && before != ':' && body.substr(at).starts_with(kKey)) return body.substr(at);
      for (++at; at < body.size() && body[at] != '"'; ++at) at += body[at] == '\\' ? 1 : 0;
    }
    depth += c == '{' || c == '[' ? 1 : c == '}' || c == ']' ? -1 : 0;
    if (c > ' ') before = c;
  }
  return {};
}

bool has_rests(const Value& service) {
  std::map<std::string, std::string> labels;
  service["spec"]["Labels"].read(labels);
  return host_unit_in(labels).value_or(HostUnit{}).has_rests;
}

bool service_chooses_sync(const Value& service) {
  std::map<std::string, std::string> labels;
  service["spec"]["Labels"].read(labels);
  return labels.contains(kSyncLabel) || !host_unit_in(labels).value_or(HostUnit{}).sync.empty();
}

bool setting_chooses_sync(const Value& config) {
  std::map<std::string, std::string> labels;
  config["labels"].read(labels);
  return protection_in(labels).value_or(Protection{}).sync != Protection{}.sync;
}

bool setting_has_three_copies(const Value& config) {
  std::map<std::string, std::string> labels;
  config["labels"].read(labels);
  return protection_in(labels).value_or(Protection{}).copies != Protection{}.copies;
}

// Every supported release has these. They are still announced, because 0.6.0 refuses a peer that
// lacks one in use.
const Features& common_features() {
  static const Features kNames = {
      "memory-swap",        "cluster-socket",  "image-pin",         "service-options",
      "service-namespaces", "storage-reports", "restored-data",     "volume-copies",
      "short-intervals",    "rival-writes",    "anonymous-copies",  "projects",
      "in-place",           "project-fates",   "writer-parts",      "network-options",
      "endpoint-options",   "named-resources", "placement-wishes",  "failover-change",
      "short-leases",       "one-off",         "unattended",        "alert-formats",
      "partial-restores",   "removed-nodes",   "small-subnets",     "undivided-subnets",
      "mtu-limit",          "swarm-import",    "encrypted-networks"};
  return kNames;
}

// Add a row for every field, label, option or document kind that the previous release would ignore
// or misread. Once that release has it too, its name moves to the list above.
constexpr std::array kFeatures = {
    // No record lists it, or a host that is down could not be muted while its version is unknown.
    Feature{"alert-mutes", "action/alerts/mute/", [](const Value&) { return false; }},
    Feature{kParentRestsFeature, "service/", has_rests},
    Feature{"priorities", "service/",
            [](const Value& doc) { return doc["spec"]["Labels"][kPriorityLabel].present(); }},
    Feature{"template-logic", "service/", service_has_template_logic},
    Feature{"template-logic", "secret/", data_has_template_logic},
    Feature{"template-logic", "config/", data_has_template_logic},
    Feature{kSharedWritersFeature, "service/",
            [](const Value& doc) { return doc["shared_writer"].present(); }},
    Feature{kSwarmLabelsFeature, "service/",
            [](const Value& doc) { return doc["spec"]["Labels"][kSwarmIdLabel].present(); }},
    Feature{kSyncFeature, "service/", service_chooses_sync},
    Feature{kSyncFeature, "config/", setting_chooses_sync},
    Feature{"protect-copies", "config/", setting_has_three_copies},
    Feature{kSecondRepositoryFeature, "secret/kith-snapshots-second-",
            [](const Value&) { return true; }},
    Feature{"updates", "action/operation/",
            [](const Value& doc) { return doc["update"].present(); }},
    Feature{kWitnessFeature, kWitnessPrefix, [](const Value&) { return true; }},
};

Features used_features(std::string_view key, std::string_view body) {
  Features used;
  std::optional<Json> json;
  Fault ignored;
  for (const Feature& feature : kFeatures) {
    if (!key.starts_with(feature.key_prefix)) continue;
    if (!json) json = parse_object(body);
    if (json && feature.used_by(Value(&*json, "", ignored))) used.emplace_back(feature.name);
  }
  return used;
}

}  // namespace

Capabilities own_capabilities() {
  Capabilities own{1, kProtocolWithFeatures, common_features()};
  for (const Feature& feature : kFeatures)
    if (std::ranges::count(own.features, feature.name) == 0)
      own.features.emplace_back(feature.name);
  return own;
}

bool within_limits(const Features& features) {
  return features.size() <= kMaxFeatures && std::ranges::all_of(features, [](const auto& name) {
           return !name.empty() && name.size() <= kMaxFeatureName;
         });
}

Features missing_features(const Features& wanted, const Features& available) {
  Features missing;
  for (const std::string& name : wanted)
    if (std::ranges::find(available, name) == available.end()) missing.push_back(name);
  return missing;
}

Features recent_features(const Features& features) {
  return missing_features(features, common_features());
}

std::string features_text(const Features& features) {
  std::string names;
  for (const std::string& name : features) names += (names.empty() ? "" : ", ") + name;
  return (features.size() == 1 ? "feature " : "features ") + names;
}

Features required_features(std::string_view body) {
  const std::string_view rest = from_requires(body);
  if (rest.empty()) return {};  // most: nothing is parsed
  const std::optional<Json> json = parse_object("{" + std::string(rest));
  if (!json) return {};
  Features required;
  Fault fault;
  Value(&*json, "", fault)["requires"].for_each(
      [&](const Value& name) { name.read(required.emplace_back()); });
  if (fault.any() || !within_limits(required)) return {"unknown"};
  return required;
}

std::string with_required_features(std::string_view key, std::string body,
                                   std::string_view before) {
  // A standby with 0.6.0 could not publish its first copies while it lacks a member's version,
  // unless their feature is in use. A host's record of its copies is large, and is written often.
  if (key.starts_with(kCopiesPrefix) || key.starts_with(kTransferPrefix))
    return body.ends_with('}') && from_requires(body).empty()
               ? body.insert(body.size() - 1, R"(,"requires":["volume-copies"])")
               : body;
  Features used = used_features(key, body);
  if (!used.empty())
    used = missing_features(
        used, missing_features(used_features(key, before), required_features(before)));
  // Common names stay, so that an unchanged document has the same text as under 0.6.0.
  const Features listed = required_features(body);
  if (used == recent_features(listed)) return body;
  Features required = missing_features(listed, recent_features(listed));
  required.insert(required.end(), used.begin(), used.end());
  std::optional<Json> json = parse_object(body);
  if (!json) return body;
  if (required.empty())
    json->erase("requires");
  else
    (*json)["requires"] = required;
  return dump_sorted(*json);
}

}  // namespace kith
