#pragma once

#include <string>

#include "node/edits/edit.h"
#include "node/store/catalog.h"
#include "state/ingress.h"

namespace kith {

// Ports of every host, as an edit of a service has them.

/// The spec with a port for each that names none.
[[nodiscard]] Result<std::string> with_free_ports(const std::string& spec_json,
                                                  const Catalog& catalog, const OwnPorts& own);
/// Refused if one of its ports is kith's own, or, in Swarm's words, another service's. `before`:
/// what it was; null: it is new. A port that it had already stays, unless an elder has it.
[[nodiscard]] Status check_ports(const ServiceDoc& service, const ServiceDoc* before,
                                 const Catalog& catalog, const OwnPorts& own);

/// The edit that has to come first if this one publishes a port of every host.
[[nodiscard]] std::optional<CreateNetwork> needs_ingress(const Edit& edit, const Catalog& catalog);

/// One line for each port that a service asks for and an elder has: both were made on two sides of
/// a split.
[[nodiscard]] std::vector<std::string> lost_ports(const Catalog& catalog);

}  // namespace kith
