#include "copier/tree/touched.h"

#include <fcntl.h>
#include <unistd.h>

namespace kith::copier {

Status Touched::put(const Op& op) {
  if (op.writes_blocks()) return {};
  Tree& tree = trees_[op.item];
  const bool can_be_opened = op.has_entry() && (op.entry.kind == Entry::Kind::kFile ||
                                                op.entry.kind == Entry::Kind::kFolder);
  tree.all =
      tree.all || tree.names.size() > kMaxNames || (!can_be_opened && op.kind != Op::Kind::kRemove);
  if (tree.all) return {};
  can_be_opened ? (void)tree.names.insert(op.path) : (void)tree.names.erase(op.path);
  if (op.kind != Op::Kind::kPut || op.entry.kind == Entry::Kind::kFolder)
    tree.names.insert(split_path(op.path).first);
  return {};
}

Status Touched::sync(const std::vector<Root>& roots) const {
  for (const auto& [item, tree] : trees_) {
    const int root = roots.at(item).fd.get();
    if (tree.all) {
      if (syncfs(root) != 0) return errno_fault("sync", "the copy");
      continue;
    }
    // With all writes begun first, one commit of the file system's journal covers them.
    for (const bool waits : {false, true})
      for (const std::string& path : tree.names) {
        const auto [above, name] = split_path(path);
        const Fd folder = open_beneath(root, above);
        const Fd fd = folder ? open_file(folder.get(), name.empty() ? "." : name) : Fd();
        if (!fd && vanished()) continue;  // with a folder above it
        if (!fd || (waits && fsync(fd.get()) != 0)) return errno_fault("sync", "/" + path);
        if (!waits) (void)sync_file_range(fd.get(), 0, 0, SYNC_FILE_RANGE_WRITE);
      }
  }
  return {};
}

}  // namespace kith::copier
