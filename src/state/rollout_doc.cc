#include "state/rollout_doc.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <iterator>
#include <limits>

#include "base/json.h"
#include "base/text.h"
#include "gossip/message.h"
#include "state/json_read.h"
#include "state/service_spec.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr std::string_view kPrefix = "rollout/";
constexpr size_t kMaxErrorText = 512;

void write_failure(Json& json, const char* key, const RolloutFailure& failure) {
  if (failure.none()) return;
  json[key] = {{"at", failure.at.ms},
               {"task", failure.task},
               {"error", whole_characters(failure.error, kMaxErrorText)}};
}

void read_failure(const Value& from, RolloutFailure& out) {
  if (!from.present()) return;
  from["at"].read_number(out.at.ms, 0, std::numeric_limits<int64_t>::max());
  from["task"].read(out.task);
  from["error"].read(out.error);
}

void read_slots(const Value& from, SlotSet& out) {
  std::string text;
  if (!from.read(text)) return;
  auto slots = SlotSet::from_text(text);
  if (slots)
    out = std::move(*slots);
  else
    from.refuse(slots.error().message);
}

/// The earlier of those that there are.
void keep_first(RolloutFailure& mine, const RolloutFailure& other) {
  if (other.none()) return;
  if (mine.none() || other < mine) mine = other;
}

/// Fields of a newer version: of two values the one that sorts last, so that the order does not
/// matter.
std::string join_unknown(const std::string& a, const std::string& b) {
  if (a.empty() || a == b) return b;
  if (b.empty()) return a;
  Json joined = parse_object(a).value_or(Json::object());
  const Json other = parse_object(b).value_or(Json::object());
  for (const auto& [key, value] : other.items())
    if (!joined.contains(key) || dump_sorted(joined[key]) < dump_sorted(value)) joined[key] = value;
  return dump_sorted(joined);
}

}  // namespace

bool SlotSet::contains(const SlotKey& slot) const {
  return slot.node.none() ? indexes.contains(slot.index) : nodes.contains(slot.node.short_id());
}

void SlotSet::add(const SlotKey& slot) {
  if (slot.node.none())
    indexes.insert(slot.index);
  else
    nodes.insert(slot.node.short_id());
  trim();
}

void SlotSet::add(const SlotSet& other) {
  indexes.insert(other.indexes.begin(), other.indexes.end());
  nodes.insert(other.nodes.begin(), other.nodes.end());
  trim();
}

// The lowest stay, so that a join does not hang on the order of what is joined.
void SlotSet::trim() {
  while (nodes.size() > kMaxRolloutNodes) nodes.erase(std::prev(nodes.end()));
}

std::string SlotSet::text() const {
  std::string out;
  const auto comma = [&] { out += out.empty() ? "" : ","; };
  for (auto at = indexes.begin(); at != indexes.end();) {
    const uint32_t first = *at;
    uint32_t last = first;
    while (++at != indexes.end() && *at == last + 1) last = *at;
    comma();
    out += std::to_string(first);
    if (last != first) out += "-" + std::to_string(last);
  }
  for (const uint64_t node : nodes) {
    char text[20];
    std::snprintf(text, sizeof text, ":%016llx", static_cast<unsigned long long>(node));
    comma();
    out += text;
  }
  return out;
}

Result<SlotSet> SlotSet::from_text(std::string_view text) {
  const auto bad = [] { return fail(ErrorCode::kInvalid, "must be slots such as 1-4,7"); };
  SlotSet out;
  int64_t before = -1;
  while (!text.empty()) {
    const size_t comma = text.find(',');
    std::string_view one = text.substr(0, comma);
    text = comma == std::string_view::npos ? std::string_view() : text.substr(comma + 1);
    const auto number = [](std::string_view digits, auto& value, int base) {
      const auto [stop, error] =
          std::from_chars(digits.data(), digits.data() + digits.size(), value, base);
      return error == std::errc{} && stop == digits.data() + digits.size();
    };
    if (one.starts_with(':')) {
      uint64_t node = 0;
      if (!number(one.substr(1), node, 16)) return bad();
      out.nodes.insert(node);
      continue;
    }
    uint32_t first = 0;
    const size_t dash = one.find('-');
    if (!number(one.substr(0, dash), first, 10)) return bad();
    uint32_t last = first;
    if (dash != std::string_view::npos && !number(one.substr(dash + 1), last, 10)) return bad();
    if (first <= before || last < first || last > kMaxReplicas) return bad();
    before = last;
    for (uint32_t i = first; i <= last; ++i) out.indexes.insert(i);
  }
  return out;
}

void RolloutDoc::join(const RolloutDoc& other) {
  stable.add(other.stable);
  failed.add(other.failed);
  ended = ended || other.ended;
  last = std::max(last, other.last);
  keep_first(failure, other.failure);
  keep_first(cause, other.cause);
  unknown = join_unknown(unknown, other.unknown);
}

std::string rollout_key(std::string_view service) {
  return std::string(kPrefix) + std::string(service);
}

std::string_view service_of_rollout(std::string_view key) {
  return key.starts_with(kPrefix) ? key.substr(kPrefix.size()) : std::string_view();
}

RolloutId rollout_id_of(const DocVersion& version) {
  return {version.stamp, version.author, version.step()};
}

Document to_document(std::string_view service, const RolloutDoc& doc) {
  Json json =
      doc.unknown.empty() ? Json::object() : parse_object(doc.unknown).value_or(Json::object());
  json["stable"] = doc.stable.text();
  json["failed"] = doc.failed.text();
  if (doc.ended) json["ended"] = true;
  json["last"] = doc.last.ms;
  write_failure(json, "failure", doc.failure);
  write_failure(json, "cause", doc.cause);
  Document out;
  out.key = rollout_key(service);
  out.body = dump_sorted(json);
  out.version = {doc.id.stamp, doc.id.author, DocVersion::hash_of_step(doc.id.step)};
  out.version.content_hash = content_hash_of(out);
  return out;
}

Result<RolloutDoc> rollout_from(const Document& document) {
  std::optional<Json> json = parse_object(document.body);
  if (!json) return fail(ErrorCode::kInvalid, "rollout record: not a JSON object");
  Fault fault;
  RolloutDoc doc;
  doc.id = rollout_id_of(document.version);
  {
    const Value root(&*json, "", fault);
    read_slots(root["stable"], doc.stable);
    read_slots(root["failed"], doc.failed);
    root["ended"].read(doc.ended);
    root["last"].read_number(doc.last.ms, 0, std::numeric_limits<int64_t>::max());
    read_failure(root["failure"], doc.failure);
    read_failure(root["cause"], doc.cause);
  }
  if (fault.any()) return fail(ErrorCode::kInvalid, "rollout record: " + fault.message);
  for (const char* key : {"stable", "failed", "ended", "last", "failure", "cause"})
    json->erase(key);
  if (!json->empty()) doc.unknown = dump_sorted(*json);
  return doc;
}

std::optional<Document> join_rollouts(const Document& a, const Document& b) {
  const std::string_view service = service_of_rollout(a.key);
  if (service.empty() || a.deleted || b.deleted) return std::nullopt;
  if (rollout_id_of(a.version) != rollout_id_of(b.version)) return std::nullopt;
  auto joined = rollout_from(a);
  const auto other = rollout_from(b);
  if (!joined || !other) return std::nullopt;
  joined->join(*other);
  Document out = to_document(service, *joined);
  if (encode(out).size() > kMaxRecordSize) return std::nullopt;  // no honest node made these
  return out;
}

}  // namespace kith
