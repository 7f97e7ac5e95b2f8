#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.h"

namespace kith {

/// The ID of the key that a SecureChannel's client uses. Nothing until enough of its first bytes
/// are there. It is not authenticated yet.
[[nodiscard]] std::optional<uint64_t> key_id_of_hello(ByteView first_bytes);

}  // namespace kith
