// Precompiled, for test programs in which most files use JSON.
#include <doctest/doctest.h>

#include "base/pch/json_pch.h"
