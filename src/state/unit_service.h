#pragma once

// Whether a service stands for a protected host. Code that only walks a unit's projects or items
// need not ask: any other service has an empty unit.

#include "state/in_place.h"
#include "state/service_spec.h"

namespace kith {

[[nodiscard]] inline bool is_unit(const ServiceSpec& spec) {
  return spec.labels.contains(kInPlaceLabel);
}

/// It parses the label. Prefer the service's CopyPolicy where there is one.
[[nodiscard]] inline HostUnit unit_or_empty(const ServiceSpec& spec) {
  return host_unit_in(spec.labels).value_or(HostUnit{});
}

[[nodiscard]] inline const HostUnit& unit_or_empty(const CopyPolicy& policy) {
  static const HostUnit kEmpty;
  return policy.unit ? *policy.unit : kEmpty;
}

}  // namespace kith
