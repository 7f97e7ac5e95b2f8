// Precompiled, for test programs.
#include <doctest/doctest.h>

#include <filesystem>
#include <sstream>

#include "base/pch/std_pch.h"
