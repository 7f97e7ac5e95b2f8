#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

#include "base/json.h"

namespace kith {

/// A null value if the path leads nowhere.
[[nodiscard]] inline const Json& field(const Json& object,
                                       std::initializer_list<const char*> path) {
  static const Json kNull;
  const Json* at = &object;
  for (const char* key : path)
    if (at != nullptr) at = member(*at, key);
  return at == nullptr ? kNull : *at;
}

[[nodiscard]] inline std::string text_at(const Json& object, const char* key) {
  return text_of(member(object, key));
}

/// Like `text_at`, but a value that is neither a string nor null is given as JSON.
[[nodiscard]] inline std::string text(const Json& object, const char* key) {
  const Json* value = member(object, key);
  if (value == nullptr || value->is_null()) return {};
  return value->is_string() ? value->get<std::string>() : dump(*value);
}

/// Of two mount targets.
[[nodiscard]] inline bool same_path(std::string_view a, std::string_view b) {
  for (std::string_view* path : {&a, &b})
    while (path->ends_with('/')) path->remove_suffix(1);
  return a == b;
}

}  // namespace kith
