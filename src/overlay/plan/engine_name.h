#pragma once

// Docker's network behind an overlay has the overlay's name. On a host where a Compose project
// already has a network of that name, it gets a suffix.

#include <string>
#include <string_view>

namespace kith {

constexpr std::string_view kEngineNameSuffix = ".kith-overlay";

[[nodiscard]] inline std::string engine_network_name(std::string overlay, bool suffixed) {
  if (suffixed) overlay += kEngineNameSuffix;
  return overlay;
}

[[nodiscard]] inline std::string overlay_name(std::string_view engine_name) {
  if (engine_name.ends_with(kEngineNameSuffix)) engine_name.remove_suffix(kEngineNameSuffix.size());
  return std::string(engine_name);
}

}  // namespace kith
