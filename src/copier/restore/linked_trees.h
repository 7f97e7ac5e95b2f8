#pragma once

// Trees that share files while a restore swaps them: src/copier/README.md. Nothing here writes to
// a file, and every folder keeps its time.

#include <cstdio>
#include <memory>
#include <set>
#include <string>

#include "copier/restore/swap.h"
#include "copier/tree/files.h"

namespace kith::copier {

/// Writes a file of texts that each end with a NUL. It has its name once it is whole, and on disk.
class TextList {
 public:
  explicit TextList(std::string path);
  void add(const std::string& text);
  [[nodiscard]] Status commit();

 private:
  std::string path_;
  std::unique_ptr<FILE, int (*)(FILE*)> draft_;
};
/// Each text in the file has `end` after it.
[[nodiscard]] Status each_text(const std::string& path,
                               const std::function<Status(const std::string&)>& each,
                               char end = '\0');

/// False if there is no such name. It follows no link.
[[nodiscard]] bool stat_beneath(int top, const std::string& path, struct stat& info);
[[nodiscard]] Status remove_beneath(int top, const std::string& path);
/// Gives the regular file at `source` below `from` the name `path` below `to`, in place of another.
[[nodiscard]] Status link_beneath(int from, const std::string& source, int to,
                                  const std::string& path);

/// Puts the item's present version of each of `lost` in the stage, where the snapshot's is missing.
[[nodiscard]] Status link_present(const Swap& swap, const std::set<std::string>& lost);
/// The same for what snapshots leave out, if the stage has the folder above. Lists that in `list`.
[[nodiscard]] Status link_excluded(const Swap& swap, const std::string& list);
/// After the swap: takes those out of the kept copy. A program that the restore does not stop may
/// have added files since they were linked, and these move to the item.
[[nodiscard]] Status unlink_excluded(const Swap& swap, const std::string& list);
/// After the swap: takes the files that are in use out of the kept copy, where the services' writes
/// would change them, and lists them in `shared`. Those in `lost` stay. Before that, it lists the
/// files that had several names in `links`.
[[nodiscard]] Status separate_kept(const Swap& swap, const std::set<std::string>& lost,
                                   const std::string& shared, const std::string& links);
/// After that: gives the kept copy its own version of each file that also has a name outside it,
/// as far as the disk has room.
[[nodiscard]] Status copy_linked_files(const std::string& kept);
/// Makes `swap.tree()` what an earlier restore has replaced: its kept copy, and the snapshot's
/// version of the files in `shared`.
[[nodiscard]] Status rebuild_replaced(const Swap& swap, const std::string& shared);
/// After that: makes one file of the names in `links` that were one. That is the old file itself,
/// if it still has a name elsewhere and is unchanged.
[[nodiscard]] Status rejoin_links(const Swap& swap, const std::string& links);

}  // namespace kith::copier
