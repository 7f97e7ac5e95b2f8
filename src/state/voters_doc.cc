#include "state/voters_doc.h"

#include <algorithm>
#include <charconv>

#include "base/json.h"
#include "gossip/crypto.h"

namespace kith {
namespace {

constexpr const char* kField = "voters";

}  // namespace

std::string group_text(uint64_t group) {
  return to_hex(u64_bytes(group));
}

uint64_t group_from(std::string_view text) {
  uint64_t out = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out, 16);
  return error == std::errc() && end == text.data() + text.size() ? out : 0;
}

std::string voters_key(uint64_t group) {
  return std::string(kVotersPrefix) + group_text(group);
}

uint64_t group_of_voters_key(std::string_view key) {
  return key.starts_with(kVotersPrefix) ? group_from(key.substr(kVotersPrefix.size())) : 0;
}

std::string to_json(const VotersDoc& doc) {
  Json json = {{"number", doc.number}, {kField, Json::array()}};
  for (const NodeId& voter : doc.voters) json[kField].push_back(voter.hex());
  return dump_sorted(json);
}

std::optional<VotersDoc> voters_from(std::string_view key, std::string_view text) {
  const std::optional<Json> json = parse_object(text);
  if (!json || !json->contains("number") || !(*json)["number"].is_number_unsigned() ||
      !json->contains(kField) || !(*json)[kField].is_array())
    return std::nullopt;
  VotersDoc doc;
  doc.group = group_of_voters_key(key);
  doc.number = (*json)["number"].get<uint64_t>();
  for (const Json& one : (*json)[kField]) {
    const auto voter = one.is_string() ? NodeId::from_hex(one.get<std::string>()) : std::nullopt;
    if (!voter) return std::nullopt;
    doc.voters.push_back(*voter);
  }
  constexpr size_t kFewest = 3;
  constexpr size_t kMost = 7;
  if (doc.voters.size() < kFewest || doc.voters.size() > kMost) return std::nullopt;
  const bool in_order =
      std::is_sorted(doc.voters.begin(), doc.voters.end()) &&
      std::adjacent_find(doc.voters.begin(), doc.voters.end()) == doc.voters.end();
  return doc.group != 0 && in_order ? std::optional(std::move(doc)) : std::nullopt;
}

}  // namespace kith
