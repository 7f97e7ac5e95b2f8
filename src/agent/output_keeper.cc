#include "agent/output_keeper.h"

#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstring>
#include <list>
#include <map>
#include <set>
#include <thread>

#include "agent/copier_link.h"
#include "agent/log.h"
#include "copier/output/packet_queue.h"
#include "io/parcel.h"
#include "lease/lease.h"
#include "state/in_place.h"

namespace kith {
namespace {

/// Shorter than kLongestReplyWait, so that each wait is seen before it is too long.
constexpr Duration kOutputTick = std::chrono::milliseconds(240);
constexpr Duration kUntilCovered = std::chrono::milliseconds(20);
/// For how long replies wait on without this agent. By then any lease has ended.
constexpr Duration kAnnouncedHold = kLeaseTime + std::chrono::seconds(5);
constexpr Duration kUnannouncedHold = 3 * kOutputTick;
/// The kernel sends it when the gate waits. By default it is ignored.
constexpr int kStartSignal = SIGURG;

/// This process's descriptors of what the copier has prepared for one order.
struct KeptOutput {
  copier::Slot slot;
  std::shared_ptr<std::vector<copier::Fd>> marks;
  std::vector<std::pair<copier::Fd, uint16_t>> queues = {};
  std::vector<copier::Fd> starts = {};

  void release() const {
    for (const auto& [queue, number] : queues)
      copier::PacketQueue::release_all(queue.get(), number);
    for (const copier::Fd& file : starts) (void)fcntl(file.get(), F_SETLEASE, F_UNLCK);
  }
  [[nodiscard]] bool holds_starts() const {
    return std::ranges::all_of(
        starts, [](const copier::Fd& file) { return fcntl(file.get(), F_GETLEASE) == F_RDLCK; });
  }
};

/// From now on the gate cannot open that file. False if it has since the copier looked.
bool hold_starts(const copier::Fd& file, int64_t size) {
  struct stat info {};
  return fcntl(file.get(), F_SETSIG, kStartSignal) == 0 &&
         fcntl(file.get(), F_SETLEASE, F_RDLCK) == 0 && fstat(file.get(), &info) == 0 &&
         info.st_size == size;
}

}  // namespace

class OutputKeeper::State {
 public:
  State(Loop& loop, CopierLink& copier, Told told)
      : copier_(copier),
        told_(std::move(told)),
        timer_(loop, [this] { tick(); }),
        starts_(loop, {kStartSignal}, [this](int) { tick(); }) {}

  void follow(OutputOrders orders) {
    for (auto& [id, order] : orders_) {
      if (!order.kept || std::ranges::count(orders, id, &OutputOrder::id) != 0) continue;
      if (order.in_force)
        log_line(LogLevel::kInfo, "replies no longer wait for the copy of " + order.name +
                                      (order.is_late ? ": a round took too long" : ""));
      order.kept->slot.stop_holding();
      order.kept->release();
      ended_.emplace_back(read_now().mono, std::move(*order.kept));
    }
    std::erase_if(orders_, [&](const auto& one) {
      return std::ranges::count(orders, one.first, &OutputOrder::id) == 0;
    });
    (void)pack();
    for (const OutputOrder& order : orders)
      orders_.try_emplace(order.id, Order{std::ranges::min(order.items, {}, is_definition).text(),
                                          order.announced});
    copier_.hold_output(std::move(orders));
    if (!timer_.active() && !ended_.empty()) timer_.start(kOutputTick);
  }

  void handle(const CopierFacts& facts) {
    if (!facts.up) {
      // The last close of a program on a tracepoint takes a while too.
      if (marks_) std::thread([last = std::move(marks_)] {}).detach();
      for (auto& [id, order] : orders_) end(id, order, OutputEvent::Kind::kOutdated);
    }
    for (const OutputProgress& progress : facts.output.orders) {
      const auto at = orders_.find(progress.order);
      if (at == orders_.end() || at->second.is_over) continue;
      Order& order = at->second;
      using enum OutputProgress::Stage;
      if (progress.stage == kOutdated) end(at->first, order, OutputEvent::Kind::kOutdated);
      if (progress.stage == kRefused)
        end(at->first, order, OutputEvent::Kind::kRefused, progress.obstacle);
      if (progress.stage == kPrepared && !order.kept) begin(order, facts.output, progress);
    }
  }

  [[nodiscard]] int parcel() const { return parcel_.descriptor(); }

 private:
  struct Order {
    std::string name;  ///< of its first item
    bool announced;
    std::optional<KeptOutput> kept = {};
    uint64_t commits = 0;  ///< when replies began to wait
    bool in_force = false;
    bool is_over = false;  ///< the node has been told why
    bool is_late = false;
  };

  void end(uint64_t id, Order& order, OutputEvent::Kind kind, std::string obstacle = {}) {
    if (std::exchange(order.is_over, true)) return;
    order.is_late = kind == OutputEvent::Kind::kLate;
    told_({id, kind, std::move(obstacle)});
  }

