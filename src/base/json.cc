#include "base/json.h"

#include <algorithm>
#include <cctype>

namespace kith {
namespace {

const Json& null_value() {
  static const Json kNull;
  return kNull;
}

bool same_letters(std::string_view a, std::string_view b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](char x, char y) {
    return std::tolower(static_cast<unsigned char>(x)) ==
           std::tolower(static_cast<unsigned char>(y));
  });
}

// Counts before anything is built of it. What is malformed is left to the parser.
Status check_limits(std::string_view text, size_t max_values) {
  size_t depth = 0;
  size_t values = 0;
  bool in_string = false;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (in_string) {
      if (c == '\\') ++i;
      if (c == '"') in_string = false;
      continue;
    }
    if (c == '"') in_string = true;
    if (c == '[' || c == '{') ++depth;
    if ((c == ']' || c == '}') && depth > 0) --depth;
    if (c == ',' || c == '[' || c == '{') ++values;
    if (depth > kMaxJsonDepth)
      return fail(ErrorCode::kInvalid,
                  "JSON is nested deeper than " + std::to_string(kMaxJsonDepth) + " levels");
    if (values > max_values)
      return fail(ErrorCode::kInvalid,
                  "JSON holds more than " + std::to_string(max_values) + " values");
  }
  return {};
}

}  // namespace

Result<Json> parse_json(std::string_view text, size_t max_values) {
  if (auto limits = check_limits(text, max_values); !limits) return fail(limits.error());
  try {
    return Json::parse(text);
  } catch (const Json::exception& e) {
    // `[json.exception.parse_error.101] parse error at line 1, column 2: ...`
    std::string_view words = e.what();
    if (const size_t end = words.find("] "); end != words.npos) words.remove_prefix(end + 2);
    return fail(ErrorCode::kInvalid, "invalid JSON: " + std::string(words));
  }
}

Json parse_sorted(std::string_view text) {
  if (!check_limits(text, SIZE_MAX)) return Json::value_t::discarded;
  return nlohmann::json::parse(text, nullptr, false);
}

std::optional<Json> parse_object(std::string_view text) {
  Json json = parse_sorted(text);
  if (!json.is_object()) return std::nullopt;
  return json;
}

std::string dump(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string dump_sorted(const Json& value) {
  return nlohmann::json(value).dump(-1, ' ', false, Json::error_handler_t::replace);
}

const Json* member(const Json& object, std::string_view key) {
  if (!object.is_object()) return nullptr;
  const Json* found = nullptr;
  for (const auto& [name, value] : object.get_ref<const Json::object_t&>()) {
    if (name == key) return &value;
    if (found == nullptr && same_letters(name, key)) found = &value;
  }
  return found;
}

const Json& field(const Json& object, std::string_view key) {
  const Json* found = member(object, key);
  return found == nullptr ? null_value() : *found;
}

const Json& field(const Json& object, std::initializer_list<const char*> path) {
  const Json* found = &object;
  for (const char* key : path) found = &field(*found, key);
  return *found;
}

const Json& at(const Json& object, std::string_view key) {
  const auto found = object.find(key);
  return found == object.end() ? null_value() : *found;
}

std::string text_of(const Json* value) {
  return value != nullptr ? text(*value) : std::string();
}

std::string text(const Json& value) {
  return value.is_string() ? value.get<std::string>() : std::string();
}

std::string text_at(const Json& object, std::string_view key) {
  return text(field(object, key));
}

std::vector<std::string> texts_at(const Json& object, std::string_view key) {
  std::vector<std::string> out;
  for (const Json& one : field(object, key)) out.push_back(text(one));
  return out;
}

int64_t count_at(const Json& object, std::string_view key) {
  const Json& value = field(object, key);
  return value.is_number_integer() ? value.get<int64_t>() : 0;
}

const Json& list_at(const Json& object, std::string_view key) {
  static const Json kEmpty = Json::array();
  const Json& list = field(object, key);
  return list.is_array() ? list : kEmpty;
}

std::string text(const Json& object, const char* key) {
  const Json& value = field(object, key);
  return value.is_string() || value.is_null() ? text(value) : dump(value);
}

std::string message_in(const std::string& body) {
  const auto json = parse_json(body);
  if (!json || !json->is_object() || !json->contains("message")) return body;
  return text_of(member(*json, "message"));
}

}  // namespace kith
