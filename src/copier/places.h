#pragma once

#include <string>

#include "copier/engine.h"
#include "copier/ledger.h"
#include "copier/parent_rests.h"
#include "copier/tree/root.h"

namespace kith::copier {

/// Below Docker's data folder, so that a standby copy can be renamed into a volume.
[[nodiscard]] inline std::string copies_folder(const std::string& docker_root) {
  return docker_root + "/kith-copies";
}

[[nodiscard]] inline bool is_volume(const StorageItem& item) {
  return item.kind == StorageItem::Kind::kVolume;
}

/// Where 0.4.0 and later keep a standby copy. It reads no disk. `path`: as in Copy.
[[nodiscard]] std::string usual_standby_path(const std::string& folder, const StorageItem& item,
                                             const std::string& path);

[[nodiscard]] std::string random_id();
[[nodiscard]] uint64_t random_number();

/// Where a standby copy of the item lies. `path`: where containers would find a folder.
[[nodiscard]] std::string standby_path(const std::string& folder, const StorageItem& item,
                                       const std::string& path);

/// `path`: where the copy is now. Out of its place, a single file lies in a folder of its own.
[[nodiscard]] Result<Root> open_copy(const std::string& path, const Copy& copy);

/// What becomes of the containers outside kith that have an item mounted read-only.
enum class Readers : uint8_t {
  kStay,  ///< they keep the folder that they have, also when it is renamed
  kRefuse,
};

/// Moves copies between where containers find them, the standby's place, and aside. The ledger says
/// where a copy belongs before it is moved, and a folder is recognised wherever it is, so each step
/// can be repeated after a crash. The caller holds the item.
class Places {
 public:
  /// `data_dir`: the agent's, if it is known.
  Places(std::string folder, Ledger& ledger, const Engine& engine,
         const std::string& data_dir = {});

  [[nodiscard]] const std::string& folder() const { return folder_; }
  /// Of a folder: its path without links, if kith may copy it. Of a volume: empty.
  [[nodiscard]] Result<std::string> real_path(const StorageItem& item) const;
  /// Fails if `real` is, holds or lies in Docker's data-root or kith's data_dir. The content of a
  /// volume and kith's definitions are exempt.
  [[nodiscard]] Status check_outside(const StorageItem& item, const std::string& real) const;
  [[nodiscard]] std::string standby(const StorageItem& item, const Copy& copy) const {
    return standby_path(folder_, item, copy.path);
  }
  /// The folder that a standby's Copy::above identifies. `path`: as for `standby_path`.
  [[nodiscard]] std::string above(const StorageItem& item, const std::string& path) const {
    return is_volume(item) ? folder_ : parent_of(beside_path(item, path));
  }
  /// Beside the standby: for the files that a round has yet to rename into it.
  [[nodiscard]] std::string stage(const StorageItem& item, const Copy& copy) const;
  /// Beside it too: for the files of receive/departures.h.
  [[nodiscard]] std::string departed(const StorageItem& item, const Copy& copy) const;
  /// Neither in the ledger nor on the disk yet. `real`: where containers would find a folder.
  [[nodiscard]] KeptCopy new_kept(const StorageItem& item, const std::string& real,
                                  const std::string& id) const;
  /// As `open_copy`, and a rest in its parent folder gets its holes.
  [[nodiscard]] Result<Root> open(const StorageItem& item, const std::string& path,
                                  const Copy& copy) const;
  /// As Engine::Container::mounts, but a mount in a hole of a rest does not count.
  [[nodiscard]] bool is_used_by(const Engine::Container& container, const StorageItem& item,
                                const std::string& path, bool writable) const;
  [[nodiscard]] RestPlace rest(const StorageItem& item, const std::string& path) const {
    return {ledger_, item, standby_path(folder_, item, path)};
  }
  /// Goes on with an installation or a withdrawal of a rest that was interrupted.
  [[nodiscard]] Status finish_moving(const StorageItem& item) const;
  /// Where it is now; empty if it is gone.
  [[nodiscard]] std::string locate(const StorageItem& item, const Copy& copy) const;
  /// Fails if containers would now find another folder, as after a change of a symbolic link.
  [[nodiscard]] Status check_same_place(const StorageItem& item, const Copy& copy) const;
  /// Fails while a running container has it mounted.
  [[nodiscard]] Status check_unused(const StorageItem& item, const std::string& path,
                                    Readers readers = Readers::kStay) const;
  /// Fails if a copy could not be renamed to where containers find it.
  [[nodiscard]] Status check_replaceable(const StorageItem& item, const std::string& path) const;

