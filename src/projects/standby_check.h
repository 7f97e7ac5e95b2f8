#pragma once

// Whether a host could be a project's standby, judged before anything is copied. Pure.

#include <string>
#include <vector>

#include "state/copies.h"
#include "state/protection.h"
#include "state/storage.h"

namespace kith {

/// One volume, bind source or device of a project.
struct ProjectMount {
  StorageItem item;
  std::string shown;    ///< `./db`, `redis:/data`
  std::string service;  ///< the first that uses it
  MountRole role = MountRole::kData;
  bool remote = false;      ///< a volume that any host can mount
  StorageFacts facts = {};  ///< on the primary
  bool creatable = true;    ///< Docker creates it where it is missing
  bool mounted = true;      ///< false: it is copied as the project's folder

  [[nodiscard]] bool shared() const { return remote || facts.presence == Presence::kShared; }
  [[nodiscard]] bool copied() const { return role == MountRole::kData && !shared(); }
};

struct DataHost {
  std::string name;
  std::string architecture = {};
  std::map<StorageItem, StorageFacts> items = {};
  std::vector<StorageItem> copies = {};  ///< that its copier keeps, for any project
  size_t most_copies = kMaxCopiedItems;
};

/// What no choice of a standby would fix. One line each, with its fix.
[[nodiscard]] std::vector<std::string> primary_refusals(const std::vector<ProjectMount>& mounts,
                                                        const DataHost& primary);
[[nodiscard]] std::vector<std::string> standby_refusals(const std::vector<ProjectMount>& mounts,
                                                        const DataHost& primary,
                                                        const DataHost& standby);
/// Whether rounds would write to an SD card or eMMC there.
[[nodiscard]] bool wears_flash(const std::vector<ProjectMount>& mounts, const DataHost& host);

}  // namespace kith
