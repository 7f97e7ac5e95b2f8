#include "state/claim_doc.h"

#include <array>
#include <limits>

#include "base/json.h"
#include "state/json_read.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr std::string_view kClaim = "claim/";
constexpr std::array kClaimFields = {"node", "index", "ordinal", "since", "settled"};

}  // namespace

std::string claim_key(const NodeId& node) {
  return std::string(kClaim) + node.hex();
}

std::optional<NodeId> node_of_claim_key(std::string_view key) {
  if (!key.starts_with(kClaim)) return std::nullopt;
  return NodeId::from_hex(key.substr(kClaim.size()));
}

std::string to_json(const ClaimDoc& doc) {
  Json json =
      doc.unknown.empty() ? Json::object() : parse_object(doc.unknown).value_or(Json::object());
  json["node"] = doc.node.hex();
  json["index"] = doc.index;
  json["ordinal"] = doc.ordinal;
  json["since"] = doc.since.ms;
  json["settled"] = doc.settled;
  return dump_sorted(json);
}

Result<ClaimDoc> claim_from_json(std::string_view text) {
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  constexpr int64_t kMostIndex = 1 << 16;
  const std::optional<Json> json = parse_object(text);
  if (!json) return fail(ErrorCode::kInvalid, "claim record: not a JSON object");
  Fault fault;
  const Value root(&*json, "", fault);
  ClaimDoc doc;
  std::string node;
  root["node"].read(node);
  if (const auto id = NodeId::from_hex(node))
    doc.node = *id;
  else
    root["node"].refuse("must be a node id in hex");
  if (!root["index"].read_number(doc.index, 1, kMostIndex))
    root["index"].refuse("a claim needs its index");
  root["ordinal"].read_number(doc.ordinal, 0, kMost);
  root["since"].read_number(doc.since.ms, -kMost, kMost);
  root["settled"].read(doc.settled);
  if (fault.any()) return fail(ErrorCode::kInvalid, "claim record: " + fault.message);
  Json rest = *json;
  for (const char* key : kClaimFields) rest.erase(key);
  doc.unknown = rest.empty() ? std::string() : dump_sorted(rest);
  return doc;
}

}  // namespace kith
