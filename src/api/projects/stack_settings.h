#pragma once

#include <map>
#include <optional>
#include <string>

#include "api/validate/service_validate.h"
#include "cluster/cluster.h"
#include "state/protection.h"

namespace kith {

/// The settings of the protected stacks. Every spec that a client posts passes through them.
class StackSettings {
 public:
  explicit StackSettings(const Cluster& cluster);

  /// Null: it is not protected.
  [[nodiscard]] const Protection* find(const std::string& stack) const;
  /// For a dry run.
  void assume(const std::string& stack, Protection protection);

  /// Passes a refusal on.
  [[nodiscard]] Answer<CheckedSpec> apply(Answer<CheckedSpec> checked) const;

 private:
  const Cluster& cluster_;
  std::map<std::string, Protection> settings_;
};

/// kConflict if a service with this spec would run while an operation holds its project.
[[nodiscard]] Status may_start(const Cluster& cluster, const std::string& spec_json);

}  // namespace kith
