#pragma once

#include "copier/ranges/write_trace.h"

namespace kith::copier {

/// Whether this host may rely on changed ranges. Safe for any thread.
class RangeSupport {
 public:
  /// `marker`: the file that remembers a miss, for as long as the kernel is the same.
  RangeSupport(bool wanted, std::string marker);

  /// Fails with the reason for reading that file whole. The first call for a file system tests
  /// each kind of write on a nameless file in `folder`.
  [[nodiscard]] Status check(int folder, int file);
  /// Why no file is read by ranges; empty if some may be.
  [[nodiscard]] std::string off() const;
  /// An audit has found a change that the kernel did not report.
  void turn_off();

  WriteTrace trace;

 private:
  struct Verdict {
    Status passed;
    Instant until;
  };

  bool wanted_;
  std::string marker_;
  mutable std::mutex mutex_;
  bool missed_;
  std::map<uint64_t, Verdict> verdicts_;  ///< by the ID of a file system
};

/// Waits for a write that has moved the file's stamp and is still copying its data.
void await_writes(int fd);
/// Afterwards each write or store dirties a page, so it causes an event and moves the stamp.
[[nodiscard]] Status flush_pages(int fd);

}  // namespace kith::copier