  /// Renames a primary to where containers find it. What is there is set aside.
  [[nodiscard]] Status install(const StorageItem& item);
  /// Sets aside what lies where containers would find a standby's item. The copy is not touched.
  [[nodiscard]] Status vacate(const StorageItem& item);
  /// Renames a standby out of the containers' reach.
  [[nodiscard]] Status withdraw(const StorageItem& item);
  enum class Why : uint8_t {
    kDiverged,
    kDamaged,   ///< it may also have rounds that the next primary lacks
    kRepair,    ///< it is damaged, and the primary has all its rounds
    kReplaced,  ///< by a restore
    kDeleted,   ///< by the owner, on another host
  };
  /// Keeps the copy's files for a user to look at, and forgets the copy. The host's own files stay
  /// where they are. `refused`: as in KeptCopy.
  [[nodiscard]] Status set_aside(const StorageItem& item, Why why = Why::kDiverged,
                                 uint64_t refused = 0);
  /// Deletes a standby's files, and forgets a copy of any role.
  [[nodiscard]] Status discard(const StorageItem& item) { return discard_all({item}); }
  /// With two writes of the ledger. It goes on after a failure, and then keeps that copy's record.
  [[nodiscard]] Status discard_all(const std::vector<StorageItem>& items);
  /// Makes an empty, unfinished standby copy.
  [[nodiscard]] Status begin_standby(const StorageItem& item, Copy copy);
  /// Leaves a marker where containers would find nothing, so that none starts on an empty folder.
  /// `holder`: the host with the data, if known. The copy is of use without it, so this cannot
  /// fail.
  void mark_absence(const StorageItem& item, const Copy& copy, const std::string& holder) const;
  void remove_marker(const StorageItem& item) const;
  [[nodiscard]] std::string marker_path(const StorageItem& item) const;
  /// Moves a standby copy of 0.2.0 or 0.3.0 into its private folder.
  [[nodiscard]] Status make_private(const StorageItem& item) const;
  /// Sets the standby copy of `inner` aside, out of the place of the folder that now includes it.
  [[nodiscard]] Status absorb(const StorageItem& inner, const StorageItem& outer);

 private:
  [[nodiscard]] Status keep(KeptCopy kept, const std::string& from);
  /// Of what is at `path`, where containers find the item.
  [[nodiscard]] Status keep_displaced(const StorageItem& item, const std::string& path,
                                      const std::string& id);
  /// Sets aside what is at `path`, if anything.
  [[nodiscard]] Status clear(const StorageItem& item, const Copy& copy, const std::string& path);
  void drop_volume(const StorageItem& item, const std::string& mountpoint) const;

  std::string folder_;
  // Without links.
  std::string docker_root_;
  std::string data_dir_;
  Ledger& ledger_;
  const Engine& engine_;
};

/// Fails if nothing is at `path` because its disk is gone. `unmounted`: as in Expectation.
[[nodiscard]] Status check_mounted(const StorageItem& item, const std::string& path,
                                   const std::string& unmounted);

/// Whether the copy has been a primary on a disk that is not mounted now.
[[nodiscard]] bool lacks_its_disk(const StorageItem& item, const Copy& copy);

/// Why a copy that the ledger knows cannot be used.
[[nodiscard]] tl::unexpected<Error> gone(const StorageItem& item);

}  // namespace kith::copier
