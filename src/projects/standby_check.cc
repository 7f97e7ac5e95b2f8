#include "projects/standby_check.h"

#include <algorithm>
#include <array>

#include "base/shell_word.h"
#include "base/size_text.h"
#include "state/copies.h"

namespace kith {
namespace {

using Refusals = std::vector<std::string>;

/// The copier checks these again by their magic numbers.
constexpr auto kStandbyFileSystems =
    std::to_array<std::string_view>({"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs"});
/// A standby needs a tenth more than the data, for its journal and manifest.
constexpr int64_t kRoomDivisor = 10;

StorageFacts facts_on(const DataHost& host, const ProjectMount& mount) {
  const auto at = host.items.find(mount.item);
  return at == host.items.end() ? StorageFacts{} : at->second;
}

bool has_copy(const DataHost& host, const ProjectMount& mount) {
  return std::ranges::count(host.copies, mount.item) != 0;
}

bool has_content(Presence presence) {
  return presence == Presence::kData || presence == Presence::kFile;
}

std::string or_exclude(const ProjectMount& mount, const std::string& inner = {}) {
  return ", or leave it out with --exclude " +
         shell_word(inner.empty() || mount.mounted ? mount.shown : mount.shown + "/" + inner);
}

void check_disks(const std::vector<ProjectMount>& mounts, const DataHost& host, Refusals& out) {
  size_t copies = host.copies.size();
  for (const ProjectMount& mount : mounts) {
    if (!mount.copied()) continue;
    if (!has_copy(host, mount)) ++copies;
    const StorageFacts facts = facts_on(host, mount);
    const std::string subject = mount.shown + " on " + host.name;
    if (facts.presence == Presence::kSlow)
      out.push_back("The file system of " + subject + " does not answer. Repair its mount");
    else if (facts.presence == Presence::kShared)
      out.push_back(subject + " is a network share, which may be lost with the host that has it " +
                    "locally. Unmount it so that kith can keep a copy there" + or_exclude(mount));
    else if (!facts.disk.type.empty() &&
             std::ranges::count(kStandbyFileSystems, facts.disk.type) == 0)
      out.push_back(subject + " is on " + facts.disk.type +
                    ", and standby copies need ext4, XFS, Btrfs or ZFS. Put it on one of those" +
                    or_exclude(mount));
    else if (!facts.mount.empty() && facts.mount == mount.item.name)
      out.push_back(subject +
                    " is a mount point, and kith keeps a copy beside its folder. Bind a " +
                    "folder inside it" + or_exclude(mount));
    else if (!facts.disk.inner_mount.empty())
      out.push_back(
          subject + " has another file system mounted inside it, at " + facts.disk.inner_mount +
          ", and kith copies only one. Mount that elsewhere and bind a folder of it separately" +
          or_exclude(mount, facts.disk.inner_mount));
  }
  if (copies > host.most_copies)
    out.push_back(host.name + " would have " + std::to_string(copies) +
                  " copied volumes, folders and files, and the limit is " +
                  std::to_string(host.most_copies) + ". Leave some out with --exclude");
}

void check_room(const std::vector<ProjectMount>& mounts, const DataHost& host, Refusals& out) {
  std::map<std::string, std::vector<const ProjectMount*>> by_device;
  for (const ProjectMount& mount : mounts)
    if (const ItemDisk disk = facts_on(host, mount).disk;
        mount.copied() && mount.facts.bytes > 0 && disk.free_bytes >= 0 && !has_copy(host, mount))
      by_device[disk.device].push_back(&mount);
  for (const auto& [device, sharing] : by_device) {
    int64_t needed = 0;
    for (const ProjectMount* mount : sharing) needed += mount->facts.bytes;
    needed += needed / kRoomDivisor;
    const ProjectMount& largest =
        *std::ranges::max(sharing, {}, [](const ProjectMount* one) { return one->facts.bytes; });
    if (const int64_t free = facts_on(host, largest).disk.free_bytes; free < needed)
      out.push_back(host.name + " has " + size_text(free) + " free, and the copy needs " +
                    size_text(needed) + ". " + largest.shown + " has " +
                    size_text(largest.facts.bytes) + ". Make room there" + or_exclude(largest));
  }
}

std::string mount_refusal(const ProjectMount& mount, const DataHost& standby) {
  const Presence there = facts_on(standby, mount).presence;
  const std::string& name = mount.item.name;
  const bool absent = there == Presence::kMissing || there == Presence::kEmpty;
  if (mount.role == MountRole::kData && !mount.remote && mount.shared() &&
      there != Presence::kShared)
    return mount.shown + " is a network share that " + standby.name +
           " has not mounted. Mount it there" + or_exclude(mount);
  if (mount.copied() && has_content(there) && !has_copy(standby, mount))
    return standby.name + " has other data in " + mount.item.text() + ". " +
           (mount.item.kind == StorageItem::Kind::kVolume
                ? "Delete that with `kith volume rm --node " + standby.name + " " + name + "`"
                : "Move that away") +
           or_exclude(mount);
  if (mount.role != MountRole::kHosts && mount.role != MountRole::kExcluded) return {};
  if (absent && has_content(mount.facts.presence) && name.starts_with("/dev/") &&
      name != "/dev/shm" &&
      (mount.role == MountRole::kHosts || mount.facts.presence == Presence::kFile))
    return mount.service + " uses " + (name == "/dev/nvidiactl" ? "a GPU" : "the device " + name) +
           ", which " + standby.name +
           " lacks. Attach one there, or move that service to a Compose project of its own";
  if (absent &&
      (mount.facts.presence == Presence::kFile || mount.item.kind == StorageItem::Kind::kNetwork))
    return mount.service + " uses " + mount.item.text() + ", which " + standby.name +
           " lacks. Create it there";
  if (there == Presence::kMissing && !mount.creatable)
    return mount.service + " mounts " + name + ", which " + standby.name +
           " lacks. Mount its disk there, or run `mkdir -p " + shell_word(name) + "` there";
  return {};
}

}  // namespace

Refusals primary_refusals(const std::vector<ProjectMount>& mounts, const DataHost& primary) {
  Refusals out;
  for (const ProjectMount& mount : mounts)
    if (mount.role == MountRole::kTooBroad && !mount.shared())
      out.push_back(mount.service + " mounts " + mount.shown +
                    ", and a copy would replace the standby's own. Mount a folder inside it" +
                    or_exclude(mount));
  check_disks(mounts, primary, out);
  return out;
}

Refusals standby_refusals(const std::vector<ProjectMount>& mounts, const DataHost& primary,
                          const DataHost& standby) {
  Refusals out;
  if (primary.architecture != standby.architecture && !primary.architecture.empty() &&
      !standby.architecture.empty() && std::ranges::any_of(mounts, &ProjectMount::copied))
    out.push_back(primary.name + " is " + primary.architecture + " and " + standby.name + " is " +
                  standby.architecture +
                  ", and databases cannot read the files of another architecture. Add a second " +
                  primary.architecture + " host; " + standby.name + " can then be the witness");
  for (const ProjectMount& mount : mounts)
    if (std::string line = mount_refusal(mount, standby); !line.empty())
      out.push_back(std::move(line));
  check_disks(mounts, standby, out);
  check_room(mounts, standby, out);
  return out;
}

bool wears_flash(const std::vector<ProjectMount>& mounts, const DataHost& host) {
  return std::ranges::any_of(mounts, [&](const ProjectMount& mount) {
    return mount.copied() && facts_on(host, mount).disk.sd_card;
  });
}

}  // namespace kith
