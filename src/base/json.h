#pragma once

// Heavy: for .cc files only.
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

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
/// For what kith has stored and what Docker answers, of any length. The keys are sorted, so equal
/// texts give equal values. A discarded value on garbage, and past kMaxJsonDepth.
[[nodiscard]] Json parse_sorted(std::string_view text);
/// The same, and nothing unless it is an object.
[[nodiscard]] std::optional<Json> parse_object(std::string_view text);
/// Never throws; what is not UTF-8 is replaced.
[[nodiscard]] std::string dump(const Json& value);
/// The same with sorted keys, for what is stored, hashed or compared.
[[nodiscard]] std::string dump_sorted(const Json& value);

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
/// Like `member`, with a null value if the key or the path leads nowhere.
[[nodiscard]] const Json& field(const Json& object, std::string_view key);
[[nodiscard]] const Json& field(const Json& object, std::initializer_list<const char*> path);
/// Like `field`, but only in this spelling, as the names of labels and networks need.
[[nodiscard]] const Json& at(const Json& object, std::string_view key);

// A value that is missing or has another type reads as empty, or 0.
[[nodiscard]] std::string text_of(const Json* value);
[[nodiscard]] std::string text(const Json& value);
[[nodiscard]] std::string text_at(const Json& object, std::string_view key);
[[nodiscard]] std::vector<std::string> texts_at(const Json& object, std::string_view key);
[[nodiscard]] int64_t count_at(const Json& object, std::string_view key);
[[nodiscard]] const Json& list_at(const Json& object, std::string_view key);
/// Like `text_at`, but a value that is neither a string nor null is given as JSON.
[[nodiscard]] std::string text(const Json& object, const char* key);
/// Of an answer that refuses: `{"message":"..."}`, else all of it.
[[nodiscard]] std::string message_in(const std::string& body);

}  // namespace kith
