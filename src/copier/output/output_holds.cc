#include "copier/output/output_holds.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/resource.h>

#include <algorithm>
#include <array>
#include <future>
#include <list>
#include <thread>

#include "copier/content.h"
#include "copier/output/part_hold.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// For deadlines that the agent has not moved.
constexpr int kHoldTickMs = 1000;
constexpr int kWaitingTickMs = 100;
/// A database opens its files after its start, and a container can be connected to a network.
constexpr Duration kFirstRecheck = std::chrono::seconds(10);
constexpr Duration kRecheckEvery = std::chrono::seconds(30);
constexpr Duration kPrepareRetry = std::chrono::seconds(1);

/// What epoll reports.
struct Watched {
  uint32_t order;
  uint16_t index;
  uint16_t is_process;
};

}  // namespace

class OutputHolds::State {
 public:
  State(CopyHost& host, std::function<void()> changed)
      : host_(host), changed_(std::move(changed)) {}

  ~State() {
    follow({});
    if (!reader_.joinable()) return;
    (void)eventfd_write(stop_.get(), 1);
    reader_.join();
    workers_.clear();
  }

  void follow(const OutputOrders& orders) {
    std::vector<std::shared_ptr<Entry>> ended;  // closing a rule takes a while
    const std::lock_guard lock(mutex_);
    std::erase_if(entries_, [&](const auto& one) {
      if (std::ranges::count(orders, one.first, &OutputOrder::id) != 0) return false;
      end(*ended.emplace_back(one.second));
      return true;
    });
    if (!ended.empty()) run([closing = std::move(ended)]() mutable { closing.clear(); });
    for (const OutputOrder& order : orders) {
      if (entries_.contains(order.id)) continue;
      if (!reader_.joinable()) start_reader();
      run([this, entry = entries_[order.id] = std::make_shared<Entry>(order)]() mutable {
        prepare(*std::exchange(entry, nullptr));
      });
    }
  }

  void request(uint64_t order) {
    const std::lock_guard lock(mutex_);
    if (const auto at = entries_.find(order); at != entries_.end() && at->second->hold) {
      at->second->hold->request();
      wake_senders(*at->second);
    }
  }

  [[nodiscard]] OutputFacts facts() const {
    const std::lock_guard lock(mutex_);
    OutputFacts out = kernel_facts_;
    for (const auto& [id, entry] : entries_) {
      out.orders.push_back(entry->progress);
      if (entry->hold) out.orders.back().waited = entry->hold->waited();
    }
    return out;
  }

  [[nodiscard]] std::shared_ptr<void> wake(const Items& items, Session& session) {
    const std::lock_guard lock(mutex_);
    return {this, [this, at = senders_.emplace(items, &session)](void*) {
              const std::lock_guard ending(mutex_);
              senders_.erase(at);
            }};
  }

  [[nodiscard]] std::shared_ptr<PartHold> hold_of(const Items& items) const {
    const std::lock_guard lock(mutex_);
    for (const auto& [id, entry] : entries_)
      if (entry->hold && entry->order.items == items) return entry->hold;
    return nullptr;
  }

 private:
  using Stage = OutputProgress::Stage;
  struct Entry {
    explicit Entry(OutputOrder given) : order(std::move(given)) { progress.order = order.id; }
    const OutputOrder order;
    OutputProgress progress;
    std::shared_ptr<PartHold> hold;
    std::vector<Fd> starts;
    std::vector<ControlGroup> groups;  ///< that count for its slot
    Session preparing;
    Instant recheck_at = kNever;
    uint64_t checked_commits = 0;
  };

  /// With `mutex_`.
  template <class Work>
  void run(Work work) {
    workers_.remove_if([](const std::future<void>& one) {
      return one.wait_for(Duration{}) == std::future_status::ready;
    });
    workers_.push_back(std::async(std::launch::async, std::move(work)));
  }

  // --- Preparing ---

  void prepare(Entry& entry) {
    const Status prepared = add_rules(entry);
    const bool passes = !prepared && prepared.error().code == ErrorCode::kUnavailable;
    if (passes) (void)entry.preparing.sleep(kPrepareRetry);
    const std::lock_guard lock(mutex_);
    if (!prepared) {
      entry.progress.stage = passes ? Stage::kOutdated : Stage::kRefused;
      entry.progress.obstacle = prepared.error().message;
    }
    changed_();
  }

  /// Opens the marks, and tests what this order needs of the kernel.
  [[nodiscard]] Status check_disks(const Items& items) {
    const std::lock_guard alone(testing_);
    for (const StorageItem& item : user_items(items)) {
      const auto content = open_content(host_, item);
      if (!content) return fail(ErrorCode::kUnavailable, content.error().message);
      if (file_system_of(content->root.disk()) != FileSystem::kTested)
        return fail(item.text() + " is not on ext4, XFS or Btrfs, so kith cannot see its commits");
      if (!marks_) {
        auto opened = CommitMarks::open();
        if (!opened) return fail("this host may not trace commits: " + opened.error().message);
        marks_ = std::move(*opened);
      }
      if (Status counted = marks_->check(content->root.fd.get()); !counted) return counted;
    }
    if (!marks_) return fail("it has no data");
    const std::lock_guard lock(mutex_);
    kernel_facts_ = {getpid(), marks_->slots(), marks_->descriptors()};
    return {};
  }

