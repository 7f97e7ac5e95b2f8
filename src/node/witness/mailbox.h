#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/result.h"
#include "state/witness_frames.h"

namespace kith::witness {

/// The letters on a witness's disk, in the order of their last change.
class Mailbox {
 public:
  static constexpr size_t kMaxBytes = size_t{64} * 1024 * 1024;
  using Rows = std::map<std::string, Bytes>;

  /// Takes its rows out of `meta`.
  Mailbox(uint64_t boot, Rows& meta);

  /// Sets the letters of `out`, from `after` on.
  void read(Cursor after, Answer& out) const;
  /// The rows for those deposits whose slots the member has read. Fails if they do not fit.
  [[nodiscard]] Result<Rows> accept(const Poll& poll) const;
  /// They are on disk.
  void stored(Rows rows);

  [[nodiscard]] size_t bytes() const { return bytes_; }

 private:
  uint64_t boot_;
  uint64_t last_ = 0;
  size_t bytes_ = 0;
  std::map<uint64_t, Letter> letters_;     ///< by sequence number
  std::map<uint64_t, uint64_t> sequence_;  ///< by slot
};

}  // namespace kith::witness
