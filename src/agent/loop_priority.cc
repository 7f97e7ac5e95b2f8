#include "agent/loop_priority.h"

#include <pthread.h>
#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <future>

namespace kith {
namespace {

constexpr int kLoopRank = 1;
constexpr int kSupervisorRank = 2;

bool raise_thread(pid_t thread, int rank) {
  constexpr int kNice = -10;
  sched_param param{};
  param.sched_priority = rank;
  return sched_setscheduler(thread, SCHED_RR | SCHED_RESET_ON_FORK, &param) == 0 ||
         setpriority(PRIO_PROCESS, static_cast<id_t>(thread), kNice) == 0;
}

void lower_thread(pid_t thread) {
  const sched_param none{};
  (void)sched_setscheduler(thread, SCHED_OTHER | SCHED_RESET_ON_FORK, &none);
  (void)setpriority(PRIO_PROCESS, static_cast<id_t>(thread), 0);
}

Duration clock_time(clockid_t clock) {
  timespec time{};
  (void)clock_gettime(clock, &time);
  return std::chrono::seconds(time.tv_sec) + Duration(time.tv_nsec);
}

}  // namespace

void PriorityBudget::account(Duration elapsed, Duration used) {
  const Duration earned = elapsed * processors_ / kHostShareDivisor;
  // No debt: a pause must end in time for the next probe.
  credit_ = std::clamp(credit_ + earned - (raised_ ? used : Duration{}), Duration{}, kBurst);
  constexpr Duration kLeastUseful = std::chrono::milliseconds(2);
  raised_ = credit_ >= kLeastUseful;
}

Duration PriorityBudget::wait() const {
  return raised_ ? credit_ * kHostShareDivisor / (kHostShareDivisor - processors_) : kPause;
}

LoopPriority::LoopPriority() : loop_(gettid()) {
  cpu_set_t allowed;
  const int processors =
      sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : CPU_SETSIZE;
  if (!raise_thread(loop_, kLoopRank)) {
    refusal_ = std::string("priority not raised (") + std::strerror(errno) +
               "): under heavy load, other hosts may declare this node dead";
    return;
  }
  if (processors >= PriorityBudget::kHostShareDivisor) return;
  (void)pthread_getcpuclockid(pthread_self(), &loop_clock_);
  // It begins as an ordinary thread, which a busy loop would keep from raising itself.
  std::promise<void> raised;
  const std::future<void> outranks = raised.get_future();
  supervisor_ = std::thread([this, processors, raised = std::move(raised)]() mutable {
    (void)raise_thread(gettid(), kSupervisorRank);
    raised.set_value();
    supervise(PriorityBudget(processors));
  });
  outranks.wait();
}

LoopPriority::~LoopPriority() {
  {
    const std::lock_guard lock(mutex_);
    ends_ = true;
  }
  ending_.notify_one();
  if (supervisor_.joinable()) supervisor_.join();
  if (refusal_.empty()) lower_thread(loop_);
}

void LoopPriority::supervise(PriorityBudget budget) {
  Duration elapsed = clock_time(CLOCK_MONOTONIC);
  Duration used = clock_time(loop_clock_);
  const auto since = [](Duration& last, clockid_t clock) {
    const Duration before = last;
    last = clock_time(clock);
    return last - before;
  };
  std::unique_lock lock(mutex_);
  while (!ending_.wait_for(lock, budget.wait(), [this] { return ends_; })) {
    const bool was_raised = budget.raised();
    budget.account(since(elapsed, CLOCK_MONOTONIC), since(used, loop_clock_));
    if (budget.raised() && !was_raised) (void)raise_thread(loop_, kLoopRank);
    if (!budget.raised() && was_raised) lower_thread(loop_);
  }
}

}  // namespace kith
