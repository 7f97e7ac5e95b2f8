#include "engine/guard/fence.h"

#include <dirent.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <linux/bpf.h>
#include <linux/netfilter.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <utility>
#include <vector>

#include "io/handover.h"
#include "overlay/nat/nft_batch.h"
#include "overlay/nat/nft_socket.h"
#include "state/leave.h"

namespace kith {
namespace {

constexpr const char* kUnifiedRoot = "/sys/fs/cgroup";
constexpr const char* kFreezerRoot = "/sys/fs/cgroup/freezer";
constexpr const char* kFenceGroup = "/kith-fence";
/// An empty group, whose existence says that the fence has frozen the container's own group.
constexpr const char* kPausedMark = "/kith-fence/paused";
/// The start of another one's name. The rest is the second of CLOCK_BOOTTIME when the stop ends.
constexpr const char* kStopMark = "/kith-fence/stop-";
/// Likewise, for a stop that the agent has announced before any freeze.
constexpr const char* kShutdownMark = "/kith-shutdown-";
constexpr int64_t kLongestStopSeconds = std::chrono::seconds(kLongestStop).count();
constexpr const char* kOwnNetwork = "/proc/thread-self/ns/net";

bool path_exists(const std::string& path) {
  return access(path.c_str(), F_OK) == 0;
}

BoundSocket open_to_read(const std::string& path) {
  return BoundSocket(open(path.c_str(), O_RDONLY | O_CLOEXEC));
}

std::vector<std::string> kernel_lines(const std::string& path) {
  const BoundSocket file = open_to_read(path);
  std::vector<std::string> lines(1);
  std::array<char, 4096> buffer{};
  for (ssize_t size = 0; (size = read(file.fd(), buffer.data(), buffer.size())) > 0;)
    for (const char c : std::string_view(buffer.data(), static_cast<size_t>(size)))
      c == '\n' ? (void)lines.emplace_back() : lines.back().push_back(c);
  lines.pop_back();
  return lines;
}

/// A process that has ended meanwhile is no failure.
bool tell_kernel(const std::string& path, std::string_view text) {
  const BoundSocket file(open(path.c_str(), O_WRONLY | O_CLOEXEC));
  return write(file.fd(), text.data(), text.size()) >= 0 || errno == ESRCH;
}

bool make_group(const std::string& path) {
  return mkdir(path.c_str(), 0755) == 0 || errno == EEXIST;
}

std::vector<std::string> groups_below(const std::string& group) {
  std::vector<std::string> out;
  DIR* all = opendir(group.c_str());
  if (all == nullptr) return out;
  while (const dirent* entry = readdir(all))
    if (const std::string_view name = entry->d_name;
        entry->d_type == DT_DIR && name != "." && name != "..")
      out.push_back(group + "/" + entry->d_name);
  closedir(all);
  return out;
}

constexpr uint64_t signal_bit(int number) {
  return uint64_t{1} << (number - 1);
}

/// Stop signals of images that mean nothing else. 37 is SIGRTMIN+3, which halts systemd.
constexpr uint64_t kStopSignals = signal_bit(SIGTERM) | signal_bit(SIGINT) | signal_bit(SIGQUIT) |
                                  signal_bit(SIGPWR) | signal_bit(37);

/// A process that has ended counts as killed.
uint64_t pending_signals(const std::string& process) {
  constexpr std::string_view kPending = "ShdPnd:";
  for (const std::string& line : kernel_lines(process + "/status"))
    if (line.starts_with(kPending))
      return std::strtoull(line.c_str() + kPending.size(), nullptr, 16);
  return signal_bit(SIGKILL);
}

bool move_processes(const std::string& from, const std::string& to) {
  constexpr int kPasses = 3;  // for those that were forking
  for (int pass = 0; pass < kPasses; ++pass)
    for (const std::string& pid : kernel_lines(from + "/cgroup.procs"))
      if (pid != "0" && !tell_kernel(to + "/cgroup.procs", pid)) return false;
  return true;
}

Result<NftSocket> nft_socket_in(const std::string& network) {
  const BoundSocket own = open_to_read(kOwnNetwork);
  const BoundSocket other = open_to_read(network);
  struct stat ours {};
  struct stat theirs {};
  if (fstat(own.fd(), &ours) != 0 || fstat(other.fd(), &theirs) != 0 ||
      ours.st_ino == theirs.st_ino || setns(other.fd(), CLONE_NEWNET) != 0)
    return fail("cannot enter " + network);
  auto socket = NftSocket::open();
  if (setns(own.fd(), CLONE_NEWNET) != 0) std::abort();
  return socket;
}

/// Without hooks, the table is removed.
bool write_fence_table(NftSocket& socket, uint8_t family, const std::vector<uint32_t>& hooks) {
  constexpr int32_t kBeforeConntrack = -350;
  NftBatch batch(family, "kith-fence");
  batch.add_table();
  if (hooks.empty()) batch.delete_table();
  for (const uint32_t hook : hooks) {
    const std::string chain = "hook" + std::to_string(hook);
    batch.add_chain(chain, {"filter", hook, kBeforeConntrack});
    batch.rule(chain, [&] { batch.drop(); });
  }
  const Bytes bytes = batch.finish();
  return socket.send(bytes, batch.last_sequence()).has_value();
}

int call_bpf(bpf_cmd command, bpf_attr& attributes) {
  return static_cast<int>(syscall(SYS_bpf, command, &attributes, sizeof attributes));
}

BoundSocket dropping_program() {
  // return 0
  const std::array<bpf_insn, 2> code = {
      {{BPF_ALU64 | BPF_MOV | BPF_K, 0, 0, 0, 0}, {BPF_JMP | BPF_EXIT, 0, 0, 0, 0}}};
  bpf_attr load;
  std::memset(&load, 0, sizeof load);
  load.prog_type = BPF_PROG_TYPE_CGROUP_SKB;
  load.insn_cnt = code.size();
  load.insns = reinterpret_cast<uintptr_t>(code.data());
  load.license = reinterpret_cast<uintptr_t>("");
  return BoundSocket(call_bpf(BPF_PROG_LOAD, load));
}

int64_t boot_seconds() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec;
}

bool make_mark(const std::string& prefix) {
  return make_group(prefix + std::to_string(boot_seconds() + kLongestStopSeconds));
}

/// Nothing if there is no such mark.
std::optional<bool> mark_lasts(const std::string& prefix) {
  std::optional<bool> out;
  for (const std::string& one : groups_below(prefix.substr(0, prefix.rfind('/'))))
    if (one.starts_with(prefix))
      out = out.value_or(false) ||
            boot_seconds() < std::strtoll(one.c_str() + prefix.size(), nullptr, 10);
  return out;
}

}  // namespace

