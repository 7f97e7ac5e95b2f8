#pragma once

#include <optional>
#include <string_view>

#include "state/service_spec.h"

namespace kith {

/// The length of the lease of a majority service with standby copies.
constexpr const char* kLeaseLabel = "io.kith.lease";

/// Nothing without the label, or if it holds no time.
[[nodiscard]] inline std::optional<Duration> labelled_lease(const ServiceSpec& spec) {
  const auto at = spec.labels.find(kLeaseLabel);
  return at == spec.labels.end() ? std::nullopt : duration_from(at->second);
}

}  // namespace kith
