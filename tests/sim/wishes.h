#pragma once

#include "fake_copiers.h"
#include "fake_docker.h"
#include "state/parent_rest.h"

namespace kith::sim {

/// What the owner has last asked of one project.
struct Wish {
  enum class State : uint8_t { kUp, kStopped, kDown, kRemoved };

  ComposeFile file;
  std::string app;  ///< its first name. The versions of one app migrate its data.
  State state = State::kUp;
  bool systemd = false;    ///< on the first host, a unit takes it down and up with that host
  bool anonymous = false;  ///< its image declares a volume
  bool skipped = false;
  std::set<StorageItem> deleted = {};

  size_t host = 0;  ///< where it was made, or has last had its permit
  Instant changed_at = Instant::min();
  bool settled = false;     ///< the standby has the last command's result
  bool doubtful = false;    ///< a fault may have undone that command, so the owner repeats it
  bool has_joined = false;  ///< it has been settled since it last joined the unit
  bool was_down = false;    ///< the owner has removed its containers at some time
  bool repeated = false;    ///< the owner has repeated its removal after a fault
  bool restored = false;    ///< the standby may still have the data of a later version

  [[nodiscard]] bool writes(const StorageItem& mount) const {
    return file.mounts.contains(mount) && file.mounts.at(mount);
  }
};
using Wishes = std::map<std::string, Wish>;

/// It has the folders of all projects that are not on the USB disk, and some containers mount it.
inline const StorageItem kApps{StorageItem::Kind::kPath, "/srv/apps"};
constexpr std::string_view kAppsDisk = "/srv/apps/";
/// Its rest, which belongs to no project.
inline const StorageItem kAppsFiles = rest_of({.name = "host-n1"}, kApps.name);
/// The second host's own project, which nobody has asked to protect.
inline const std::string kOwnProject = "camera";
inline const StorageItem kOwnFolder{StorageItem::Kind::kPath, "/srv/apps/camera"};

/// What a container reads or writes through that mount.
[[nodiscard]] inline StorageItem data_at(const StorageItem& mount) {
  return mount == kApps ? kAppsFiles : mount;
}
[[nodiscard]] inline StorageItem folder_of(const ComposeFile& file) {
  return {StorageItem::Kind::kPath, file.folder};
}
/// Of its folder, or of the parent that it mounts.
[[nodiscard]] inline bool lacks_a_disk(const FakeCopiers::Disk& disk, const Wish& wish) {
  return disk.lacks_disk_of(folder_of(wish.file)) ||
         (wish.file.mounts.contains(kApps) && disk.lacks_disk_of(kAppsFiles));
}
/// Of a project that is not removed.
[[nodiscard]] bool has_writer(const Wishes& wishes, const StorageItem& mount);
/// The projects that write the same data, and itself. It has removed ones too.
[[nodiscard]] std::set<std::string> writers_with(const Wishes& wishes, const std::string& project);
/// Those, and the projects whose data they read or have in a parent folder.
[[nodiscard]] std::set<std::string> needed_by(const Wishes& wishes, const std::string& project);

}  // namespace kith::sim