  [[nodiscard]] Status check_queues(const std::vector<PartContainer>& containers) {
    const std::lock_guard alone(testing_);
    for (const PartContainer& one : containers) {
      const bool by_group = !one.own_network;
      if (queues_work_.contains(by_group)) continue;
      if (Status works = PacketQueue::test(*marks_, by_group); !works) return works;
      queues_work_.insert(by_group);
    }
    return {};
  }

  /// Until the rounds can go on, the first reply would wait in vain.
  [[nodiscard]] static Status await_clearances(Entry& entry) {
    const auto cleared = [&](const NodeId& standby) {
      return read_clearances(entry.order.items, standby).has_value();
    };
    while (!std::ranges::all_of(entry.order.standbys, cleared))
      if (Status slept = entry.preparing.sleep(kClearancePoll); !slept) return slept;
    return {};
  }

  [[nodiscard]] static Status open_starts(const Items& items, std::vector<Fd>& files,
                                          std::vector<OutputProgress::Starts>& sizes) {
    for (const StorageItem& definition : project_definitions(items)) {
      const std::string folder = UnitFiles::of(definition).starts;
      (void)mkdir(folder.c_str(), 0700);
      const std::string path = folder + "/" + project_defined_by(definition);
      const Fd& file = files.emplace_back(open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600));
      struct stat info {};
      if (!file || fstat(file.get(), &info) != 0) return errno_fault("open", path);
      sizes.push_back({file.get(), info.st_size});
    }
    return {};
  }

  [[nodiscard]] Status add_rules(Entry& entry) {
    const OutputOrder& order = entry.order;
    OutputProgress progress{order.id, Stage::kPrepared};
    std::vector<Fd> starts;
    Status ready = check_disks(order.items);
    if (ready) ready = await_clearances(entry);
    if (ready) ready = open_starts(order.items, starts, progress.starts);
    auto containers = ready ? part_containers(host_, order) : fail(ready.error());
    if (!containers) return fail(containers.error());
    if (Status works = check_queues(*containers); !works) return works;
    const auto slot = count_commits(entry, *containers);
    if (!slot) return fail(slot.error());
    const auto hold = PartHold::open(*marks_, *slot, order, std::move(*containers));
    if (!hold) return fail(hold.error());

    const std::lock_guard lock(mutex_);
    if (Status wanted = entry.preparing.check(); !wanted) return wanted;
    progress.slot = *slot;
    for (const PacketQueue& queue : (*hold)->queues()) {
      watch(queue.descriptor(), order.id, progress.queues.size(), false);
      progress.queues.push_back(queue.descriptor());
      progress.queue_numbers.push_back(queue.number());
    }
    for (size_t i = 0; i < (*hold)->processes().size(); ++i)
      watch((*hold)->processes()[i].get(), order.id, i, true);
    entry.hold = *hold;
    entry.progress = std::move(progress);
    entry.starts = std::move(starts);
    entry.recheck_at = read_now().mono + kFirstRecheck;
    return {};
  }

  /// Gives the entry a slot. They take turns, since the agent keeps an old rule for a moment.
  [[nodiscard]] Result<uint32_t> count_commits(Entry& entry,
                                               const std::vector<PartContainer>& containers) {
    const std::lock_guard lock(mutex_);
    if (Status wanted = entry.preparing.check(); !wanted) return fail(wanted.error());
    if (entries_.size() >= Slot::kCount) return fail("this host has too many synchronous projects");
    const auto is_used = [&](const auto& one) { return one.second->progress.slot == last_slot_; };
    do last_slot_ = last_slot_ % (Slot::kCount - 1) + 1;
    while (std::ranges::any_of(entries_, is_used));
    marks_->slot(last_slot_).reset();
    entry.progress.slot = last_slot_;
    for (const PartContainer& one : containers) {
      if (Status added = marks_->add(one.group, last_slot_); !added) return fail(added.error());
      entry.groups.push_back(one.group);
    }
    return last_slot_;
  }

  // --- With `mutex_` ---

  void watch(int descriptor, uint64_t order, size_t index, bool is_process) const {
    epoll_event event{EPOLLIN | (is_process ? EPOLLONESHOT : 0U), {}};
    event.data.u64 = std::bit_cast<uint64_t>(
        Watched{static_cast<uint32_t>(order), static_cast<uint16_t>(index), is_process});
    (void)epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, descriptor, &event);
  }

  void end(Entry& entry) const {
    entry.preparing.stop();
    for (const ControlGroup& group : entry.groups) marks_->remove(group);
    if (!entry.hold) return;
    entry.hold->end();
    let_go(entry);
    // The agent's descriptors would keep them there.
    for (const PacketQueue& queue : entry.hold->queues())
      (void)epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, queue.descriptor(), nullptr);
  }

  static void let_go(const Entry& entry) {
    entry.hold->release();
    for (const Fd& file : entry.starts) (void)fcntl(file.get(), F_SETLEASE, F_UNLCK);
  }

  void outdate(Entry& entry) const {
    if (std::exchange(entry.progress.stage, Stage::kOutdated) != Stage::kOutdated) changed_();
    entry.recheck_at = kNever;
  }

  void wake_senders(const Entry& entry) const {
    for (auto [one, last] = senders_.equal_range(entry.order.items); one != last; ++one)
      one->second->wake();
  }

  void hear(const Watched& what) {
    const auto at = entries_.find(what.order);
    if (at == entries_.end() || !at->second->hold) return;
    Entry& entry = *at->second;
    if (what.is_process != 0) {
      entry.hold->ended(what.index);
      outdate(entry);
    } else if (entry.hold->read(what.index)) {
      wake_senders(entry);
    }
  }

  /// Gives the time until the next call, as for epoll_wait.
  int tick(Instant now) {
    int wait = kHoldTickMs;
    for (const auto& [id, entry] : entries_) {
      if (!entry->hold) continue;
      const Slot& slot = entry->hold->slot();
      if (const Instant until = slot.holds_until(); until != Instant{} && now >= until) {
        let_go(*entry);
        outdate(*entry);
      }
      if (slot.waiting_since() != kNever) wait = kWaitingTickMs;
      if (now < entry->recheck_at) continue;
      entry->recheck_at = now + kRecheckEvery;
      if (std::exchange(entry->checked_commits, slot.commits()) != slot.commits())
        run([this, checked = entry]() mutable { recheck(*std::exchange(checked, nullptr)); });
    }
    return wait;
  }

  void start_reader() {
    epoll_ = Fd(epoll_create1(EPOLL_CLOEXEC));
    stop_ = Fd(eventfd(0, EFD_CLOEXEC));
    watch(stop_.get(), 0, 0, false);
    reader_ = std::thread([this] { read_queues(); });
  }

  // --- Threads ---

  void recheck(Entry& entry) {
    const auto now = part_containers(host_, entry.order);
    if (now ? *now == entry.hold->containers() : now.error().code == ErrorCode::kUnavailable)
      return;
    const std::lock_guard lock(mutex_);
    outdate(entry);
  }

  void read_queues() {
    setpriority(PRIO_PROCESS, 0, -5);
    std::array<epoll_event, 16> events{};
    for (int wait = kHoldTickMs;;) {
      const int count = epoll_wait(epoll_.get(), events.data(), events.size(), wait);
      const std::lock_guard lock(mutex_);
      for (const epoll_event& event : std::span(events).first(std::max(count, 0))) {
        if (event.data.u64 == 0) return;
        hear(std::bit_cast<Watched>(uint64_t{event.data.u64}));
      }
      wait = tick(read_now().mono);
    }
  }

  CopyHost& host_;
  const std::function<void()> changed_;
  std::mutex testing_;  ///< before `mutex_`
  std::unique_ptr<CommitMarks> marks_;
  std::set<bool> queues_work_;  ///< by whether the rule is for one control group
  mutable std::mutex mutex_;    ///< of the following; never held while a disk or Docker is asked
  std::map<uint64_t, std::shared_ptr<Entry>> entries_;
  std::multimap<Items, Session*> senders_;
  OutputFacts kernel_facts_;
  uint32_t last_slot_ = CommitMarks::kTestSlot;
  Fd epoll_;
  Fd stop_;
  std::thread reader_;
  std::list<std::future<void>> workers_;
};

