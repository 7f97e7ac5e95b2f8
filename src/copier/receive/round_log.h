#pragma once

// Small rounds on a standby's disk, at the cost of one write and one flush. All sets of a host
// share it: docs/design/volumes.md.
//
// The files `rounds-0` and `rounds-1` are overwritten in turn. So are `rounds-2` and `rounds-3`,
// which take the large rounds, so that no small one waits for their flush. A record begins at a
// multiple of 4096 bytes. It has an XXH3-128 of its rest, the file's generation (8 bytes), the
// lengths of the ops and of the commit (4 bytes each), and then those two. Numbers are
// little-endian. A file ends before the first record that is damaged or of another generation.

#include <array>
#include <memory>
#include <mutex>

#include "copier/messages.h"
#include "copier/tree/ops.h"

namespace kith::copier {

/// Safe for any thread. Only the holder of its items may use a record.
class RoundLog {
 public:
  struct Segment;
  struct Record {
    Message commit;
    std::shared_ptr<Segment> segment;  ///< is not overwritten while this exists
    uint64_t begin = 0;                ///< of the ops
    uint64_t end = 0;
    bool applied = false;
    std::vector<bool> has_ops = {};  ///< by item; empty if that is not known

    [[nodiscard]] Status read(OpSink& sink) const;
  };
  using Records = std::vector<std::shared_ptr<Record>>;

  explicit RoundLog(std::string folder) : folder_(std::move(folder)) {}

  /// All that the files have, also what is long settled, in no order. Only before any `append`.
  [[nodiscard]] Records load();
  /// Makes it the last unsettled one.
  void keep(const std::shared_ptr<Record>& record);
  /// Durable and kept when it returns. Null: there is no room.
  [[nodiscard]] Result<std::shared_ptr<Record>> append(ByteView ops, const Message& commit);
  /// The oldest first. They all have the same items.
  [[nodiscard]] Records unsettled(const StorageItem& item) const;
  void release(const Records& records);
  /// The right to gather a large round in memory, which one set has at a time. Null: it is taken,
  /// or the disk has little room.
  [[nodiscard]] std::shared_ptr<void> admit_large();
  /// Deletes the files for large rounds, unless they are in use.
  void shrink();

 private:
  struct Lane {
    size_t first_file;
    uint64_t file_bytes;
    std::mutex writing = {};
    std::array<std::weak_ptr<Segment>, 2> files = {};
    std::shared_ptr<Segment> current = {};
  };

  [[nodiscard]] std::string path(const Lane& lane, size_t file) const;
  void load(Lane& lane, size_t file, Records& out);
  [[nodiscard]] bool make_room(Lane& lane, uint64_t bytes);

  std::string folder_;
  Lane small_{0, 16 << 20};
  Lane large_{2, 128 << 20};
  mutable std::mutex mutex_;  ///< of the following; never held while writing
  std::weak_ptr<void> admitted_;
  Records unsettled_;
};

}  // namespace kith::copier
