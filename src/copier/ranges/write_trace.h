#pragma once

#include <mutex>
#include <thread>

#include "base/instant.h"
#include "copier/ranges/block_set.h"
#include "copier/ranges/tracepoints.h"

namespace kith::copier {

/// Collects where chosen files are written, for all threads of a copier. It touches the kernel only
/// from the first Follow on.
class WriteTrace {
 public:
  /// By Tracepoints::Event::Kind. After lost events, `done` has all blocks.
  struct Writes {
    BlockSet done;
    BlockSet dirtying;
    BlockSet begun;
    BlockSet under_way;
  };

  /// Gathers the writes to one inode number.
  class Follow {
   public:
    Follow(WriteTrace& trace, uint64_t inode);
    ~Follow();
    Follow(const Follow&) = delete;
    Follow& operator=(const Follow&) = delete;
    /// All since the last call.
    [[nodiscard]] Writes take();

   private:
    WriteTrace& trace_;
    std::multimap<uint64_t, Writes>::iterator own_;
  };

  WriteTrace() = default;
  ~WriteTrace();

  /// Why the kernel reports nothing; empty if it does.
  [[nodiscard]] std::string fault() const;
  /// For tests: discards the writes that were not taken. `noticed`: as a full buffer does.
  void lose_events(bool noticed);

 private:
  void update_filter();
  void drain();
  void note_loss();

  mutable std::mutex mutex_;
  std::multimap<uint64_t, Writes> files_;
  std::unique_ptr<Tracepoints> points_;
  std::string fault_;
  Instant check_at_;
  Fd epoll_;
  Fd stop_;
  std::thread thread_;
};

}  // namespace kith::copier