OutputHolds::Ticket::Ticket(std::shared_ptr<PartHold> hold, const NodeId& standby)
    : hold_(std::move(hold)), standby_(standby), commits_(hold_->slot().commits()) {}

void OutputHolds::Ticket::redeem() const {
  hold_->cover(standby_, commits_);
}

bool OutputHolds::Ticket::has_commits() const {
  return commits_ > hold_->slot().covered();
}

std::vector<std::string> OutputHolds::Ticket::freezers() const {
  std::vector<std::string> out;
  for (const PartContainer& one : hold_->containers())
    if (one.writes) out.push_back(one.freezer);
  return out;
}

OutputHolds::OutputHolds(CopyHost& host, std::function<void()> changed)
    : state_(std::make_unique<State>(host, std::move(changed))) {}

OutputHolds::~OutputHolds() = default;

void OutputHolds::follow(const OutputOrders& orders) {
  state_->follow(orders);
}

void OutputHolds::request(uint64_t order) {
  state_->request(order);
}

OutputFacts OutputHolds::facts() const {
  return state_->facts();
}

std::shared_ptr<void> OutputHolds::wake(const Items& items, Session& session) {
  return state_->wake(items, session);
}

bool OutputHolds::wants_round(const Items& items, const NodeId& to) const {
  const auto hold = state_->hold_of(items);
  return hold && hold->wants_round(to);
}

std::optional<OutputHolds::Ticket> OutputHolds::ticket(const Items& items, const NodeId& to) const {
  auto hold = state_->hold_of(items);
  return hold ? std::optional(Ticket(std::move(hold), to)) : std::nullopt;
}

}  // namespace kith::copier
