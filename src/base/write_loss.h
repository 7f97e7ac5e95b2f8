#pragma once

// What a change of a workload's data has cost: src/history/README.md.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "base/size_text.h"

namespace kith {

struct WriteLoss {
  /// The numbers are stored. The greater one is the worse.
  enum class Kind : uint8_t {
    kNone,    ///< only with proof
    kAtMost,  ///< the lost writes were all made within `ms`
    kUnknown,
  };
  Kind kind = Kind::kUnknown;
  int64_t ms = 0;
  bool no_commit = false;  ///< of kAtMost: no client was told of a commit among them
  bool operator==(const WriteLoss&) const = default;

  [[nodiscard]] static WriteLoss none() { return {Kind::kNone}; }
  [[nodiscard]] static WriteLoss at_most(int64_t span_ms, bool without_commits = false) {
    return {Kind::kAtMost, std::clamp<int64_t>(span_ms, 1, int64_t{1} << 42), without_commits};
  }
  /// From the pair `lost_ms` and whether there is proof that nothing was lost.
  [[nodiscard]] static WriteLoss of(std::optional<int64_t> lost_ms, bool proven_none,
                                    bool without_commits = false) {
    return lost_ms ? at_most(*lost_ms, without_commits) : proven_none ? none() : WriteLoss{};
  }
  /// What holds for both together: the longer bound, and `no_commit` only if it holds for each.
  [[nodiscard]] static WriteLoss worst(WriteLoss a, WriteLoss b) {
    if (a.kind != b.kind) return a.kind > b.kind ? a : b;
    return {a.kind, std::max(a.ms, b.ms), a.no_commit && b.no_commit};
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
  /// `none`, `no commit`, `up to 5 s`, `unknown`
  [[nodiscard]] std::string text() const {
    return no_commit ? "no commit" : bound() ? "up to " + span() : code();
  }
  /// As a part of a sentence.
  [[nodiscard]] std::string clause() const {
    if (is_none()) return "no writes were lost";
    if (no_commit) return "no commit was lost";
    return bound() ? text() + " of writes may be lost" : "it is unknown whether writes were lost";
  }
};

}  // namespace kith
