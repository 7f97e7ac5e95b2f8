// Precompiled, for targets in which most files use MessagePack.
#include <msgpack.hpp>

#include "base/pch/std_pch.h"
