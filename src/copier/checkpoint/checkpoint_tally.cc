#include "copier/checkpoint/checkpoint_tally.h"

#include <algorithm>

namespace kith::copier {

void CheckpointTally::note(const Op& op) {
  constexpr int64_t kMostPaths = 1 << 16;
  if (!exact_ || op.path.empty()) return;
  Finder finder(tree_);
  // An op may create the folders above its path, and changes the ctime of the last one.
  for (std::string path = op.path; !path.empty(); path = split_path(path).first) {
    const bool added = paths_.insert(path).second;
    if (!added && path != op.path) break;
    const auto name = finder.find(path);
    if (!name) return lose_track();
    if (!*name) continue;
    const struct stat& info = (*name)->info;
    if (added) before_.add(path, info);
    // These change other names too.
    const bool stays_folder = op.has_entry() && op.entry.kind == Entry::Kind::kFolder;
    if (S_ISDIR(info.st_mode) ? path == op.path && !stays_folder : info.st_nlink > 1)
      return lose_track();
  }
  const bool plain = op.has_entry() ? op.entry.kind != Entry::Kind::kHardLink
                                    : op.kind == Op::Kind::kRemove || op.kind == Op::Kind::kKeep;
  if (!plain || std::ssize(paths_) > std::min(kMostPaths, size_.names / 4)) lose_track();
}

Result<TreeSize> CheckpointTally::finish() const {
  if (!exact_) return measure(tree_);
  TreeSize out = size_;
  out.bytes -= before_.bytes;
  out.allocated -= before_.allocated;
  out.names -= before_.names;
  out.files -= before_.files;
  out.stamps -= before_.stamps;
  Finder finder(tree_);
  for (const std::string& path : paths_) {
    const auto name = finder.find(path);
    if (!name) return fail(name.error());
    if (*name) out.add(path, (*name)->info);
  }
  return out;
}

}  // namespace kith::copier
