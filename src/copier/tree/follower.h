#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "copier/tree/block_hashes.h"
#include "copier/tree/keeper.h"
#include "copier/tree/root.h"

namespace kith::copier {

/// kConflict: another program has touched the standby copy. The next connection repairs it.
[[nodiscard]] tl::unexpected<Error> changed_by_others();

/// Changes a standby's manifest as the ops of one round will change its tree, without reading a
/// file. Its digest then shows whether the round leads to the primary's capture.
class Follower {
 public:
  /// `keeper` hears of all content that is lost; it may be null. All three must outlive this.
  Follower(Manifest& manifest, const Root& root, Keeper* keeper);

  /// Call it before the op is applied. Fails if a file that the op builds on has another stamp.
  [[nodiscard]] Status put(const Op& op);
  /// Before any op but a file's blocks. `written`: that file, if it has been applied already.
  void close_file(const std::optional<struct stat>& written = {});
  /// While nothing has been applied: the file that the round has put at `path`, as it was before.
  [[nodiscard]] Fd open_base(const std::string& path, const Manifest::Known& known) const;
  /// While nothing has been applied: checks again the files that the round builds on.
  [[nodiscard]] Status check_bases() const;
  /// Once all has been applied: records the new stamps. They show a write only from the next tick.
  [[nodiscard]] Status stamp();

 private:
  using Known = Manifest::Known;
  struct File {
    std::string path;
    Entry entry;
    std::optional<Known> before;
    BlockHashes stored;
    uint64_t resized_from = 0;  ///< the first chunk that changes even without an op
    uint64_t chunk = 0;
    Hashes old = {};  ///< of `chunk`
    Hashes hashes = {};
  };

  [[nodiscard]] Status build_on(const std::string& path, const Known& known);
  [[nodiscard]] Status put_entry(const Op& op);
  [[nodiscard]] Status move(const std::string& from, const std::string& to);
  [[nodiscard]] Status write(const Op& op);
  [[nodiscard]] Status overwrite(uint64_t offset, uint64_t length);
  void load_chunk();
  void advance_to(uint64_t chunk);

  Manifest& manifest_;
  const Root& root_;
  Keeper* keeper_;
  Manifest::Visit erased_;
  std::optional<File> file_;
  std::optional<std::string> made_;  ///< the folder that was used last
  std::vector<std::pair<std::string, struct stat>> bases_;
  std::map<uint64_t, std::string> moved_from_;  ///< by inode
};

}  // namespace kith::copier
