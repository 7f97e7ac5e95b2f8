#pragma once

#include <string>

#include "volumes/copier/engine.h"
#include "volumes/copier/ledger.h"
#include "volumes/tree/ops.h"

namespace kith::volumes {

/// Below Docker's data folder, so that a standby copy can be renamed into a volume.
[[nodiscard]] inline std::string copies_folder(const std::string& docker_root) {
  return docker_root + "/kith-copies";
}

[[nodiscard]] std::string random_id();
[[nodiscard]] uint64_t random_number();

/// Where a standby copy of the item lies. `path`: where containers would find a folder.
[[nodiscard]] std::string standby_path(const std::string& folder, const StorageItem& item,
                                       const std::string& path);

/// Moves copies between where containers find them, the standby's place, and aside. The ledger says
/// where a copy belongs before it is moved, and a folder is recognised wherever it is, so each step
/// can be repeated after a crash. The caller holds the item.
class Places {
 public:
  Places(std::string folder, Ledger& ledger, const Engine& engine)
      : folder_(std::move(folder)), ledger_(ledger), engine_(engine) {}

  [[nodiscard]] const std::string& folder() const { return folder_; }
  /// Of a folder: its path without links, if kith may copy it. Of a volume: empty.
  [[nodiscard]] Result<std::string> real_path(const StorageItem& item) const;
  [[nodiscard]] std::string standby(const StorageItem& item, const Copy& copy) const {
    return standby_path(folder_, item, copy.path);
  }
  /// Where it is now; empty if it is gone.
  [[nodiscard]] std::string locate(const StorageItem& item, const Copy& copy) const;
  /// Fails if containers would now find another folder, as after a change of a symbolic link.
  [[nodiscard]] Status check_same_place(const StorageItem& item, const Copy& copy) const;
  /// Fails while a running container has it mounted.
  [[nodiscard]] Status check_unused(const StorageItem& item, const std::string& path) const;
  /// Fails if a copy could not be renamed to where containers find it.
  [[nodiscard]] Status check_replaceable(const StorageItem& item, const std::string& path) const;

  /// Renames a primary to where containers find it. What is there is set aside.
  [[nodiscard]] Status install(const StorageItem& item);
  /// Renames a standby out of the containers' reach.
  [[nodiscard]] Status withdraw(const StorageItem& item);
  /// Keeps the copy's files for a user to look at, and forgets the copy.
  [[nodiscard]] Status set_aside(const StorageItem& item, bool damaged = false);
  /// Deletes a standby's files, and forgets a copy of any role.
  [[nodiscard]] Status discard(const StorageItem& item);
  /// Makes an empty, unfinished standby copy.
  [[nodiscard]] Status begin_standby(const StorageItem& item, Copy copy);

 private:
  [[nodiscard]] Status keep(const StorageItem& item, const std::string& real,
                            const std::string& from, bool diverged, bool damaged = false);
  void drop_volume(const StorageItem& item, const std::string& mountpoint) const;

  std::string folder_;
  Ledger& ledger_;
  const Engine& engine_;
};

/// Why a copy that the ledger knows cannot be used.
[[nodiscard]] tl::unexpected<Error> gone(const StorageItem& item);

}  // namespace kith::volumes
