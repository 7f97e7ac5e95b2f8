#pragma once

// The changes that turn one capture of a tree into the next. They travel between copiers and are
// stored in journals, so their encoding is a format: docs/design/volumes.md.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/bytes.h"
#include "base/result.h"
#include "state/lineage.h"

namespace kith::copier {

constexpr size_t kBlock = 16 * 1024;  ///< the unit of comparing and sending
constexpr size_t kBlocksPerChunk = 64;
constexpr size_t kChunk = kBlock * kBlocksPerChunk;
constexpr size_t kMaxOpData = 16 * kBlock;
constexpr size_t kMaxPath = 16 * 1024;
constexpr size_t kMaxDepth = 256;
constexpr size_t kMaxXattrs = 256 * 1024;  ///< of one file, names and values together
constexpr size_t kMaxOp = 320 * 1024;
constexpr uint64_t kMaxFileSize = uint64_t{1} << 50;

[[nodiscard]] Hash128 hash_of(ByteView bytes, uint64_t seed);

/// What is copied of one name, besides a file's blocks.
struct Entry {
  /// A whiteout is the character device 0:0, by which a layer of overlayfs hides a name of the
  /// layers below.
  enum class Kind : uint8_t { kFolder, kFile, kSymlink, kFifo, kHardLink, kWhiteout };
  Kind kind = Kind::kFolder;
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  int64_t mtime_s = 0;
  uint32_t mtime_ns = 0;
  uint64_t size = 0;
  Hash128 content = {};     ///< of a file; if it has one block, that block's hash
  std::string target = {};  ///< of a symlink; of a hard link, the first of the file's paths
  std::string xattrs = {};  ///< ordered by name: see `add_xattr`
  bool operator==(const Entry&) const = default;
};
[[nodiscard]] std::string encode(const Entry& entry);
[[nodiscard]] Result<Entry> decode_entry(ByteView bytes);

void add_xattr(std::string& xattrs, std::string_view name, std::string_view value);
/// Takes the first off `xattrs`; false at their end.
[[nodiscard]] bool next_xattr(std::string_view& xattrs, std::string& name, std::string_view& value);

enum class KeepCause : uint8_t {
  kChanged,     ///< the primary's content has changed under an unchanged time
  kDiffers,     ///< the two have equal times and other content, for an unknown reason
  kMissing,     ///< it did not arrive when the primary's folder was copied to another disk
  kUnreadable,  ///< on the primary
};

/// Each states an end result, so a journal can be applied again from its beginning.
struct Op {
  enum class Kind : uint8_t {
    kPut,      ///< `path` is `entry`. A file's kData and kZero follow.
    kReplace,  ///< the same, and the file keeps nothing of what it held
    kData,
    kZero,
    kRemove,   ///< with all below it
    kBarrier,  ///< what came before must not be repeated after what follows
    /// In a list of what a standby has: those of the chunk numbered `offset`. In a round: in place
    /// of a kData of that `length`, whose blocks have arrived before.
    kHashes,
    kMove,   ///< the file that `bytes` names leaves the tree, and the next kPlace puts it at `path`
    kPlace,  ///< in a journal, `offset` says which staging folder these two use
    kKeep,   ///< save the standby's version of `path`; `offset` is a KeepCause, `length` 1 after a
             ///< power cut
  };
  Kind kind = Kind::kPut;
  uint8_t item = 0;  ///< which tree of the set
  std::string path = {};
  Entry entry = {};
  uint64_t offset = 0;
  uint64_t length = 0;  ///< of kZero
  ByteView bytes = {};  ///< of kData, kHashes and kMove; borrowed

  [[nodiscard]] bool writes_blocks() const { return kind == Kind::kData || kind == Kind::kZero; }
  [[nodiscard]] bool has_entry() const { return kind == Kind::kPut || kind == Kind::kReplace; }
};

/// Appends it, with its length in front.
void encode(const Op& op, Bytes& out);
/// The length of the first op in `bytes`, which must have four bytes.
[[nodiscard]] size_t op_length(ByteView bytes);
/// Takes one off the front of `bytes`. A path that could leave its tree is an error.
[[nodiscard]] Result<Op> take_op(ByteView& bytes);

class OpSink {
 public:
  virtual ~OpSink() = default;
  [[nodiscard]] virtual Status put(const Op& op) = 0;
  /// Called often, with how much was read. A failure ends the work.
  [[nodiscard]] virtual Status progress(int64_t /*bytes*/) { return {}; }
};

/// Passes the ops to a function, if any, and the progress to another sink, if any.
class OpCallback final : public OpSink {
 public:
  explicit OpCallback(std::function<Status(const Op&)> each = {}, OpSink* listener = nullptr)
      : each_(std::move(each)), listener_(listener) {}
  Status put(const Op& op) override { return each_ ? each_(op) : Status{}; }
  Status progress(int64_t bytes) override {
    return listener_ != nullptr ? listener_->progress(bytes) : Status{};
  }

 private:
  std::function<Status(const Op&)> each_;
  OpSink* listener_;
};

}  // namespace kith::copier
