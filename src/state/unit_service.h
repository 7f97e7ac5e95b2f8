#pragma once

// Whether a service stands for a protected host. Code that only walks a unit's projects or items
// need not ask: any other service has an empty unit.

#include "state/in_place.h"
#include "state/service_spec.h"

namespace kith {

[[nodiscard]] inline bool is_unit(const ServiceSpec& spec) {
  return spec.labels.contains(kInPlaceLabel);
}

[[nodiscard]] inline const HostUnit& unit_or_empty(const HostUnit* unit) {
  static const HostUnit kEmpty;
  return unit != nullptr ? *unit : kEmpty;
}
[[nodiscard]] inline const HostUnit& unit_or_empty(const ServiceSpec& spec) {
  return unit_or_empty(spec.unit.get());
}
[[nodiscard]] inline const HostUnit& unit_or_empty(const CopyPolicy& policy) {
  return unit_or_empty(policy.unit.get());
}

}  // namespace kith
