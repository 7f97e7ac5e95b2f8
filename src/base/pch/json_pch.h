// Precompiled, for targets in which most files use JSON.
#include <nlohmann/json.hpp>

#include "base/pch/std_pch.h"
