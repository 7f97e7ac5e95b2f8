#include "engine/docker/path_pool.h"

#include <algorithm>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

namespace kith {
namespace {

constexpr Duration kLateAnswerLasts = std::chrono::seconds(5);
constexpr Duration kShortestMeasurement = std::chrono::milliseconds(20);

}  // namespace

struct PathPool::Shared {
  std::mutex mutex;
  PathPool* pool = nullptr;  ///< null once it is destroyed
};

PathPool::PathPool(Loop& loop, Look look, Duration patience, std::function<void()> recovered)
    : loop_(loop),
      look_(std::move(look)),
      patience_(patience),
      recovered_(std::move(recovered)),
      shared_(std::make_shared<Shared>()),
      kick_(loop, [this] { start_next(); }),
      timeout_(loop, [this] { time_out(); }) {
  shared_->pool = this;
}

PathPool::~PathPool() {
  const std::lock_guard lock(shared_->mutex);
  shared_->pool = nullptr;
}

void PathPool::look(const std::string& path, Instant measure_until, Done done, bool compare) {
  queue_.push_back({path, measure_until, std::move(done), compare});
  kick_.start(Duration::zero());
}

size_t PathPool::hung() const {
  return static_cast<size_t>(
      std::ranges::count_if(running_, [](const auto& one) { return !one.second.done; }));
}

void PathPool::start_next() {
  const Instant now = read_now().mono;
  std::erase_if(late_, [&](const auto& one) { return one.second.until <= now; });
  for (Job& job : std::exchange(queue_, {})) {
    const auto under_way = running_.find(job.path);
    const bool busy = under_way != running_.end();
    if (const auto late = late_.find(job.path); late != late_.end())
      job.done(late->second.facts);
    else if ((busy && !under_way->second.done) || hung() >= kMaxHung)
      job.done({Presence::kSlow});
    else if (busy || running_.size() - hung() >= kMaxRunning)
      queue_.push_back(std::move(job));
    else
      start(std::move(job));
  }
  Instant next = kNever;
  for (const auto& [path, look] : running_)
    if (look.done) next = std::min(next, look.deadline);
  if (next == kNever)
    timeout_.stop();
  else
    timeout_.start(std::max(next - now, Duration::zero()));
}

void PathPool::start(Job job) {
  const Instant now = read_now().mono;
  const Duration budget = job.measure_until == Instant::min()
                              ? Duration{}
                              : std::max(job.measure_until - now, kShortestMeasurement);
  try {
    std::thread([shared = shared_, look = look_, path = job.path, budget, compare = job.compare] {
      const StorageFacts facts = look(path, budget, compare);
      const std::lock_guard lock(shared->mutex);
      if (shared->pool != nullptr)
        shared->pool->loop_.post([shared, path, facts] {
          if (shared->pool != nullptr) shared->pool->finished(path, facts);
        });
    }).detach();
  } catch (const std::system_error&) {
    return job.done({Presence::kSlow});
  }
  running_[job.path] = {std::move(job.done), now + budget + patience_};
}

void PathPool::finished(const std::string& path, const StorageFacts& facts) {
  const Done done = std::move(running_.extract(path).mapped().done);
  if (done) {
    done(facts);
  } else {
    late_[path] = {facts, read_now().mono + kLateAnswerLasts};
    recovered_();
  }
  start_next();
}

void PathPool::time_out() {
  const Instant now = read_now().mono;
  for (auto& [path, look] : running_)
    if (look.done && look.deadline <= now) std::exchange(look.done, {})({Presence::kSlow});
  start_next();
}

}  // namespace kith
