#pragma once

// Keeps other users from an item as the folders above its original do: README.md, "Other users".

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "copier/copy_host.h"
#include "copier/parents.h"

namespace kith::copier {

/// Of a standby: closes a parent folder if it can, and notes what is left for a promotion to do.
void note_parents(CopyHost& host, const StorageItem& item, const ParentFolders& source);
/// What is left for a promotion to match. Empty: this host's folders keep the same users out.
[[nodiscard]] ParentFolders parents_to_match(const StorageItem& item, const ParentFolders& source);

/// The top folders of copies that are about to take their places, or their single files, and the
/// folders above those.
class CopyTops {
 public:
  /// `staged`: the folders of definitions that are not in the ledger yet.
  explicit CopyTops(const CopyHost& host, std::vector<std::string> staged = {})
      : host_(host), folders_(std::move(staged)) {}

  /// What a promotion would have to close, and a user may not expect. With the `chmod`; or empty.
  /// `fails_over`: nobody will be asked then.
  [[nodiscard]] std::string exposure(const StorageItem& item, bool fails_over);
  /// Before those copies take their places: closes what would show them to other users, and opens
  /// a top again whose parent folders keep those users out. A failure is only logged.
  void keep_private(const Items& items);

  /// For a restore of the tree at `path`: the folder that its user has to close, as in `exposure`.
  /// `source`: as from `parents_to_match`.
  [[nodiscard]] std::string exposure(const StorageItem& item, const std::string& path, bool file,
                                     const ParentFolders& source);
  /// Closes or opens only the top. Unless `is_new`, it closes none that a container could notice.
  void adjust(const StorageItem& item, const std::string& path, bool file,
              const ParentFolders& source, bool is_new = true);

 private:
  [[nodiscard]] ParentFolders noted(const StorageItem& item) const;
  /// Those that `adjust` cannot close unnoticed.
  [[nodiscard]] std::vector<Opening> left_open(const StorageItem& item, const std::string& path,
                                               bool file, const ParentFolders& source);
  [[nodiscard]] std::vector<Opening> left_open(const StorageItem& item);
  [[nodiscard]] bool container_passes(const std::string& folder);
  [[nodiscard]] bool may_close(const StorageItem& item);
  void read_definitions();

  const CopyHost& host_;
  std::vector<std::string> folders_;
  bool read_ = false;
  std::set<std::string> compose_paths_;  ///< the projects' folders, and files that Compose reads
  std::set<std::string> mounted_;
};

}  // namespace kith::copier
