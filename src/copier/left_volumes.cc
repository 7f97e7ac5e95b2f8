#include "copier/left_volumes.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "copier/restore/swap.h"
#include "copier/tree/files.h"

namespace kith::copier {
namespace {

constexpr const char* kLeftVolumes = "/kith-left/";

std::string data_folder(const std::string& docker_root, const StorageItem& item) {
  return docker_root + "/volumes/" + item.name + "/_data";
}

bool is_link(const std::string& path) {
  std::error_code missing;
  return std::filesystem::is_symlink(path, missing);
}

/// In one step, so that no sender and no container finds the volume missing. Older ZFS cannot.
bool exchange_names(const std::string& one, const std::string& other) {
  return renameat2(AT_FDCWD, one.c_str(), AT_FDCWD, other.c_str(), RENAME_EXCHANGE) == 0;
}

Status sync_parents(const std::string& one, const std::string& other) {
  const Status synced = sync_folder(parent_of(one));
  return synced ? sync_folder(parent_of(other)) : synced;
}

Status shelter(const std::string& docker_root, const StorageItem& item) {
  const std::string place = data_folder(docker_root, item);
  if (is_link(place)) return {};
  // A crash may have come between the rename and the link.
  if (Status back = unshelter(docker_root, item); !back || identity_of(place).empty()) return back;
  (void)mkdir((docker_root + kLeftVolumes).c_str(), 0700);
  const std::string sheltered = docker_root + kLeftVolumes + item.name;
  const std::string text = "../.." + (kLeftVolumes + item.name);
  if (symlink(text.c_str(), sheltered.c_str()) != 0) return errno_fault("create", sheltered);
  if (exchange_names(place, sheltered)) return sync_parents(place, sheltered);
  (void)unlink(sheltered.c_str());
  if (Status moved = move_folder(place, sheltered); !moved) return moved;
  if (symlink(text.c_str(), place.c_str()) == 0) return sync_folder(parent_of(place));
  Status failed = errno_fault("create", place);
  (void)unshelter(docker_root, item);
  return failed;
}

/// Whether it is ordered, and neither a promotion nor a restore has yet to rename it.
bool needs_shelter(const CopyHost& host, const StorageItem& item) {
  const auto restores = [&](const Replacement& one) {
    return std::ranges::count(one.swaps, item, &Swap::item) != 0;
  };
  const Copy copy = host.ledger.find(item).value_or(Copy{});
  return std::ranges::count(host.links.left(), item) != 0 && copy.role != CopyRole::kStandby &&
         host.places.locate(item, copy) != host.places.standby(item, copy) &&
         !host.ledger.ask([&](const LedgerState& state) {
           return std::ranges::any_of(state.replacements, restores);
         });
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
  const std::string place = data_folder(docker_root, item);
  if (!is_volume(item) || !name_exists(sheltered)) return {};
  Status done;
  if (!is_link(sheltered) && is_link(place) && exchange_names(place, sheltered))
    done = sync_parents(place, sheltered);
  if (is_link(sheltered)) {
    (void)unlink(sheltered.c_str());
  } else {
    (void)unlink(place.c_str());
    (void)mkdir(parent_of(place).c_str(), 0701);
    done = move_folder(sheltered, place);
  }
  (void)rmdir((docker_root + kLeftVolumes).c_str());
  return done;
}

Status shelter_left_volumes(CopyHost& host) {
  const std::string root = parent_of(host.places.folder());
  Items items = sheltered_volumes(root);
  std::ranges::copy_if(host.links.left(), std::back_inserter(items), is_volume);
  Status out;
  for (const StorageItem& item : items) {
    const std::string place = data_folder(root, item);
    // The lock would end a link that receives it.
    if (needs_shelter(host, item) ? is_link(place) : !name_exists(root + kLeftVolumes + item.name))
      continue;
    const ItemLocks::Hold hold = host.locks.hold({item}, nullptr);
    // Newer orders or a job may have come meanwhile.
    const bool shelters = needs_shelter(host, item);
    if (shelters && !host.places.check_unused(item, place, Readers::kRefuse)) continue;
    if (Status done = shelters ? shelter(root, item) : unshelter(root, item); !done) out = done;
  }
  return out;
}

}  // namespace kith::copier
