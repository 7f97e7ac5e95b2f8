#include "volumes/copier/left_volumes.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "volumes/tree/files.h"

namespace kith::volumes {
namespace {

constexpr const char* kLeftVolumes = "/kith-left/";

std::string data_folder(const std::string& docker_root, const StorageItem& item) {
  return docker_root + "/volumes/" + item.name + "/_data";
}

Status shelter(const std::string& docker_root, const StorageItem& item) {
  const std::string place = data_folder(docker_root, item);
  std::error_code shows_below;
  if (std::filesystem::is_symlink(place, shows_below)) return {};
  // A crash may have come between the rename and the link.
  if (Status back = unshelter(docker_root, item); !back || identity_of(place).empty()) return back;
  (void)mkdir((docker_root + kLeftVolumes).c_str(), 0700);
  if (Status moved = move_folder(place, docker_root + kLeftVolumes + item.name); !moved)
    return moved;
  if (symlink(("../.." + (kLeftVolumes + item.name)).c_str(), place.c_str()) == 0)
    return sync_folder(parent_of(place));
  Status failed = errno_fault("create", place);
  (void)unshelter(docker_root, item);
  return failed;
}

}  // namespace

Items sheltered_volumes(const std::string& docker_root) {
  Items out;
  if (const auto folder = open_root(docker_root + kLeftVolumes))
    (void)each_name(folder->get(), [&](const char* name) {
      return out.push_back({StorageItem::Kind::kVolume, name}), Status{};
    });
  return out;
}

Status unshelter(const std::string& docker_root, const StorageItem& item) {
  const std::string sheltered = docker_root + kLeftVolumes + item.name;
  if (!is_volume(item) || identity_of(sheltered).empty()) return {};
  const std::string place = data_folder(docker_root, item);
  (void)unlink(place.c_str());
  (void)mkdir(parent_of(place).c_str(), 0701);
  Status moved = move_folder(sheltered, place);
  (void)rmdir((docker_root + kLeftVolumes).c_str());
  return moved;
}

Status shelter_left_volumes(CopyHost& host) {
  const std::string root = parent_of(host.places.folder());
  Items items = sheltered_volumes(root);
  std::ranges::copy_if(host.links.left(), std::back_inserter(items), is_volume);
  Status out;
  for (const StorageItem& item : items) {
    const ItemLocks::Hold hold = host.locks.hold({item}, nullptr);
    // Newer orders or a job may have come meanwhile.
    const bool left = std::ranges::count(host.links.left(), item) != 0 &&
                      host.ledger.find(item).value_or(Copy{}).role != CopyRole::kStandby;
    if (Status done = left ? shelter(root, item) : unshelter(root, item); !done) out = done;
  }
  return out;
}

}  // namespace kith::volumes
