#pragma once

// Reading JSON without trust, for the sources of this folder only.

#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/json.h"
#include "base/result.h"

namespace kith::json_read {

/// Keeps the first fault that a reader met.
struct Fault {
  std::string message;
  void add(const std::string& path, const Json& value, std::string_view why);
  [[nodiscard]] bool any() const { return !message.empty(); }
};

/// An object or any other value, or nothing, with the path it was found at. Keys match in any
/// letter case; null is nothing. Reading the wrong type is a fault and leaves `out` as it was.
class Value {
 public:
  Value(const Json* json, std::string path, Fault& fault);

  [[nodiscard]] bool present() const { return json_ != nullptr; }
  [[nodiscard]] const Json* json() const { return json_; }
  [[nodiscard]] const std::string& path() const { return path_; }
  [[nodiscard]] Value operator[](std::string_view key) const;

  bool read(std::string& out) const;
  bool read(bool& out) const;
  bool read(std::map<std::string, std::string>& out) const;
  bool read_double(double& out) const;
  template <class T>
  bool read_number(T& out, int64_t least, int64_t most) const {
    int64_t value = 0;
    if (!read_integer(value, least, most)) return false;
    out = static_cast<T>(value);
    return true;
  }
  /// Calls `each(Value)` for the elements of an array.
  void for_each(const std::function<void(const Value&)>& each) const;
  void refuse(std::string_view why) const;

 private:
  bool read_integer(int64_t& out, int64_t least, int64_t most) const;

  const Json* json_;
  std::string path_;
  Fault* fault_;
};

}  // namespace kith::json_read
