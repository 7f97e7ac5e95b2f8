#pragma once

namespace kith {

/// A service label: the host name of its first replica, unless the spec has one. Unlike the spec's
/// field, it can be added without a restart.
constexpr const char* kHostNameLabel = "kith.hostname";

}  // namespace kith
