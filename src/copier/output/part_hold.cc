#include "copier/output/part_hold.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "io/loop.h"

namespace kith::copier {
namespace {

/// All zeros if it is no address, and no packet goes there.
output_address address_key(const std::string& text) {
  output_address out{};
  const bool is_ipv6 = text.find(':') != std::string::npos;
  (void)inet_pton(AF_INET6, (is_ipv6 ? text : "::ffff:" + text).c_str(), &out);
  return out;
}

}  // namespace

PartHold::PartHold(OutputOrder order, Slot slot, std::vector<PartContainer> containers,
                   BpfObject inside)
    : order_(std::move(order)),
      slot_(std::move(slot)),
      containers_(std::move(containers)),
      inside_(std::move(inside)) {
  for (const NodeId& standby : order_.standbys) covered_[standby] = 0;
  std::vector<std::string> addresses = order_.inside;
  for (const PartContainer& one : containers_)
    if (one.own_network)
      addresses.insert(addresses.end(), one.addresses.begin(), one.addresses.end());
  // One that does not fit only counts as a client.
  for (const std::string& address : addresses)
    (void)inside_.set(bytes_of(address_key(address)), bytes_of(uint8_t{0}));
}

Result<std::shared_ptr<PartHold>> PartHold::open(const CommitMarks& marks, uint32_t slot,
                                                 OutputOrder order,
                                                 std::vector<PartContainer> containers) {
  auto inside = CommitMarks::addresses();
  if (!inside) return fail(inside.error());
  std::shared_ptr<PartHold> out(
      new PartHold(std::move(order), marks.slot(slot), std::move(containers), std::move(*inside)));
  if (Status added = out->add_rules(marks, slot); !added) return fail(added.error());
  return out;
}

Status PartHold::add_rules(const CommitMarks& marks, uint32_t slot) {
  std::map<bool, BpfObject> filters;  // by PartContainer::own_network
  std::set<uint64_t> whole_networks;
  for (const PartContainer& one : containers_) {
    const Fd& process =
        processes_.emplace_back(static_cast<int>(syscall(SYS_pidfd_open, one.pid, 0)));
    const Fd network(
        ::open(("/proc/" + std::to_string(one.pid) + "/ns/net").c_str(), O_RDONLY | O_CLOEXEC));
    if (struct stat info{};
        !process || fstat(network.get(), &info) != 0 || info.st_ino != one.network)
      return fail(ErrorCode::kUnavailable, "a container has stopped");
    if (one.own_network && !whole_networks.insert(one.network).second) continue;
    if (!filters.contains(one.own_network)) {
      auto filter = marks.filter({slot, one.own_network ? 1U : 0U}, inside_);
      if (!filter) return fail(filter.error());
      filters.emplace(one.own_network, std::move(*filter));
    }
    auto queue = PacketQueue::open(network.get(), filters.at(one.own_network),
                                   one.own_network ? std::nullopt : std::optional(one.group));
    if (!queue) return fail(queue.error());
    queues_.push_back(std::move(*queue));
  }
  return {};
}

bool PartHold::read(size_t queue) {
  const auto last = queues_[queue].read();
  if (!last) return false;
  const Instant now = read_now().mono;
  const std::lock_guard lock(mutex_);
  const uint64_t needs = slot_.commits();
  waiting_.push_back({queue, *last, needs, now});
  release_until(over_ || now >= slot_.holds_until() ? needs : slot_.covered());
  return !waiting_.empty() && std::exchange(wanted_, needs) != needs;
}

void PartHold::request() {
  const std::lock_guard lock(mutex_);
  wanted_ = slot_.commits();
}

bool PartHold::wants_round(const NodeId& standby) const {
  const std::lock_guard lock(mutex_);
  return !over_ && covered_.contains(standby) && covered_.at(standby) < wanted_;
}

void PartHold::cover(const NodeId& standby, uint64_t commits) {
  const std::lock_guard lock(mutex_);
  if (over_ || !covered_.contains(standby)) return;
  covered_[standby] = std::max(covered_[standby], commits);
  for (const auto& [other, has] : covered_) commits = std::min(commits, has);
  release_until(commits);
  // Only now, so that no later packet overtakes those.
  slot_.set_covered(commits);
}

void PartHold::release_until(uint64_t commits) {
  std::map<size_t, uint32_t> last;
  const Instant since = waiting_.empty() ? kNever : waiting_.front().since;
  for (; !waiting_.empty() && waiting_.front().needs <= commits; waiting_.pop_front())
    last[waiting_.front().queue] = waiting_.front().last;
  for (const auto& [queue, id] : last) queues_[queue].release(id);
  if (over_) return;  // the slot may be another order's
  slot_.set_waiting_since(waiting_.empty() ? kNever : waiting_.front().since);
  if (last.empty()) return;
  const Instant now = read_now().mono;
  waited_ += now - std::max(since, std::exchange(counted_until_, now));
}

void PartHold::end() {
  const std::lock_guard lock(mutex_);
  over_ = true;
  slot_.stop_holding();
}

void PartHold::release() {
  const std::lock_guard lock(mutex_);
  slot_.set_waiting_since(kNever);
  waiting_.clear();
  for (const PacketQueue& queue : queues_)
    PacketQueue::release_all(queue.descriptor(), queue.number());
}

void PartHold::ended(size_t container) {
  for (const std::string& address : containers_[container].addresses)
    inside_.erase(bytes_of(address_key(address)));
}

Duration PartHold::waited() const {
  const std::lock_guard lock(mutex_);
  return waited_;
}

}  // namespace kith::copier
