#include "volumes/tree/instant_image.h"

#include <fcntl.h>

#include <algorithm>
#include <ctime>
#include <limits>

#include "io/loop.h"
#include "volumes/tree/op_file.h"

namespace kith::volumes {
namespace {

constexpr int kPassesForShortPause = 4;
constexpr size_t kHeldInMemory = 8 << 20;
constexpr int64_t kEnoughToMeasure = 8 << 20;

/// Nothing waits for the network while containers are frozen.
class HeldOps final : public OpSink {
 public:
  explicit HeldOps(const std::string& folder) : folder_(folder) {}

  Status put(const Op& op) override {
    encode(op, buffer_);
    if (buffer_.size() < kHeldInMemory) return {};
    if (!file_) file_ = Fd(open(folder_.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600));
    if (!file_ || !write_at(file_.get(), buffer_, spilled_))
      return errno_fault("write to", folder_);
    spilled_ += buffer_.size();
    buffer_.clear();
    return {};
  }
  Status progress(int64_t bytes) override {
    read += bytes;
    return {};
  }

  Status send(OpSink& sink) const {
    if (Status sent = read_ops(file_.get(), 0, spilled_, sink); !sent) return sent;
    for (ByteView rest = buffer_; !rest.empty();) {
      const auto op = take_op(rest);
      if (Status sent = op ? sink.put(*op) : fail(op.error()); !sent) return sent;
    }
    return {};
  }

  int64_t read = 0;

 private:
  const std::string& folder_;
  Bytes buffer_;
  Fd file_;
  uint64_t spilled_ = 0;
};

double seconds(Duration time) {
  return std::max(std::chrono::duration<double>(time).count(), 1e-6);
}

}  // namespace

Duration thread_time() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return std::chrono::seconds(now.tv_sec) + Duration(now.tv_nsec);
}

int64_t InstantImager::readable_in(Duration time) const {
  return static_cast<int64_t>(bytes_per_second_ * seconds(time));
}

Status InstantImager::settling_pass(Imager& imager, OpSink& sink, const Imager::Pass& how) {
  struct Counting final : OpSink {
    explicit Counting(OpSink& inner) : next(inner) {}
    Status put(const Op& op) override {
      sent += static_cast<int64_t>(op.bytes.size());
      return next.put(op);
    }
    Status progress(int64_t bytes) override {
      read += bytes;
      return next.progress(bytes);
    }
    OpSink& next;
    int64_t read = 0;
    int64_t sent = 0;
  } counting(sink);
  const Duration before = thread_time();
  const Status done = imager.pass(counting, how);
  // What a pause reads was written a moment ago, so it is in the page cache.
  if (counting.read >= kEnoughToMeasure && counting.sent < counting.read / 4)
    bytes_per_second_ = static_cast<double>(counting.read) / seconds(thread_time() - before);
  return done;
}

Result<bool> InstantImager::frozen_pass(Imager& imager, OpSink& sink, Owner& owner,
                                        int64_t budget) {
  const auto writers = owner.writers();
  if (!writers)
    return writers.error().code == ErrorCode::kUnavailable ? Result<bool>(false)
                                                           : fail(writers.error());
  if (writers->empty()) return false;
  HeldOps held(spill_folder_);
  Instant at;
  Duration pause{};
  const Status read = freezer_.while_frozen(
      *writers,
      [&] {
        at = read_now().mono;
        return imager.pass(held, {.frozen = true, .budget = budget});
      },
      pause);
  owner.paused(pause);
  if (!read && read.error().code != ErrorCode::kUnavailable) return fail(read.error());
  // A container that started meanwhile was not frozen.
  const auto after = owner.writers();
  const Result<bool> taken = read && after && *after == *writers ? owner.taken(at) : false;
  if (!taken) return taken;
  if (Status sent = held.send(sink); !sent) return fail(sent.error());
  return taken;
}

Status InstantImager::take(Imager& imager, OpSink& sink, Owner& owner, Instant overdue,
                           const Imager::Pass& first) {
  constexpr Duration kGiveUp = std::chrono::seconds(30);
  Instant hopeless = kNever;
  for (int passes = first.recheck ? 1 : 0;; ++passes) {
    if (Status begun = owner.attempt(); !begun) return begun;
    const Duration before = thread_time();
    if (passes > 0)
      if (Status sent = settling_pass(imager, sink, passes == 1 ? first : Imager::Pass{}); !sent)
        return sent;
    const Instant at = read_now().mono;
    const auto moved = passes == 0 ? imager.look(first) : imager.look();
    if (!moved) return fail(moved.error());
    const bool patient = passes < kPassesForShortPause;
    const int64_t budget = !patient && at >= overdue
                               ? std::numeric_limits<int64_t>::max()
                               : readable_in(patient ? kShortPause : kPauseBudget);
    const Result<bool> taken = !moved->any ? owner.taken(at)
                               : passes >= 2 && moved->bytes <= budget
                                   ? frozen_pass(imager, sink, owner, budget)
                                   : false;
    if (!taken) return fail(taken.error());
    if (*taken) return {};
    if (patient) continue;
    if (at >= hopeless)
      return fail(
          "its files keep changing, and freezing the service's containers does not stop that. Stop "
          "whatever else writes to it");
    if (at >= overdue) hopeless = std::min(hopeless, at + kGiveUp);
    if (Status slept = owner.sleep(std::max<Duration>(4 * (thread_time() - before), kPauseBudget));
        !slept)
      return slept;
  }
}

}  // namespace kith::volumes
