#pragma once

// JSON for a struct that the agent writes and a command reads, so that no side spells its keys.
// The names of the fields are the keys. Heavy: for .cc files only.

#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "base/json.h"

#define KITH_FIELD(name) visit(#name, self.name);
/// In the namespace of `Type`. A field is a string, a bool, an integer, Json or another such
/// struct, or an optional, a vector or a map by strings of those.
#define KITH_FIELDS(Type, ...)                                         \
  template <class Self, class Visit>                                   \
  void each_field(const Type*, Self& self, const Visit& visit) {       \
    NLOHMANN_JSON_EXPAND(NLOHMANN_JSON_PASTE(KITH_FIELD, __VA_ARGS__)) \
  }

namespace kith::json_fields {

template <class T, template <class...> class Template>
constexpr bool kIs = false;
template <template <class...> class Template, class... Arguments>
constexpr bool kIs<Template<Arguments...>, Template> = true;

/// An empty optional is null.
template <class T>
[[nodiscard]] Json write(const T& value) {
  if constexpr (std::is_integral_v<T> || std::is_same_v<T, std::string> ||
                std::is_same_v<T, Json>) {
    return value;
  } else if constexpr (kIs<T, std::optional>) {
    return value ? json_fields::write(*value) : Json();
  } else if constexpr (kIs<T, std::vector>) {
    Json out = Json::array();
    for (const auto& one : value) out.push_back(json_fields::write(one));
    return out;
  } else {
    Json out = Json::object();
    const auto add = [&](const std::string& key, const auto& one) {
      out[key] = json_fields::write(one);
    };
    if constexpr (kIs<T, std::map>)
      for (const auto& [name, mapped] : value) add(name, mapped);
    else
      each_field(&value, value, add);
    return out;
  }
}

/// Of a struct whose empty optionals have no key.
template <class T>
[[nodiscard]] Json write_present(const T& value) {
  Json out = Json::object();
  each_field(&value, value, [&]<class Field>(const char* key, const Field& one) {
    if constexpr (kIs<Field, std::optional>)
      if (!one) return;
    out[key] = json_fields::write(one);
  });
  return out;
}

/// The writer may be of another version. So an unknown key is skipped, and a field keeps its value
/// if its key is missing or has another type.
template <class T>
void read(const Json& json, T& value) {
  if constexpr (std::is_same_v<T, Json>) {
    value = json;
  } else if constexpr (std::is_same_v<T, bool>) {
    if (json.is_boolean()) value = json.get<bool>();
  } else if constexpr (std::is_integral_v<T>) {
    if (json.is_number_integer()) value = json.get<T>();
  } else if constexpr (std::is_same_v<T, std::string>) {
    if (json.is_string()) value = json.get<std::string>();
  } else if constexpr (kIs<T, std::optional>) {
    if (!json.is_null()) json_fields::read(json, value.emplace());
  } else if constexpr (kIs<T, std::vector>) {
    if (!json.is_array()) return;
    for (const Json& one : json) json_fields::read(one, value.emplace_back());
  } else if constexpr (kIs<T, std::map>) {
    if (!json.is_object()) return;
    for (const auto& entry : json.items()) json_fields::read(entry.value(), value[entry.key()]);
  } else {
    each_field(&value, value, [&](const char* key, auto& one) {
      if (const auto at = json.find(key); at != json.end()) json_fields::read(*at, one);
    });
  }
}

}  // namespace kith::json_fields
