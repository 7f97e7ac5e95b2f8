#include "agent/loop_priority.h"

#include <doctest/doctest.h>
#include <sched.h>
#include <sys/resource.h>

#include <functional>

namespace kith::loop_priority_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

struct Spent {
  Duration raised{};
  Duration longest_pause{};
};

/// By a thread that wants `percent` of a processor, and gets it.
Spent spend(PriorityBudget& budget, Duration time, int percent) {
  Spent out;
  Duration pause{};
  for (Duration passed{}; passed < time;) {
    const Duration wait = budget.wait();
    REQUIRE(wait >= milliseconds(2));
    if (budget.raised()) out.raised += wait * percent / 100;
    pause = budget.raised() ? Duration{} : pause + wait;
    out.longest_pause = std::max(out.longest_pause, pause);
    budget.account(wait, wait * percent / 100);
    passed += wait;
  }
  return out;
}

TEST_CASE("priority budget: a busy loop gets a quarter of the host, with short pauses") {
  for (const int processors : {1, 2, 3}) {
    PriorityBudget budget(processors);
    CHECK(spend(budget, seconds(3600), 24 * processors).longest_pause == Duration{});
    const Spent spent = spend(budget, seconds(100), 100);
    CHECK(spent.raised >= seconds(25 * processors));
    CHECK(spent.raised <= seconds(25 * processors) + PriorityBudget::kBurst + milliseconds(200));
    CHECK(spent.longest_pause == PriorityBudget::kPause);
    CHECK(spend(budget, seconds(100), 10).longest_pause <= PriorityBudget::kPause);
    CHECK(budget.raised());
  }
}

bool is_raised() {
  return (sched_getscheduler(0) & ~SCHED_RESET_ON_FORK) == SCHED_RR ||
         getpriority(PRIO_PROCESS, 0) < 0;
}

bool spins_until(const std::function<bool()>& done) {
  const auto deadline = std::chrono::steady_clock::now() + seconds(60);
  while (!done())
    if (std::chrono::steady_clock::now() > deadline) return false;
  return true;
}

TEST_CASE("loop priority: a thread that never yields on one processor loses it, and regains it") {
  std::thread([] {
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(static_cast<size_t>(sched_getcpu()), &one);
    CHECK(sched_setaffinity(0, sizeof one, &one) == 0);
    const LoopPriority priority;
    CHECK(is_raised() == priority.refusal().empty());
    if (!priority.refusal().empty()) return;
    CHECK(spins_until([] { return !is_raised(); }));
    CHECK(spins_until(is_raised));
  }).join();
}

}  // namespace
}  // namespace kith::loop_priority_test
