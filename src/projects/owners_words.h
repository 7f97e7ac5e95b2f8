#pragma once

// kith runs a protected host as the service `host-nas_containers` of the project `host-nas`, so the
// sentences about services have those names. Whatever shows one to the owner passes it through
// here.

#include <span>
#include <string>
#include <string_view>

namespace kith {

/// Whether it is HostUnit::service of some unit.
[[nodiscard]] bool is_unit_service(std::string_view name);
/// `nas's projects` for `host-nas`.
[[nodiscard]] std::string projects_of_unit(std::string_view unit);

/// `host-nas_containers.1 waits` becomes `nas's projects wait`, and a command in backticks becomes
/// the one for a protected host. A bare `host-nas` could be any project's name, so it is replaced
/// only if it is among `units`, or if the text also has its service. Other text stays as it is.
[[nodiscard]] std::string in_owners_words(std::string text,
                                          std::span<const std::string> units = {});

}  // namespace kith
