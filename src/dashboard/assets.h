#pragma once

#include <span>
#include <string_view>

#include "base/bytes.h"

namespace kith {

/// A file of the web client.
struct Asset {
  std::string_view name;
  std::string_view content_type;
  ByteView plain;
  ByteView gzipped;
};

// bundle.py generates the definitions from web/.
[[nodiscard]] std::span<const Asset> dashboard_assets();
/// A hash of all files.
[[nodiscard]] std::string_view dashboard_build();

}  // namespace kith
