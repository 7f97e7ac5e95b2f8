#pragma once

// CopyRank::decisions counts two things: docs/design/volumes.md. Its millions are the term, and the
// rest counts commands and handovers.

#include <cstdint>

#include "state/lineage.h"

namespace kith {

/// What a primary adds to its decisions when it serves under a lease while another copy's host is
/// down.
constexpr uint64_t kTermDecisions = 1'000'000;

[[nodiscard]] constexpr uint64_t term_in(uint64_t decisions) {
  return decisions / kTermDecisions;
}
[[nodiscard]] constexpr uint64_t commands_in(uint64_t decisions) {
  return decisions % kTermDecisions;
}

/// Whether `later` was promoted from the branch that `earlier` is still on.
[[nodiscard]] inline bool took_over_from(const Copy& later, const Copy& earlier) {
  const std::vector<Branch>& branches = later.lineage.branches;
  for (size_t i = 1; i < branches.size(); ++i)
    if (branches[i].id == earlier.lineage.branch()) return true;
  return false;
}

}  // namespace kith
