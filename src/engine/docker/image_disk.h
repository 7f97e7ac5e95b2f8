#pragma once

#include <cstdint>
#include <string>

namespace kith {

/// What an engine's /info says about where its images are.
struct ImageStore {
  std::string root_dir;                ///< Docker's data-root
  bool containerd = false;             ///< the containerd image store, which ignores data-root
  std::string containerd_socket = {};  ///< empty: an older engine does not say
  std::string system_config = "/etc/containerd/config.toml";
};

struct ImageDisk {
  std::string dir;
  uint64_t free = UINT64_MAX;  ///< bytes; the maximum if unknown
};

/// Reads files, and blocks on a hung mount.
[[nodiscard]] ImageDisk measure_image_disk(const ImageStore& store);

}  // namespace kith
