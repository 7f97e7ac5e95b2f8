#pragma once

#include <string>

#include "compose/node.h"

namespace kith::compose {

/// Puts what `over` says over `base`, by Compose's rules: groups of keys are joined, lists are put
/// one behind the other, commands and tests replaced; what is one thing in two spellings (a port, a
/// mount's target, a variable's name) stands once. `pattern` is the path of both, `*` for a
/// service's name: empty for whole files, `services.*` for services.
void merge(Node& base, const Node& over, const std::string& pattern);

/// Removes the values tagged `!reset`, which `merge` keeps so that they apply to later merges too.
void drop_resets(Node& node);

/// For a service that is extended: what it depends on may not be part of the extending project.
void make_dependencies_optional(Node& service);

}  // namespace kith::compose
