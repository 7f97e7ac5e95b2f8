#pragma once

// Compares two trees on different hosts by each file's path, size and modification time. Neither
// needs a manifest.

#include <string>
#include <vector>

#include "copier/tree/root.h"

namespace kith::copier {

/// The files and symbolic links of a tree that nothing writes to, in pieces.
class FileList {
 public:
  static constexpr size_t kPiece = 256 * 1024;  ///< bytes; the last op may reach beyond

  explicit FileList(Root root) : root_(std::move(root)) {}

  /// Encoded ops. Empty after the last piece.
  [[nodiscard]] Result<Bytes> next();

 private:
  Root root_;
  std::vector<std::string> pending_ = {""};
};

/// Those of the listed files that a tree does not have in that version.
struct UnmatchedFiles {
  struct Some {
    int64_t count = 0;
    std::string example = {};  ///< a path for people
  };
  Some missing = {};
  Some changed = {};

  void operator+=(const UnmatchedFiles& more);
};

/// `piece`: of another host's FileList.
[[nodiscard]] Result<UnmatchedFiles> match_files(const Root& root, ByteView piece);

}  // namespace kith::copier
