#pragma once

#include <memory>
#include <vector>

#include "copier/tree/files.h"

namespace kith::copier {

/// Reads the kernel's tracepoints for writes, through perf_event_open(2). One thread at a time.
class Tracepoints {
 public:
  /// The kernel compares each write with each of them. With more it reports all writes.
  static constexpr size_t kMaxFiltered = 128;

  /// Of any file system. It may name more than was written, or a direct read.
  struct Event {
    enum class Kind : uint8_t {
      kDone,
      kDirtying,  ///< a processor's latest, so a flush may not find its pages yet
      kBegun,     ///< a direct write, which gets a kDone too
      kUnderWay,  ///< a direct write whose end this kernel does not report
    };
    uint64_t inode;
    uint64_t offset;
    uint64_t length;
    Kind kind;
  };

  /// `epoll` becomes readable when a buffer needs a `drain`.
  [[nodiscard]] static Result<std::unique_ptr<Tracepoints>> open(int epoll);
  ~Tracepoints();

  /// In place of those before, with no gap.
  [[nodiscard]] Status follow(const std::vector<uint64_t>& inodes);
  /// False: some may have been lost.
  [[nodiscard]] bool drain(const std::function<void(const Event&)>& hear);
  /// False once a processor was added, or was off, as in a suspend. It reports nothing then.
  [[nodiscard]] bool covers_all_processors();

 private:
  struct Point;
  struct Ring;

  Tracepoints();
  [[nodiscard]] Status find_points();

  std::vector<Point> points_;
  std::vector<std::unique_ptr<Ring>> rings_;
  std::vector<Fd> events_;
  long processors_;
  bool unfiltered_ = false;
};

}  // namespace kith::copier
