#pragma once

#include <chrono>
#include <map>
#include <set>
#include <vector>

#include "base/instant.h"
#include "base/ipv4.h"

namespace kith {

/// Finds out which addresses answer, by asking each again and again. It knows no packet format.
class EchoProbe {
 public:
  static constexpr Duration kEvery = std::chrono::milliseconds(1500);
  static constexpr Duration kRetry = std::chrono::milliseconds(400);
  /// Unanswered requests in a row after which an address is silent: 3.5 s after a cut at most.
  static constexpr int kMisses = 5;
  static constexpr size_t kMaxTargets = 512;

  /// Those that stay keep what is known of them, and new ones are asked at once.
  void set_targets(const std::set<Ipv4>& targets, Instant now);
  void answered(Ipv4 from, Instant now);
  /// Returns the addresses to send a request to.
  [[nodiscard]] std::vector<Ipv4> advance(Instant now);
  [[nodiscard]] Instant next_deadline() const;

  // A new address is in neither set.
  [[nodiscard]] std::set<Ipv4> answering() const { return with(Verdict::kAnswers); }
  [[nodiscard]] std::set<Ipv4> silent() const { return with(Verdict::kSilent); }

 private:
  enum class Verdict : uint8_t { kUnknown, kAnswers, kSilent };
  struct Target {
    Instant due;
    int unanswered = 0;
    Verdict verdict = Verdict::kUnknown;
  };

  [[nodiscard]] std::set<Ipv4> with(Verdict verdict) const;

  std::map<Ipv4, Target> targets_;
};

}  // namespace kith
