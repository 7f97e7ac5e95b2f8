#pragma once

#include <functional>
#include <map>
#include <string>

#include "copier/tree/files.h"
#include "copier/tree/manifest.h"

namespace kith::copier {

/// Adds a file to those that a kept copy names for people.
void count_file(KeptCopy& kept, const std::string& path);

/// Saves the files that a kept copy shares with a standby, before a round changes or removes them.
/// Those are the files with an origin in the manifest.
class Keeper {
 public:
  /// Below the kept files: sparse files that hold only the blocks which differed.
  static constexpr const char* kBlocksFolder = ".kith-blocks";

  /// What happens to a file whose copy would leave the disk too full.
  enum class WithoutRoom : uint8_t {
    kSkip,        ///< the kept copy expires anyway
    kKeepBlocks,  ///< of a repair: the primary has all the other blocks
    kRefuse,
  };

  /// Tries to free that many bytes of the disk, and gives what it has freed.
  using MakeRoom = std::function<int64_t(int64_t)>;

  /// The files go to `kStagedKept` in the staging folder `stage`. `counts`: they are those that the
  /// kept copy names as differing.
  Keeper(KeptCopy kept, int root, std::string stage, WithoutRoom rule, bool counts,
         MakeRoom make_room);

  [[nodiscard]] bool wants(const Manifest::Known& known) const {
    return !known.origin.empty() || by_blocks_.contains(known.stamp.inode);
  }
  /// `base`: the file as it was before the round, or -1.
  [[nodiscard]] Status before_removal(const std::string& path, const Manifest::Known& known,
                                      int base);
  [[nodiscard]] Status before_write(const std::string& path, const Manifest::Known& known, int base,
                                    uint64_t offset, uint64_t length);
  /// With what was saved so far.
  [[nodiscard]] const KeptCopy& kept() const { return kept_; }
  [[nodiscard]] bool has_changed() const { return kept_ != before_; }
  [[nodiscard]] Status sync() const;

 private:
  [[nodiscard]] Status save(const std::string& path, const Manifest::Known& known, int base,
                            bool removed);

  KeptCopy before_;
  KeptCopy kept_;
  std::string stage_;
  WithoutRoom rule_;
  bool counts_;
  MakeRoom make_room_;
  int64_t room_;
  Fd into_;
  std::map<uint64_t, std::string> by_blocks_;  ///< origins, by inode
};

constexpr const char* kStagedKept = "kept";

}  // namespace kith::copier
