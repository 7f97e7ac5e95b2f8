#include "state/data_doc.h"

#include <array>
#include <limits>

#include "base/json.h"
#include "state/json_read.h"

namespace kith {
namespace {

using json_read::Fault;
using json_read::Value;

constexpr std::array kDataFields = {"id",         "name",    "labels", "data",
                                    "templating", "created", "updated"};

}  // namespace

std::string_view to_string(DataKind kind) {
  return kind == DataKind::kSecret ? "secret" : "config";
}

std::string data_key(DataKind kind, std::string_view name) {
  return std::string(to_string(kind)) + "/" + std::string(name);
}

std::optional<std::pair<DataKind, std::string>> data_of_key(std::string_view key) {
  for (const DataKind kind : {DataKind::kSecret, DataKind::kConfig})
    if (const std::string prefix = data_key(kind, {}); key.starts_with(prefix))
      return std::pair(kind, std::string(key.substr(prefix.size())));
  return std::nullopt;
}

std::string to_json(const DataDoc& doc) {
  Json json =
      doc.unknown.empty() ? Json::object() : parse_object(doc.unknown).value_or(Json::object());
  json["id"] = doc.id;
  json["name"] = doc.name;
  json["labels"] = Json(doc.labels);
  json["data"] = doc.data;
  if (!doc.templating.empty()) json["templating"] = doc.templating;
  json["created"] = doc.created.ms;
  json["updated"] = doc.updated.ms;
  return dump_sorted(json);
}

Result<DataDoc> data_from_json(DataKind kind, std::string_view text) {
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  const std::optional<Json> json = parse_object(text);
  const std::string what = std::string(to_string(kind)) + " record: ";
  if (!json) return fail(ErrorCode::kInvalid, what + "not a JSON object");
  Fault fault;
  const Value root(&*json, "", fault);
  DataDoc doc;
  doc.kind = kind;
  root["id"].read(doc.id);
  root["name"].read(doc.name);
  root["labels"].read(doc.labels);
  root["data"].read(doc.data);
  root["templating"].read(doc.templating);
  root["created"].read_number(doc.created.ms, -kMost, kMost);
  root["updated"].read_number(doc.updated.ms, -kMost, kMost);
  if (fault.any()) return fail(ErrorCode::kInvalid, what + fault.message);
  Json rest = *json;
  for (const char* key : kDataFields) rest.erase(key);
  doc.unknown = rest.empty() ? std::string() : dump_sorted(rest);
  return doc;
}

}  // namespace kith