std::string fence_fault() {
  const auto forbidden = [](const std::string& what) {
    return "it may not " + what + " (" + std::strerror(errno) +
           "); install the current kith.service, which allows that";
  };
  const bool v1 = path_exists(std::string(kFreezerRoot) + "/tasks");
  const std::string root = v1 ? kFreezerRoot : kUnifiedRoot;
  const std::vector<std::string> groups = groups_below(root);
  if (!v1 && (groups.empty() || !path_exists(groups.front() + "/cgroup.freeze")))
    return "its kernel cannot freeze containers; that needs Linux 5.2, or cgroup v1's freezer";
  if (access(root.c_str(), W_OK) != 0) return forbidden("write to " + root);
  if (open_to_read("/proc/1/ns/net").fd() < 0 ||
      setns(open_to_read(kOwnNetwork).fd(), CLONE_NEWNET) != 0)
    return forbidden("enter the network namespaces of containers");
  auto socket = NftSocket::open();
  const auto chains = socket ? socket->chains(NFPROTO_INET) : fail(socket.error());
  return chains ? ""
                : "it cannot drop packets (" + chains.error().message +
                      "); load the kernel module nf_tables";
}

Fence::Fence(uint32_t pid, std::string group, bool v1)
    : process_("/proc/" + std::to_string(pid)), group_(std::move(group)), v1_(v1) {}

std::optional<Fence> Fence::of(uint32_t pid, const std::string& container) {
  std::optional<Fence> found;
  for (const std::string& line : kernel_lines("/proc/" + std::to_string(pid) + "/cgroup")) {
    const size_t path = line.find(":/");
    const size_t id = line.find(container, path);
    if (id == std::string::npos || container.empty()) continue;
    const std::string group = line.substr(path + 1, line.find('/', id) - path - 1);
    if (line.substr(0, path).ends_with(":freezer") && path_exists(kFreezerRoot + group))
      return Fence(pid, kFreezerRoot + group, true);
    if (line.starts_with("0::") && path_exists(kUnifiedRoot + group + "/cgroup.freeze"))
      found = Fence(pid, kUnifiedRoot + group, false);
  }
  return found;
}

