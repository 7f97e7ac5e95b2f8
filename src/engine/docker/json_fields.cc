#include "engine/docker/json_fields.h"

#include <nlohmann/json.hpp>

namespace kith::json_fields {

const Json& at(const Json& object, std::string_view key) {
  static const Json kNothing;
  if (!object.is_object()) return kNothing;
  const auto found = object.find(key);
  return found == object.end() ? kNothing : *found;
}

std::string text(const Json& value) {
  return value.is_string() ? value.get<std::string>() : "";
}

std::string dump(const Json& value) {
  return value.dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string progress_error(const Json& line) {
  if (std::string deprecated = text(at(line, "error")); !deprecated.empty()) return deprecated;
  return text(at(at(line, "errorDetail"), "message"));
}

}  // namespace kith::json_fields
