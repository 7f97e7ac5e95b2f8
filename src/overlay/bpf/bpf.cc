#include "overlay/bpf/bpf.h"

#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/bpf.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace kith {
namespace {

constexpr uint32_t kAtOnce = 4096;
constexpr uint32_t kMostMaps = 16;
constexpr uint32_t kMostPrograms = 64;  // as many as the kernel takes in one list
constexpr size_t kLogSize = 64 * 1024;

/// -1 with errno, or what the command gives.
int bpf(bpf_cmd command, bpf_attr& attributes) {
  return static_cast<int>(syscall(SYS_bpf, command, &attributes, sizeof attributes));
}

uint64_t address(const void* at) {
  return reinterpret_cast<uintptr_t>(at);
}

tl::unexpected<Error> refused(const std::string& what) {
  return fail(what + ": " + std::strerror(errno));
}

template <size_t Size>
void set_name(char (&target)[Size], std::string_view name) {
  std::copy_n(name.data(), std::min(name.size(), Size - 1), target);
}

template <class Info>
bool look_up(int fd, Info& info) {
  bpf_attr attributes{};
  attributes.info.bpf_fd = static_cast<uint32_t>(fd);
  attributes.info.info_len = sizeof info;
  attributes.info.info = address(&info);
  return bpf(BPF_OBJ_GET_INFO_BY_FD, attributes) == 0;
}

int by_id(bpf_cmd command, uint32_t id) {
  bpf_attr attributes{};
  attributes.map_id = id;  // the same place as prog_id
  return bpf(command, attributes);
}

/// Before 5.11 maps and programs count as locked memory.
int make(bpf_cmd command, bpf_attr& attributes) {
  const int fd = bpf(command, attributes);
  if (fd >= 0 || errno != EPERM) return fd;
  const rlimit none{RLIM_INFINITY, RLIM_INFINITY};
  setrlimit(RLIMIT_MEMLOCK, &none);
  return bpf(command, attributes);
}

/// The last of what the verifier says, which is why it refuses.
std::string last_line(std::string log) {
  while (!log.empty() && (log.back() == '\n' || log.back() == '\0')) log.pop_back();
  // Behind it comes how much work that was.
  if (const size_t end = log.rfind("\nprocessed "); end != log.npos) log.resize(end);
  return log.substr(log.rfind('\n') + 1);
}

}  // namespace

Result<BpfObject> BpfObject::make_map(const BpfMapShape& shape) {
  bpf_attr attributes{};
  attributes.map_type = shape.type;
  attributes.key_size = shape.key_size;
  attributes.value_size = shape.value_size;
  attributes.max_entries = shape.entries;
  attributes.map_flags = shape.flags;
  set_name(attributes.map_name, shape.name);
  const int fd = make(BPF_MAP_CREATE, attributes);
  if (fd < 0) return refused("BPF map " + std::string(shape.name));
  return BpfObject(fd);
}

Result<BpfObject> BpfObject::load(std::string_view name, std::span<const uint64_t> instructions,
                                  std::span<const BpfMapUse> uses, const Maps& maps,
                                  uint32_t type) {
  static_assert(kForTc == BPF_PROG_TYPE_SCHED_CLS);
  std::vector<uint64_t> code(instructions.begin(), instructions.end());
  for (const BpfMapUse& use : uses) {
    const auto map = std::ranges::find(maps, use.map, &Maps::value_type::first);
    bpf_insn load{};
    std::memcpy(&load, &code[use.instruction], sizeof load);
    load.src_reg = BPF_PSEUDO_MAP_FD;
    load.imm = map->second->fd();
    std::memcpy(&code[use.instruction], &load, sizeof load);
  }
  bpf_attr attributes{};
  attributes.prog_type = type;
  attributes.insn_cnt = static_cast<uint32_t>(code.size());
  attributes.insns = address(code.data());
  attributes.license = address("");
  set_name(attributes.prog_name, name);
  if (const int fd = make(BPF_PROG_LOAD, attributes); fd >= 0) return BpfObject(fd);
  const int error = errno;
  std::string log(kLogSize, '\0');
  attributes.log_buf = address(log.data());
  attributes.log_size = kLogSize;
  attributes.log_level = 1;
  (void)!bpf(BPF_PROG_LOAD, attributes);
  errno = error;
  return refused("BPF program " + std::string(name) + ": " + last_line(std::move(log)));
}

Status BpfObject::may_find() {
  bpf_attr attributes{};
  if (bpf(BPF_PROG_GET_NEXT_ID, attributes) == 0 || errno == ENOENT) return {};
  return refused("BPF programs, for which CAP_SYS_ADMIN is needed");
}

