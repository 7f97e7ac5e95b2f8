#pragma once

// Keeps other users from an item as the folders above its original do: README.md, "Other users".

#include <sys/stat.h>

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "volumes/copier/copy_host.h"

namespace kith::volumes {

/// Of a standby: closes a parent folder if it can, and notes what is left for a promotion to do.
void note_parents(CopyHost& host, const StorageItem& item, const ParentFolders& source);
/// What is left for the copy's top to do. Empty: this host's folders keep the same users out.
[[nodiscard]] ParentFolders parents_to_match(const StorageItem& item, const ParentFolders& source);

/// The top folders of copies that are about to take their places, or their single files.
class CopyTops {
 public:
  /// `staged`: the folders of definitions that are not in the ledger yet.
  explicit CopyTops(const CopyHost& host, std::vector<std::string> staged = {})
      : host_(host), folders_(std::move(staged)) {}

  /// Why other users would read the host's copy after its promotion, with the fix; or empty.
  [[nodiscard]] std::string exposure(const StorageItem& item);
  /// The same for the tree at `path`. `source`: as from `parents_to_match`.
  [[nodiscard]] std::string exposure(const StorageItem& item, const std::string& path, bool file,
                                     const ParentFolders& source);
  /// Closes the top if that is needed and no container can notice, and opens one again whose
  /// parent folders keep those users out. A failure must not hold up a promotion. For a top that
  /// has to lie behind a link instead, it returns what the private folder is to be like.
  [[nodiscard]] std::optional<ParentFolder> adjust(const StorageItem& item);
  [[nodiscard]] std::optional<ParentFolder> adjust(const StorageItem& item, const std::string& path,
                                                   bool file, const ParentFolders& source);

 private:
  [[nodiscard]] ParentFolders noted(const StorageItem& item) const;
  [[nodiscard]] bool may_close(const StorageItem& item, const ParentFolders& source);
  [[nodiscard]] bool may_link(const StorageItem& item);
  void read_definitions();

  const CopyHost& host_;
  std::vector<std::string> folders_;
  bool read_ = false;
  std::set<std::string> compose_paths_;  ///< the projects' folders, and files that Compose reads
  std::set<std::string> mounted_;
};

}  // namespace kith::volumes
