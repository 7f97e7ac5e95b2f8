#include "copier/output/commit_marks.h"

#include <fcntl.h>
#include <linux/bpf.h>
#include <linux/magic.h>
#include <linux/perf_event.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <sstream>

#include "copier/output_programs.h"
#include "copier/ranges/trace_format.h"
#include "overlay/netlink/netlink_bytes.h"

namespace kith::copier {
namespace {

constexpr uint32_t kMaxMarkedGroups = 4096;
constexpr uint32_t kMaxInsideAddresses = 1024;
constexpr uint32_t kMaxLockingThreads = 1024;
constexpr uint32_t kMaxKnownStreams = 4096;

/// Each with the names that it has had.
std::vector<std::vector<const char*>> sync_tracepoints(long file_system) {
  switch (static_cast<uint32_t>(file_system)) {
    case EXT4_SUPER_MAGIC:
      return {{"ext4_sync_file_enter"}, {"ext4_sync_fs"}};
    case XFS_SUPER_MAGIC:
      return {{"xfs_file_fsync"}, {"xfs_dir_fsync"}, {"xfs_fs_sync_fs"}};
    case BTRFS_SUPER_MAGIC:
      return {{"btrfs_sync_file", "btrfs_sync_file_enter"}, {"btrfs_sync_fs"}};
    default:
      return {};
  }
}

Fd attach_raw(const char* tracepoint, const BpfObject& program) {
  bpf_attr attributes;
  std::memset(&attributes, 0, sizeof attributes);
  attributes.raw_tracepoint.name = reinterpret_cast<uintptr_t>(tracepoint);
  attributes.raw_tracepoint.prog_fd = static_cast<uint32_t>(program.fd());
  return Fd(
      static_cast<int>(syscall(SYS_bpf, BPF_RAW_TRACEPOINT_OPEN, &attributes, sizeof attributes)));
}

/// kMarkUnlock, for this kernel's record.
Result<std::vector<uint64_t>> unlock_program(const TraceFormat& format) {
  const std::map<int, TraceField> fields = {
      {OUTPUT_LOCK_START, format.field("fl_start")},
      {OUTPUT_LOCK_END, format.field("fl_end")},
      {OUTPUT_LOCK_TYPE, format.field(format.field("type").size != 0 ? "type" : "fl_type")}};
  std::vector<uint64_t> code(std::begin(kMarkUnlock), std::end(kMarkUnlock));
  for (uint64_t& word : code) {
    auto instruction = std::bit_cast<bpf_insn>(word);
    const auto field = fields.find(instruction.off);
    if (BPF_CLASS(instruction.code) != BPF_LDX || field == fields.end()) continue;
    if (field->second.size == 0) return fail("the kernel's tracepoint for locks has other fields");
    instruction.off = static_cast<int16_t>(field->second.offset);
    word = std::bit_cast<uint64_t>(instruction);
  }
  return code;
}

}  // namespace

Result<ControlGroup> ControlGroup::of(const std::string& process, const std::string& container) {
  const auto groups = read_file(process + "/cgroup");
  if (!groups) return fail(ErrorCode::kUnavailable, groups.error().message);
  std::string path;
  std::istringstream lines(*groups);
  for (std::string line; std::getline(lines, line);)
    if (const size_t id = line.find(container); line.starts_with("0::") && id != std::string::npos)
      path = line.substr(3, container.empty() ? std::string::npos : line.find('/', id) - 3);
  const std::string top = access("/sys/fs/cgroup/cgroup.controllers", F_OK) == 0
                              ? "/sys/fs/cgroup"
                              : "/sys/fs/cgroup/unified";
  // Its handle is its ID, of which a 32-bit kernel has only half in the inode number.
  alignas(file_handle) std::array<uint8_t, sizeof(file_handle) + sizeof(uint64_t)> room{};
  auto* const handle = reinterpret_cast<file_handle*>(room.data());
  handle->handle_bytes = sizeof(uint64_t);
  if (int mount = 0;
      path.empty() || name_to_handle_at(AT_FDCWD, (top + path).c_str(), handle, &mount, 0) != 0)
    return fail(
        "this host's containers have no cgroup v2. Boot it with "
        "systemd.unified_cgroup_hierarchy=1");
  ControlGroup out{0, path == "/" ? 0 : static_cast<uint32_t>(std::ranges::count(path, '/'))};
  std::memcpy(&out.id, room.data() + sizeof(file_handle), sizeof out.id);
  return out;
}

Result<std::unique_ptr<CommitMarks>> CommitMarks::open() {
  Maps maps;
  for (const BpfMapShape& shape : {
           BpfMapShape{"slots", BPF_MAP_TYPE_ARRAY, 4, sizeof(output_slot), Slot::kCount,
                       BPF_F_MMAPABLE},
           BpfMapShape{"groups", BPF_MAP_TYPE_HASH, 8, 4, kMaxMarkedGroups},
           BpfMapShape{"lockers", BPF_MAP_TYPE_HASH, 8, 4, kMaxLockingThreads},
           BpfMapShape{"streams", BPF_MAP_TYPE_LRU_HASH, 8, sizeof(output_stream),
                       kMaxKnownStreams},
       }) {
    auto map = BpfObject::make_map(shape);
    if (!map) return fail(map.error());
    maps.emplace(shape.name, std::move(*map));
  }
  auto first = Slot::map(maps.at("slots").fd());
  if (!first) return fail(first.error());
  std::unique_ptr<CommitMarks> out(new CommitMarks(std::move(maps), std::move(*first)));
  if (Status attached = out->attach_to_locks(); !attached) return fail(attached.error());
  return out;
}

BpfObject::Maps CommitMarks::all_maps() const {
  BpfObject::Maps out;
  for (const auto& [name, map] : maps_) out.emplace_back(name, &map);
  return out;
}

Status CommitMarks::attach_to_locks() {
  const Fd tracefs = open_tracefs();
  if (!tracefs) return errno_fault("open", "tracefs");
  const auto format = TraceFormat::read(tracefs, "filelock/posix_lock_inode");
  const auto code =
      format ? unlock_program(*format) : fail("the kernel lacks the tracepoint for locks");
  if (!code) return fail(code.error());
  const auto unlock =
      BpfObject::load("kith_unlock", *code, kMarkUnlockMaps, all_maps(), BPF_PROG_TYPE_TRACEPOINT);
  const auto missed = BpfObject::load("kith_lock", kMarkMissedLock, kMarkMissedLockMaps, all_maps(),
                                      BPF_PROG_TYPE_RAW_TRACEPOINT);
  if (!unlock || !missed) return fail(unlock ? missed.error() : unlock.error());
  perf_event_attr event{};
  event.type = PERF_TYPE_TRACEPOINT;
  event.config = format->id;
  // A program runs on all processors, whichever the event is for.
  const Fd& link = links_.emplace_back(open_perf_event(event, sched_getcpu()));
  // In this order, in which the kernel then calls them.
  if (!link || ioctl(link.get(), PERF_EVENT_IOC_SET_BPF, unlock->fd()) != 0 ||
      !links_.emplace_back(attach_raw("posix_lock_inode", *missed)))
    return errno_fault("trace", "locks");
  return {};
}

Status CommitMarks::attach_to_syncs(long file_system) {
  const auto tracepoints = sync_tracepoints(file_system);
  if (tracepoints.empty())
    return fail("its data is not on ext4, XFS or Btrfs, so kith cannot see its commits");
  std::vector<Fd> links;
  // A preemptible kernel skips a program while that is interrupted on the same processor.
  for (int copy = 0; copy < 2; ++copy) {
    const auto program = BpfObject::load("kith_sync", kMarkSync, kMarkSyncMaps, all_maps(),
                                         BPF_PROG_TYPE_RAW_TRACEPOINT);
    if (!program) return fail(program.error());
    for (const auto& names : tracepoints) {
      Fd& link = links.emplace_back();
      for (const char* name : names)
        if (!link) link = attach_raw(name, *program);
      if (!link) return errno_fault("trace", names.front());
    }
  }
  std::ranges::move(links, std::back_inserter(links_));
  return {};
}

Status CommitMarks::test(int folder) const {
  const Fd file(openat(folder, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
  if (!file) return fail(ErrorCode::kUnavailable, errno_fault("create", "a file").value().message);
  const auto own = ControlGroup::of("/proc/self");
  if (Status added = own ? add(*own, kTestSlot) : fail(own.error()); !added) return added;
  const auto counts = [slot = slot(kTestSlot)](const auto& commit) {
    const uint64_t before = slot.commits();
    return commit() == 0 && slot.commits() != before;
  };
  const auto lock = [&](int16_t type) {
    struct flock sqlites {};
    sqlites.l_type = type;
    sqlites.l_start = OUTPUT_SQLITE_LOCK;
    sqlites.l_len = 1;
    return fcntl(file.get(), F_SETLK, &sqlites);
  };
  const bool works = counts([&] { return fdatasync(file.get()); }) && lock(F_WRLCK) == 0 &&
                     counts([&] { return lock(F_UNLCK); });
  remove(*own);
  return works ? Status{} : fail("the kernel did not report a commit in the self-test");
}

Status CommitMarks::check(int folder) {
  struct statfs disk {};
  if (fstatfs(folder, &disk) != 0) return errno_fault("examine", "its file system");
  const long type = disk.f_type;
  if (Status attached = attached_.contains(type) ? Status{} : attach_to_syncs(type); !attached)
    return attached;
  attached_.insert(type);
  if (Status works = tested_.contains(type) ? Status{} : test(folder); !works) return works;
  tested_.insert(type);
  return {};
}

Status CommitMarks::add(const ControlGroup& group, uint32_t slot) const {
  const int error = maps_.at("groups").set(bytes_of(group.id), bytes_of(slot), BPF_NOEXIST);
  if (error == 0) return {};
  if (error == EEXIST)
    return fail(ErrorCode::kConflict,
                "one of its containers also writes to another project's data");
  return errno = error, errno_fault("count", "its commits");
}

void CommitMarks::remove(const ControlGroup& group) const {
  maps_.at("groups").erase(bytes_of(group.id));
}

Result<BpfObject> CommitMarks::addresses() {
  return BpfObject::make_map({"inside", BPF_MAP_TYPE_HASH, sizeof(output_address), 1,
                              kMaxInsideAddresses, BPF_F_NO_PREALLOC});
}

Result<BpfObject> CommitMarks::filter(const output_edge& edge, const BpfObject& inside) const {
  const auto own = BpfObject::make_map({"edge", BPF_MAP_TYPE_ARRAY, 4, sizeof edge, 1});
  if (!own) return fail(own.error());
  if (errno = own->set(bytes_of(uint32_t{0}), bytes_of(edge)); errno != 0)
    return errno_fault("set up", "the filter");
  BpfObject::Maps maps = all_maps();
  maps.insert(maps.end(), {{"edge", &*own}, {"inside", &inside}});
  return BpfObject::load("kith_output", kChoosePacket, kChoosePacketMaps, maps,
                         BPF_PROG_TYPE_SOCKET_FILTER);
}

std::vector<int> CommitMarks::descriptors() const {
  std::vector<int> out;
  for (const Fd& link : links_) out.push_back(link.get());
  return out;
}

}  // namespace kith::copier
