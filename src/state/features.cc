#include "state/features.h"

#include <algorithm>
#include <array>

#include <nlohmann/json.hpp>

#include "state/action_record.h"
#include "state/cluster_socket.h"
#include "state/copies.h"
#include "state/daily_labels.h"
#include "state/engine_options.h"
#include "state/image_pin.h"
#include "state/in_place.h"
#include "state/json_read.h"
#include "state/lease_label.h"
#include "state/mesh_record.h"
#include "state/network_doc.h"
#include "state/network_options.h"
#include "state/protection.h"
#include "state/removed_node.h"
#include "state/run_options.h"
#include "state/schedule_labels.h"
#include "state/service_spec.h"
#include "state/shared_writer.h"
#include "state/storage.h"
#include "state/swarm_import.h"
#include "state/template_use.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Json;
using json_read::Value;

struct Feature {
  std::string_view name;
  std::string_view key_prefix;  ///< of the documents that can use it
  bool (*used_by)(const Value& body);
};

// For these the key says all, so the body is not parsed.
bool by_all(const Value&) {
  return true;
}
bool by_none(const Value&) {
  return false;
}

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

/// The previous spec counts too: any host may roll back to it.
bool sets_swap(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    const Value resources = service[spec]["TaskTemplate"]["Resources"];
    return resources["SwapBytes"].present() || resources["MemorySwappiness"].present();
  });
}

bool mounts_cluster_socket(const Value& service) {
  return wants_cluster_socket(service["spec"]) || wants_cluster_socket(service["previous"]);
}

bool pins_image(const Value& service) {
  return service["spec"][kImagePinField].present() || service["previous"][kImagePinField].present();
}

bool sets_service_options(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    std::map<std::string, std::string> labels;
    service[spec]["Labels"].read(labels);
    return std::ranges::any_of(labels, [](const auto& label) {
      return label.first == kContainerNameLabel || label.first == kRestartLabel ||
             is_engine_option(label.first);
    });
  });
}

bool joins_namespace(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    std::map<std::string, std::string> labels;
    service[spec]["Labels"].read(labels);
    const auto options = parse_run_options(labels);
    return options && !(options->network_of + options->pid_of + options->ipc_of).empty();
  });
}

bool asks_for_copies(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    return service[spec]["Labels"][kCopiesLabel].present();
  });
}

/// An agent that refuses such an interval takes the service for one without copies.
bool has_short_interval(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    std::string text;
    service[spec]["Labels"]["io.kith.volume-interval"].read(text);
    const auto interval = duration_from(text);
    return interval && *interval < std::chrono::seconds(1);
  });
}

bool is_protected(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    return service[spec]["Labels"][kProtectedLabel].present();
  });
}

bool sets_network_options(const Value& service) {
  return uses_network_options(service["spec"]) || uses_network_options(service["previous"]);
}

bool changes_policy(const Value& service) {
  const auto leased = [&](const char* spec) {
    std::string policy;
    return service[spec]["Labels"]["io.kith.failover"].read(policy) && policy == "majority";
  };
  return service["policy_change"].present() ||
         (service["previous"]["Name"].present() && leased("previous") != leased("spec"));
}

bool has_schedule(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    return service[spec]["Labels"][kScheduleLabel].present() ||
           service[spec]["TaskTemplate"]["ContainerSpec"]["Labels"][kScheduleLabel].present();
  });
}

HostUnit unit_of_service(const Value& service) {
  std::map<std::string, std::string> labels;
  service["spec"]["Labels"].read(labels);
  return host_unit_in(labels).value_or(HostUnit{});
}

bool sets_endpoint_options(const Value& service) {
  bool used = false;
  for (const char* spec : {"spec", "previous"})
    service[spec]["TaskTemplate"]["Networks"].for_each([&](const Value& network) {
      std::map<std::string, std::string> options;
      network["DriverOpts"].read(options);
      used = used || options.size() > options.count(kFixedAddressOption);
    });
  return used;
}

bool reserves_by_name(const Value& service) {
  bool used = false;
  for (const char* spec : {"spec", "previous"})
    service[spec]["TaskTemplate"]["Resources"]["Reservations"]["GenericResources"].for_each(
        [&](const Value& one) { used = used || one["NamedResourceSpec"].present(); });
  return used;
}

bool has_placement_wishes(const Value& service) {
  return std::ranges::any_of(std::array{"spec", "previous"}, [&](const char* spec) {
    return service[spec]["Labels"][kPreferLabel].present() ||
           service[spec]["Labels"][kApartLabel].present();
  });
}

