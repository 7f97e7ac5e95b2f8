#pragma once

// Lenient access to the engine's JSON: a missing or mistyped field reads as empty.

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>

namespace kith::json_fields {

using Json = nlohmann::json;

/// Null unless `object` is an object with that key.
[[nodiscard]] const Json& at(const Json& object, std::string_view key);
[[nodiscard]] std::string text(const Json& value);
/// Invalid UTF-8 is replaced.
[[nodiscard]] std::string dump(const Json& value);
/// The error in one line of a pull's or load's progress; empty if the line reports none.
[[nodiscard]] std::string progress_error(const Json& line);

}  // namespace kith::json_fields