  [[nodiscard]] Result<KeptOutput> borrow(const OutputFacts& facts,
                                          const OutputProgress& progress) {
    const copier::Fd process(static_cast<int>(syscall(SYS_pidfd_open, facts.pid, 0)));
    int error = process ? 0 : errno;
    const auto copy = [&](int theirs) {
      copier::Fd ours(static_cast<int>(syscall(SYS_pidfd_getfd, process.get(), theirs, 0)));
      if (!ours && error == 0) error = errno;
      return ours;
    };
    auto marks = marks_;
    if (!marks || marks->size() != facts.marks.size()) {
      marks = std::make_shared<std::vector<copier::Fd>>();
      std::ranges::transform(facts.marks, std::back_inserter(*marks), copy);
    }
    const auto slots = copier::Slot::map(copy(facts.slots).get());
    if (!slots && error == 0) return fail(slots.error());
    std::vector<std::pair<copier::Fd, uint16_t>> queues;
    for (size_t i = 0; i < progress.queues.size(); ++i)
      queues.emplace_back(copy(progress.queues[i]), progress.queue_numbers.at(i));
    std::vector<copier::Fd> starts;
    for (const OutputProgress::Starts& file : progress.starts)
      starts.push_back(copy(file.descriptor));
    if (error != 0)
      return fail(error == ESRCH ? ErrorCode::kUnavailable : ErrorCode::kFailed,
                  std::string("the agent may not use the copier's queues (") +
                      std::strerror(error) + "). Run `kith install`, which updates kith.service");
    marks_ = marks;
    return KeptOutput{slots->at(progress.slot), marks, std::move(queues), std::move(starts)};
  }

  void begin(Order& order, const OutputFacts& facts, const OutputProgress& progress) {
    using enum OutputEvent::Kind;
    auto kept = borrow(facts, progress);
    if (!kept)
      return end(progress.order, order,
                 kept.error().code == ErrorCode::kUnavailable ? kOutdated : kRefused,
                 kept.error().message);
    order.kept = std::move(*kept);
    for (size_t i = 0; i < progress.starts.size(); ++i)
      if (!hold_starts(order.kept->starts[i], progress.starts[i].size))
        return end(progress.order, order, kOutdated);
    if (!pack()) return end(progress.order, order, kRefused, "the agent has too many open files");
    extend(order, read_now().mono);
    order.commits = order.kept->slot.commits();
    copier_.request_round(progress.order);
    timer_.start(kUntilCovered);
  }

  [[nodiscard]] bool pack() {
    std::set<int> all;
    for (const auto& [id, order] : orders_) {
      if (!order.kept || !order.announced) continue;
      for (const copier::Fd& mark : *order.kept->marks) all.insert(mark.get());
      for (const auto& [queue, number] : order.kept->queues) all.insert(queue.get());
      for (const copier::Fd& file : order.kept->starts) all.insert(file.get());
    }
    return parcel_.replace(std::vector(all.begin(), all.end()));
  }

  static void extend(const Order& order, Instant now) {
    order.kept->slot.hold_until(now + (order.announced ? kAnnouncedHold : kUnannouncedHold));
  }

  void tick() {
    using enum OutputEvent::Kind;
    const Instant now = read_now().mono;
    Instant next = close_ended(now);
    for (auto& [id, order] : orders_) {
      if (!order.kept) continue;
      const copier::Slot& slot = order.kept->slot;
      const bool lapsed = now >= slot.holds_until();
      extend(order, now);
      next = std::min(next, now + kOutputTick);
      const Instant since = slot.waiting_since();
      if (lapsed || !order.kept->holds_starts()) end(id, order, kOutdated);
      if (since <= now - kLongestReplyWait) end(id, order, kLate);
      if (order.is_over) continue;
      if (since != kNever) next = std::min(next, since + kLongestReplyWait);
      if (!order.in_force && slot.covered() >= order.commits) {
        order.in_force = true;
        log_line(LogLevel::kInfo, "replies wait for the copy of " + order.name);
        told_({id, kInForce});
      }
      if (!order.in_force) next = std::min(next, now + kUntilCovered);
    }
    if (next != kNever) timer_.start(next - now);
  }

  /// A packet may have been on its way into a queue at the release.
  Instant close_ended(Instant now) {
    std::list<KeptOutput> closing;
    for (; !ended_.empty() && now >= ended_.front().first + kUntilCovered; ended_.pop_front())
      closing.emplace_back(std::move(ended_.front().second)).release();
    // The kernel takes tens of milliseconds to remove a rule.
    if (!closing.empty()) std::thread([last = std::move(closing)] {}).detach();
    return ended_.empty() ? kNever : now + kUntilCovered;
  }

  CopierLink& copier_;
  Told told_;
  Timer timer_;
  Signals starts_;
  Parcel parcel_;
  std::map<uint64_t, Order> orders_;
  std::list<std::pair<Instant, KeptOutput>> ended_;
  std::shared_ptr<std::vector<copier::Fd>> marks_;  ///< of the present copier
};

OutputKeeper::OutputKeeper(Loop& loop, CopierLink& copier, Told told)
    : state_(std::make_unique<State>(loop, copier, std::move(told))) {}

OutputKeeper::~OutputKeeper() = default;

void OutputKeeper::follow(OutputOrders orders) {
  state_->follow(std::move(orders));
}

int OutputKeeper::parcel() const {
  return state_->parcel();
}

void OutputKeeper::handle(const CopierFacts& facts) {
  state_->handle(facts);
}

}  // namespace kith
