#pragma once

#include <string>

#include "report/entries.h"

namespace kith {

/// The event in a Docker user's words, from its codes and attributes. It is `event.text` if that
/// needs no others.
[[nodiscard]] std::string event_summary(const ClusterEvent& event);

}  // namespace kith