// Add a row for every field, label, option or document kind that an older agent would ignore or
// misread. Released names are never changed or removed.
constexpr std::array kFeatures = {
    Feature{"memory-swap", "service/", sets_swap},
    Feature{"cluster-socket", "service/", mounts_cluster_socket},
    Feature{kImagePinFeature, "service/", pins_image},
    Feature{"service-options", "service/", sets_service_options},
    Feature{"service-namespaces", "service/", joins_namespace},
    Feature{kStorageFeature, kStoragePrefix, by_none},
    Feature{"restored-data", "service/",
            [](const Value& doc) { return doc["storage"]["had_data"].present(); }},
    Feature{kCopiesFeature, "service/", asks_for_copies},
    Feature{kCopiesFeature, kCopiesPrefix, by_all},
    Feature{kCopiesFeature, kTransferPrefix, by_all},
    Feature{"short-intervals", "service/", has_short_interval},
    Feature{kRivalWritesFeature, kCopiesPrefix, by_none},
    Feature{kAnonymousCopiesFeature, "service/",
            [](const Value& doc) { return doc["storage"]["anonymous"].present(); }},
    Feature{kProjectsFeature, "service/", is_protected},
    Feature{kInPlaceFeature, "service/",
            [](const Value& doc) { return doc["spec"]["Labels"][kInPlaceLabel].present(); }},
    Feature{kProjectFatesFeature, "service/",
            [](const Value& doc) { return unit_of_service(doc).anchored; }},
    Feature{kWriterPartsFeature, "service/",
            [](const Value& doc) { return unit_of_service(doc).by_writers; }},
    Feature{kParentRestsFeature, "service/",
            [](const Value& doc) { return unit_of_service(doc).has_rests; }},
    Feature{kNetworkFeature, "service/", sets_network_options},
    Feature{kNetworkFeature, kNetworkPrefix, [](const Value& doc) { return doc["lan"].present(); }},
    Feature{"endpoint-options", "service/", sets_endpoint_options},
    Feature{"template-logic", "service/", service_has_template_logic},
    Feature{"template-logic", "secret/", data_has_template_logic},
    Feature{"template-logic", "config/", data_has_template_logic},
    Feature{"named-resources", "service/", reserves_by_name},
    Feature{"placement-wishes", "service/", has_placement_wishes},
    Feature{"failover-change", "service/", changes_policy},
    Feature{kSharedWritersFeature, "service/",
            [](const Value& doc) { return doc["shared_writer"].present(); }},
    Feature{kShortLeaseFeature, "service/",
            [](const Value& doc) { return doc["spec"]["Labels"][kLeaseLabel].present(); }},
    Feature{"one-off", "service/",
            [](const Value& doc) { return doc["spec"]["Labels"][kOneOffLabel].present(); }},
    Feature{kUnattendedFeature, kActionPrefix, by_none},
    Feature{kUnattendedFeature, "service/", has_schedule},
    Feature{"alert-formats", "secret/kith-alert-",
            [](const Value& doc) { return doc["labels"]["kith.alert-format"].present(); }},
    Feature{"partial-restores", kActionPrefix, by_none},
    Feature{kRemovedFeature, kRemovedPrefix, by_all},
    Feature{"small-subnets", kNetworkPrefix,
            [](const Value& doc) { return doc["bridges"].present(); }},
    Feature{"undivided-subnets", kNetworkPrefix,
            [](const Value& doc) {
              std::string subnet;
              doc["subnet"].read(subnet);
              return doc["bridges"].present() && subnet.ends_with("/24");
            }},
    Feature{kMtuLimitFeature, kNetworkPrefix, by_none},
    Feature{kSwarmImportFeature, kNetworkPrefix, by_none},
    Feature{kSwarmLabelsFeature, "service/",
            [](const Value& doc) { return doc["spec"]["Labels"][kSwarmIdLabel].present(); }},
    Feature{kEncryptionFeature, kNetworkPrefix,
            [](const Value& doc) { return doc["options"][kEncryptedOption].present(); }},
};

Features used_features(std::string_view key, std::string_view body) {
  Features used;
  std::optional<Json> json;
  Fault ignored;
  for (const Feature& feature : kFeatures) {
    if (!key.starts_with(feature.key_prefix)) continue;
    if (feature.used_by == by_all && !body.empty()) used.emplace_back(feature.name);
    if (feature.used_by == by_all || feature.used_by == by_none) continue;
    if (!json) json = json_read::parse_object(body);
    if (json && feature.used_by(Value(&*json, "", ignored))) used.emplace_back(feature.name);
  }
  return used;
}

}  // namespace

Capabilities own_capabilities() {
  Capabilities own{1, kProtocolWithFeatures, {}};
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

std::string features_text(const Features& features) {
  std::string names;
  for (const std::string& name : features) names += (names.empty() ? "" : ", ") + name;
  return (features.size() == 1 ? "feature " : "features ") + names;
}

Features required_features(std::string_view body) {
  const std::string_view rest = from_requires(body);
  if (rest.empty()) return {};  // most: nothing is parsed
  const std::optional<Json> json = json_read::parse_object("{" + std::string(rest));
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
  Features required = used_features(key, body);
  if (!required.empty())
    required = missing_features(
        required, missing_features(used_features(key, before), required_features(before)));
  if (required == required_features(body)) return body;
  // A host's record of its copies is large, and is written often.
  if (key.starts_with(kCopiesPrefix) && body.ends_with('}') && from_requires(body).empty())
    return body.insert(body.size() - 1, ",\"requires\":" + json_read::write(required));
  std::optional<Json> json = json_read::parse_object(body);
  if (!json) return body;
  if (required.empty())
    json->erase("requires");
  else
    (*json)["requires"] = required;
  return json_read::write(*json);
}

}  // namespace kith
