#include "copier/ranges/write_trace.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>

#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr Duration kProcessorsCheck = std::chrono::milliseconds(200);
constexpr Duration kTraceRetry = std::chrono::minutes(1);

}  // namespace

WriteTrace::Follow::Follow(WriteTrace& trace, uint64_t inode) : trace_(trace) {
  const std::lock_guard lock(trace.mutex_);
  own_ = trace.files_.emplace(inode, Writes{});
  if (trace.files_.count(inode) == 1) trace.update_filter();
}

WriteTrace::Follow::~Follow() {
  const std::lock_guard lock(trace_.mutex_);
  trace_.files_.erase(own_);
}

WriteTrace::Writes WriteTrace::Follow::take() {
  const std::lock_guard lock(trace_.mutex_);
  if (const Instant now = read_now().mono; now >= trace_.check_at_) {
    trace_.check_at_ = now + kProcessorsCheck;
    if (trace_.points_ && !trace_.points_->covers_all_processors()) trace_.points_.reset();
    if (!trace_.points_) trace_.update_filter();
  }
  trace_.drain();
  return std::exchange(own_->second, {});
}

WriteTrace::~WriteTrace() {
  if (!thread_.joinable()) return;
  (void)eventfd_write(stop_.get(), 1);
  thread_.join();
}

void WriteTrace::update_filter() {
  if (!thread_.joinable()) {
    epoll_ = Fd(epoll_create1(EPOLL_CLOEXEC));
    stop_ = Fd(eventfd(0, EFD_CLOEXEC));
    if (epoll_event stop{EPOLLIN, {this}};
        epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, stop_.get(), &stop) == 0)
      thread_ = std::thread([this] {
        setpriority(PRIO_PROCESS, 0, -5);  // a full buffer costs reading every file whole
        for (epoll_event woken{}; woken.data.ptr != this;) {
          (void)epoll_wait(epoll_.get(), &woken, 1, -1);
          const std::lock_guard lock(mutex_);
          drain();
        }
      });
  }
  Status works;
  if (!points_) {
    note_loss();
    auto opened = Tracepoints::open(epoll_.get());
    if (opened)
      points_ = std::move(*opened);
    else
      works = fail(opened.error());
  }
  std::vector<uint64_t> inodes;
  for (const auto& [inode, writes] : files_)
    if (inodes.empty() || inodes.back() != inode) inodes.push_back(inode);
  if (works) works = points_->follow(inodes);
  if (!works) points_.reset();
  fault_ = works ? "" : works.error().message;
  check_at_ = read_now().mono + (works ? kProcessorsCheck : kTraceRetry);
}

void WriteTrace::drain() {
  using enum Tracepoints::Event::Kind;
  const auto hear = [&](const Tracepoints::Event& event) {
    for (auto [one, end] = files_.equal_range(event.inode); one != end; ++one) {
      Writes& writes = one->second;
      (event.kind == kDone       ? writes.done
       : event.kind == kDirtying ? writes.dirtying
       : event.kind == kBegun    ? writes.begun
                                 : writes.under_way)
          .add(event.offset, event.length);
    }
  };
  if (!points_ || !points_->drain(hear)) note_loss();
}

void WriteTrace::note_loss() {
  for (auto& [inode, writes] : files_) writes.done = {true};
}

std::string WriteTrace::fault() const {
  const std::lock_guard lock(mutex_);
  return fault_;
}

void WriteTrace::lose_events(bool noticed) {
  const std::lock_guard lock(mutex_);
  drain();
  for (auto& [inode, writes] : files_) writes = {};
  if (noticed) note_loss();
}

}  // namespace kith::copier
