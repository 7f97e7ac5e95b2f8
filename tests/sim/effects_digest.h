#pragma once

#include <cstdint>
#include <string_view>

#include "node/node.h"

namespace kith::sim {

/// A hash of everything that one host's Node asks of its driver, in order and with virtual time.
/// Equal digests before and after a refactoring show that it changed no behaviour. Of encrypted or
/// signed bytes only the length counts. With KITH_SIM_TRACE set, each item is also printed.
class EffectsDigest {
 public:
  explicit EffectsDigest(size_t host) : host_(host) {}

  void add(const NodeEffects& effects, Instant now);
  void add_deadline(Instant deadline, Instant now);
  /// What the node answers to queries: for the end of a run.
  void add_answers(const Node& node, Now now);
  /// The status, the forecast, a preview of `spec`, and each slot's explanation.
  void add_outlook(Node& node, const std::string& spec, Now now);
  [[nodiscard]] uint64_t value() const { return value_; }

 private:
  void mix(const char* kind, uint64_t hash, Instant now);

  size_t host_;
  uint64_t value_ = 0;
};

}  // namespace kith::sim
