#pragma once

namespace kith {

/// Follows every suggestion to remove a service.
inline constexpr const char* kRemovalDeletes =
    "Removing a service deletes its anonymous volumes, such as an image's VOLUME; named volumes "
    "and bind mounts stay";

}  // namespace kith
