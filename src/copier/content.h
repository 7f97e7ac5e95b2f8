#pragma once

// Which files a primary copy consists of, after its owner has replaced, renamed or moved it:
// docs/design/volumes.md.

#include <string>

#include "copier/copy_host.h"

namespace kith::copier {

struct Content {
  Root root;
  std::string path;
  bool displaced = false;  ///< a container that starts now would find something else
  std::string flaw = {};
};

enum class Occasion : uint8_t {
  kCapture,
  kStart,  ///< of a task: a new folder counts even if it is empty, and errors compare the copies
};

/// Opens what the running tasks have mounted, or else what is at the item's path. If that is new,
/// the ledger gets another Copy::content first. A copy that is no primary is opened where it lies.
/// kNotFound: nothing is there, so no write can be missed.
[[nodiscard]] Result<Content> open_content(CopyHost& host, const StorageItem& item,
                                           Occasion occasion = Occasion::kCapture);

/// A path on the disk of a primary copy; empty if it is not known. Fails only if that disk is
/// missing or broken.
[[nodiscard]] Result<std::string> find_disk(CopyHost& host, const StorageItem& item,
                                            const Copy& copy);

/// Whether that disk is missing, has failed or is read-only.
[[nodiscard]] bool disk_is_lost(CopyHost& host, const StorageItem& item, const Copy& copy);

/// Its `bytes`, `written` and `files`.
[[nodiscard]] TreeSize size_of(Manifest& manifest);

}  // namespace kith::copier
