#include "state/network_doc.h"

#include <array>
#include <limits>

#include "base/json.h"
#include "state/json_read.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr std::array kFields = {"id",      "name",   "attachable", "internal",     "labels",
                                "options", "subnet", "slice_bits", "gateway",      "vni",
                                "created", "lan",    "bridges",    "max_link_mtu", "fits_tunnels"};

template <class T>
void read_as(const Value& from, T& out, const char* what) {
  std::string text;
  const auto refuse = [&] { from.refuse(std::string("must be ").append(what)); };
  if (!from.read(text)) return refuse();
  if (const auto parsed = T::parse(text))
    out = *parsed;
  else
    refuse();
}

Json lan_json(const LanSettings& lan) {
  Json out = {{"driver", lan.driver}, {"config_from", lan.config_from}, {"reserved", lan.reserved}};
  if (lan.range) out["range"] = lan.range->text();
  return out;
}

LanSettings read_lan(const Value& from) {
  LanSettings out;
  if (!from["driver"].read(out.driver)) from.refuse("needs a driver");
  from["config_from"].read(out.config_from);
  from["reserved"].read(out.reserved);
  if (from["range"].present()) read_as(from["range"], out.range.emplace(), "a network");
  return out;
}

}  // namespace

std::string network_key(std::string_view name) {
  return std::string(kNetworkPrefix) + std::string(name);
}

std::string to_json(const NetworkDoc& doc) {
  Json json =
      doc.unknown.empty() ? Json::object() : parse_object(doc.unknown).value_or(Json::object());
  json["id"] = doc.id;
  json["name"] = doc.name;
  json["attachable"] = doc.attachable;
  json["internal"] = doc.internal;
  json["labels"] = Json(doc.labels);
  json["options"] = Json(doc.options);
  json["subnet"] = doc.subnet.text();
  if (doc.lan)
    json["lan"] = lan_json(*doc.lan);
  else
    json["slice_bits"] = doc.slice_bits;
  if (doc.bridges) json["bridges"] = doc.bridges->text();
  if (doc.max_link_mtu != 0) json["max_link_mtu"] = doc.max_link_mtu;
  if (doc.fits_tunnels) json["fits_tunnels"] = *doc.fits_tunnels;
  json["gateway"] = doc.gateway.text();
  json["vni"] = doc.vni;
  json["created"] = doc.created.ms;
  return dump_sorted(json);
}

Result<NetworkDoc> network_from_json(std::string_view text) {
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  constexpr int64_t kMostVni = (1 << 24) - 1;  // RFC 7348
  const std::optional<Json> json = parse_object(text);
  if (!json) return fail(ErrorCode::kInvalid, "network record: not a JSON object");
  Fault fault;
  const Value root(&*json, "", fault);
  NetworkDoc doc;
  root["id"].read(doc.id);
  root["name"].read(doc.name);
  root["attachable"].read(doc.attachable);
  root["internal"].read(doc.internal);
  root["labels"].read(doc.labels);
  root["options"].read(doc.options);
  read_as(root["subnet"], doc.subnet, "a network such as 10.192.0.0/16");
  if (root["lan"].present()) doc.lan = read_lan(root["lan"]);
  if (root["bridges"].present()) read_as(root["bridges"], doc.bridges.emplace(), "a network");
  if (doc.small() && doc.subnet.bits < 24)
    root["bridges"].refuse("needs a subnet of /24 or smaller");
  // At least four slices, of at least four addresses.
  if (!doc.lan && !root["slice_bits"].read_number(doc.slice_bits, doc.sliced().bits + 2, 30))
    root["slice_bits"].refuse("must be 2 more than the subnet's bits at least, 30 at most");
  read_as(root["gateway"], doc.gateway, "an address");
  root["max_link_mtu"].read_number(doc.max_link_mtu, kEthernetMtu, 65535);
  if (root["fits_tunnels"].present()) root["fits_tunnels"].read(doc.fits_tunnels.emplace());
  root["vni"].read_number(doc.vni, 0, kMostVni);
  root["created"].read_number(doc.created.ms, -kMost, kMost);
  if (fault.any()) return fail(ErrorCode::kInvalid, "network record: " + fault.message);
  Json rest = *json;
  for (const char* key : kFields) rest.erase(key);
  doc.unknown = rest.empty() ? std::string() : dump_sorted(rest);
  return doc;
}

}  // namespace kith