BpfObject BpfObject::program(uint32_t id) {
  return BpfObject(by_id(BPF_PROG_GET_FD_BY_ID, id));
}

Result<BpfObject> BpfObject::map_of(const BpfObject& program, const BpfMapShape& shape) {
  uint32_t ids[kMostMaps] = {};
  bpf_prog_info info{};
  info.nr_map_ids = kMostMaps;
  info.map_ids = address(ids);
  if (!look_up(program.fd_, info)) return refused("BPF program");
  for (uint32_t number = 0; number < std::min(info.nr_map_ids, kMostMaps); ++number) {
    BpfObject map(by_id(BPF_MAP_GET_FD_BY_ID, ids[number]));
    bpf_map_info found{};
    if (map.fd_ < 0 || !look_up(map.fd_, found)) continue;
    if (found.name == shape.name && found.type == shape.type && found.key_size == shape.key_size &&
        found.value_size == shape.value_size && found.max_entries == shape.entries)
      return map;
  }
  return fail(ErrorCode::kNotFound, "no such map");
}

Result<std::vector<uint32_t>> BpfObject::attached(int device, uint32_t list) {
  std::vector<uint32_t> ids(kMostPrograms);
  bpf_attr attributes{};
  attributes.query.target_fd = static_cast<uint32_t>(device);
  attributes.query.attach_type = list;
  attributes.query.prog_ids = address(ids.data());
  attributes.query.prog_cnt = kMostPrograms;
  const bool done = bpf(BPF_PROG_QUERY, attributes) == 0;
  if (!done && errno == EINVAL) return refused("lists of BPF programs");
  ids.resize(done ? std::min(attributes.query.prog_cnt, kMostPrograms) : 0);
  return ids;
}

BpfObject::~BpfObject() {
  if (fd_ >= 0) close(fd_);
}

uint32_t BpfObject::program_id() const {
  bpf_prog_info info{};
  return look_up(fd_, info) ? info.id : 0;
}

std::string BpfObject::program_name() const {
  bpf_prog_info info{};
  return look_up(fd_, info) ? info.name : "";
}

int BpfObject::attach_to(int device, uint32_t list, const BpfObject& before) const {
  bpf_attr attributes{};
  attributes.target_fd = static_cast<uint32_t>(device);
  attributes.attach_bpf_fd = static_cast<uint32_t>(fd_);
  attributes.attach_type = list;
  if (before.fd_ >= 0) {
    attributes.attach_flags = BPF_F_REPLACE;
    attributes.replace_bpf_fd = static_cast<uint32_t>(before.fd_);
  }
  return bpf(BPF_PROG_ATTACH, attributes) == 0 ? 0 : errno;
}

int BpfObject::detach_from(int device, uint32_t list) const {
  bpf_attr attributes{};
  attributes.target_fd = static_cast<uint32_t>(device);
  attributes.attach_bpf_fd = static_cast<uint32_t>(fd_);
  attributes.attach_type = list;
  return bpf(BPF_PROG_DETACH, attributes) == 0 ? 0 : errno;
}

int BpfObject::set(ByteView key, ByteView value, uint64_t flags) const {
  bpf_attr attributes{};
  attributes.map_fd = static_cast<uint32_t>(fd_);
  attributes.key = address(key.data());
  attributes.value = address(value.data());
  attributes.flags = flags;
  return bpf(BPF_MAP_UPDATE_ELEM, attributes) == 0 ? 0 : errno;
}

int BpfObject::erase(ByteView key) const {
  bpf_attr attributes{};
  attributes.map_fd = static_cast<uint32_t>(fd_);
  attributes.key = address(key.data());
  return bpf(BPF_MAP_DELETE_ELEM, attributes) == 0 ? 0 : errno;
}

Status BpfObject::read(size_t key_size, size_t value_size, Bytes& keys, Bytes& values) const {
  uint64_t place = 0;
  bool more = false;
  uint32_t room = kAtOnce;
  size_t got = 0;
  for (;;) {
    keys.resize((got + room) * key_size);
    values.resize((got + room) * value_size);
    bpf_attr attributes{};
    attributes.batch.in_batch = more ? address(&place) : 0;
    attributes.batch.out_batch = address(&place);
    attributes.batch.keys = address(&keys[got * key_size]);
    attributes.batch.values = address(&values[got * value_size]);
    attributes.batch.count = room;
    attributes.batch.map_fd = static_cast<uint32_t>(fd_);
    const bool ended = bpf(BPF_MAP_LOOKUP_BATCH, attributes) != 0;
    if (ended && errno != ENOENT) return refused("BPF map");
    got += attributes.batch.count;
    more = true;
    if (!ended) continue;
    keys.resize(got * key_size);
    values.resize(got * value_size);
    return {};
  }
}

}  // namespace kith
