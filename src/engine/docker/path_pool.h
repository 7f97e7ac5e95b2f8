#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "io/loop.h"
#include "io/timer.h"
#include "state/storage.h"

namespace kith {

/// Looks at paths on threads of their own, so that a hung mount stalls neither the loop nor other
/// paths. A path that does not answer in time is reported as kSlow, and gets no second thread.
class PathPool {
 public:
  using Look = std::function<StorageFacts(const std::string& path, Duration budget, bool compare)>;
  using Done = std::function<void(const StorageFacts&)>;

  static constexpr size_t kMaxRunning = 4;
  static constexpr size_t kMaxHung = 64;  ///< beyond, every path is kSlow until one answers

  /// `look` runs on the threads and may outlive this. `recovered`: a slow path has answered.
  PathPool(Loop& loop, Look look, Duration patience, std::function<void()> recovered);
  ~PathPool();
  PathPool(const PathPool&) = delete;
  PathPool& operator=(const PathPool&) = delete;

  /// `done` is never called from inside this. A measurement ends at `measure_until`.
  void look(const std::string& path, Instant measure_until, Done done, bool compare = false);

 private:
  struct Shared;
  struct Job {
    std::string path;
    Instant measure_until;
    Done done;
    bool compare = false;
  };
  struct Running {
    Done done;  ///< empty once it has timed out
    Instant deadline;
  };
  struct Late {
    StorageFacts facts;
    Instant until;
  };

  void start_next();
  void start(Job job);
  void finished(const std::string& path, const StorageFacts& facts);
  void time_out();
  [[nodiscard]] size_t hung() const;

  Loop& loop_;
  Look look_;
  Duration patience_;
  std::function<void()> recovered_;
  std::shared_ptr<Shared> shared_;
  std::deque<Job> queue_;
  std::map<std::string, Running> running_;
  std::map<std::string, Late> late_;  ///< so that a path that is always slow gets an answer
  Timer kick_;
  Timer timeout_;
};

}  // namespace kith
