#pragma once

// What a change of a workload's data has cost: src/history/README.md.

#include <algorithm>
#include <chrono>
#include <compare>
#include <cstdint>
#include <optional>
#include <string>

#include "base/size_text.h"

namespace kith {

/// Of two, the greater one is the worse.
struct WriteLoss {
  /// The numbers are stored.
  enum class Kind : uint8_t {
    kNone,    ///< only with proof
    kAtMost,  ///< the lost writes were all made within `ms`
    kUnknown,
  };
  Kind kind = Kind::kUnknown;
  int64_t ms = 0;
  bool no_commit = false;  ///< of kAtMost: no client was told of a commit among them
  auto operator<=>(const WriteLoss&) const = default;

  [[nodiscard]] static WriteLoss none() { return {Kind::kNone}; }
  [[nodiscard]] static WriteLoss at_most(int64_t span_ms) {
    return {Kind::kAtMost, std::clamp<int64_t>(span_ms, 1, int64_t{1} << 42)};
  }
  /// From the pair `lost_ms` and whether there is proof that nothing was lost.
  [[nodiscard]] static WriteLoss of(std::optional<int64_t> lost_ms, bool proven_none) {
    return lost_ms ? at_most(*lost_ms) : proven_none ? none() : WriteLoss{};
  }

  [[nodiscard]] bool is_none() const { return kind == Kind::kNone; }
  /// `lost_ms` in JSON.
  [[nodiscard]] std::optional<int64_t> bound() const {
    return kind == Kind::kAtMost ? std::optional(ms) : std::nullopt;
  }
  /// `loss` in JSON.
  [[nodiscard]] const char* code() const {
    return is_none() ? "none" : bound() ? "at_most" : "unknown";
  }
  /// Of the bound. Every report prints the figure through this.
  [[nodiscard]] std::string span() const { return span_text(std::chrono::milliseconds(ms)); }
  /// `none`, `up to 5 s`, `unknown`
  [[nodiscard]] std::string text() const { return bound() ? "up to " + span() : code(); }
  /// As a part of a sentence.
  [[nodiscard]] std::string clause() const {
    if (is_none()) return "no writes were lost";
    return bound() ? text() + " of writes may be lost" : "it is unknown whether writes were lost";
  }
};

}  // namespace kith