bool Fence::set_frozen(const std::string& group, bool frozen) const {
  if (v1_) return tell_kernel(group + "/freezer.state", frozen ? "FROZEN" : "THAWED");
  return tell_kernel(group + "/cgroup.freeze", frozen ? "1" : "0");
}

bool Fence::set_children_frozen(bool frozen) const {
  bool all = true;
  for (const std::string& child : groups_below(group_)) all = set_frozen(child, frozen) && all;
  return all;
}

bool Fence::pause() const {
  const auto state = kernel_lines(group_ + (v1_ ? "/freezer.self_freezing" : "/cgroup.freeze"));
  if (state.empty() || !make_group(group_ + kFenceGroup)) return false;
  return state.front() == "1" || (make_group(group_ + kPausedMark) && set_frozen(group_, true));
}

bool Fence::confine() const {
  return set_children_frozen(true) && move_processes(group_, group_ + kFenceGroup);
}

void Fence::unpause() const {
  if (path_exists(group_ + kPausedMark)) (void)set_frozen(group_, false);
  (void)rmdir((group_ + kPausedMark).c_str());
}

void Fence::expect_stop() const {
  (void)make_mark(group_ + kShutdownMark);
}

bool Fence::expects_stop() const {
  return mark_lasts(group_ + kShutdownMark).value_or(false);
}

bool Fence::lets_stop() const {
  const std::optional<bool> begun = mark_lasts(group_ + kStopMark);
  const bool stops = expects_stop() || (begun ? *begun
                                              : (pending_signals(process_) & kStopSignals) != 0 &&
                                                    make_mark(group_ + kStopMark));
  if (!stops) return false;
  (void)set_children_frozen(false);
  unpause();
  return true;
}

void Fence::thaw() const {
  if (!raised()) return;
  (void)set_children_frozen(false);
  (void)move_processes(group_ + kFenceGroup, group_);
  unpause();
  for (const std::string& mark : groups_below(group_ + kFenceGroup)) (void)rmdir(mark.c_str());
  (void)rmdir((group_ + kFenceGroup).c_str());
}

bool Fence::filter(bool drops) const {
  using Hooks = std::vector<uint32_t>;
  constexpr uint32_t kArpOut = 1;  // NF_ARP_OUT
  auto socket = nft_socket_in(process_ + "/ns/net");
  if (!socket) return false;
  // On a LAN network its successor has the same address. Not every kernel has this family.
  (void)write_fence_table(*socket, NFPROTO_ARP, drops ? Hooks{kArpOut} : Hooks{});
  return write_fence_table(*socket, NFPROTO_INET,
                           drops ? Hooks{NF_INET_PRE_ROUTING, NF_INET_POST_ROUTING} : Hooks{});
}

bool Fence::drop_packets() const {
  return filter(true);
}

bool Fence::pass_packets() const {
  return filter(false);
}

bool Fence::filter_sockets(bool drops) const {
  const BoundSocket group = open_to_read(
      v1_ ? kUnifiedRoot + ("/unified" + group_.substr(std::strlen(kFreezerRoot))) : group_);
  const BoundSocket program = drops ? dropping_program() : BoundSocket(-1);
  for (const bpf_attach_type way : {BPF_CGROUP_INET_INGRESS, BPF_CGROUP_INET_EGRESS}) {
    bpf_attr place;
    std::memset(&place, 0, sizeof place);
    place.target_fd = group.fd();
    place.attach_bpf_fd = program.fd();
    place.attach_type = way;
    if (call_bpf(drops ? BPF_PROG_ATTACH : BPF_PROG_DETACH, place) != 0 &&
        (drops || errno != ENOENT))
      return false;
  }
  return true;
}

bool Fence::raised() const {
  return path_exists(group_ + kFenceGroup);
}

bool Fence::killed() const {
  return (pending_signals(process_) & signal_bit(SIGKILL)) != 0;
}

}  // namespace kith
