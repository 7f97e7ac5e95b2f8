#pragma once

// Sends what differs between a tree and its manifest as ops, and updates the manifest. Other
// processes may write to the tree meanwhile: docs/design/volumes.md says why a pass, followed by a
// look that finds nothing, has sent one instant.

#include <cstdint>
#include <string>

#include "copier/tree/changes.h"

namespace kith::copier {

/// As Entry::content: the file was not read, and its op has no blocks. Only in checkpoints.
constexpr Hash128 kContentInPlace{UINT64_MAX, UINT64_MAX};

struct Pass {
  using Leaves = std::function<bool(const struct stat&, const std::optional<Manifest::Known>&)>;

  uint8_t item = 0;
  /// The writers are frozen. Files are read without being settled, and read again next time. It
  /// fails with kUnavailable if something else has written meanwhile; the manifest stays right.
  bool frozen = false;
  bool renames = true;  ///< the sink knows kMove
  /// Gets the path of a file that the disk cannot read, if that is the error.
  std::string* unreadable = nullptr;
  /// Chooses the settled files whose content stays in place.
  Leaves leaves = {};
  /// Of a frozen pass: the root is a snapshot from the freeze in which the last look was made, and
  /// the writers run again. Events since then are for the next look.
  bool of_snapshot = false;
  /// Of a frozen pass: the writers run after all. Only events show that they have written.
  bool running = false;
};

/// Sends what the last look has found, but for the manifest's pending entries. After any other
/// failure than that of a frozen pass, roll the changes back.
[[nodiscard]] Status send_changes(Changes& changes, const Root& root, OpSink& sink,
                                  const Pass& how = {});

/// A look and a pass with the pending entries, which are committed. For a tree that nothing
/// writes to.
[[nodiscard]] Status scan(Changes& changes, const Root& root, OpSink& sink, const Pass& how = {});

/// Timestamps come from the coarse clock, so a write within the same tick would leave the stamp as
/// it is.
void wait_for_next_tick(const timespec& ctime);
/// The same for all that was written until now.
void wait_for_next_tick();

}  // namespace kith::copier
