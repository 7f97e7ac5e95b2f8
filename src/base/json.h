#pragma once

// Heavy: for .cc files only.
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "base/instant.h"
#include "base/json_fwd.h"
#include "base/result.h"

namespace kith {

// Looking a key up is linear and printing is recursive, hence both limits.
constexpr size_t kMaxJsonDepth = 64;
constexpr size_t kMaxJsonValues = 8192;

/// kInvalid on garbage, on what is not UTF-8, and past the limits above. Never throws.
[[nodiscard]] Result<Json> parse_json(std::string_view text, size_t max_values = kMaxJsonValues);
/// Never throws; what is not UTF-8 is replaced.
[[nodiscard]] std::string dump(const Json& value);

/// Writes a list element by element, so that a long one is never held as a tree.
class JsonList {
 public:
  void add(const Json& element) { text_.append(text_.size() > 1 ? "," : "").append(dump(element)); }
  [[nodiscard]] std::string finish() { return std::move(text_) + ']'; }

 private:
  std::string text_ = "[";
};

/// The member called `key` in any letter case, as Go's decoder reads it; null if there is none, or
/// `object` is no object. The exact spelling wins.
[[nodiscard]] const Json* member(const Json& object, std::string_view key);
/// Empty unless it is a string.
[[nodiscard]] std::string text_of(const Json* value);
/// Of an answer that refuses: `{"message":"..."}`, else all of it.
[[nodiscard]] std::string message_in(const std::string& body);

}  // namespace kith
