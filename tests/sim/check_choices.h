#pragma once

#include "check_unit.h"

namespace kith::sim {

/// The checker `choices`: README.md.
[[nodiscard]] std::unique_ptr<Checker> check_choices(const FakeCopiers& copiers,
                                                     const UnitHost::Fleet& fleet,
                                                     const Wishes& wishes, const UnitChecker& unit);

}  // namespace kith::sim
