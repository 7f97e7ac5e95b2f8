#pragma once

// What a standby has received of a round that was never committed. The files lie in the stage,
// under their paths in the tree, and may have any content. A block counts only by the hash that it
// has when it is read.

#include <optional>
#include <string>
#include <vector>

#include "copier/tree/files.h"
#include "copier/tree/manifest.h"

namespace kith::copier {

/// Makes arrivals of the files in each stage and of the blocks in a journal's draft, and removes
/// all else from the stages. Durable when it returns. No committed journal may use them. `stages`:
/// by item; an empty one is skipped.
[[nodiscard]] Status gather_arrivals(const std::vector<std::string>& stages,
                                     const std::string& draft);
/// Reads them, and gives `sink` a kHashes with the path for each chunk. Returns their room on disk.
[[nodiscard]] Result<int64_t> describe_arrivals(const std::string& stage, uint8_t item,
                                                uint64_t seed, OpSink& sink);

/// One such file, while a round writes the file of its path.
class Arrival {
 public:
  /// Invalid if the stage has none.
  [[nodiscard]] static Fd open_all(const std::string& stage);
  [[nodiscard]] static std::optional<Arrival> find(int all, const Op& put);

  /// The kData that a kHashes stands for, valid until the next call. Fails unless the hashes fit.
  [[nodiscard]] Result<Op> recall(const Op& hashes, uint64_t seed);
  /// Renames it to its path below `root`, as the new file. `base`: has the blocks that get no op;
  /// if it is invalid, they are zeros.
  [[nodiscard]] Status adopt(int root, Fd base);
  [[nodiscard]] bool is_adopted() const { return adopted_; }
  /// Whether the blocks that it has need no write.
  [[nodiscard]] bool is_in_place() const { return adopted_ && !rewritten_; }
  /// Before each op with blocks, and with none after the last. Resets those that the ops skip.
  [[nodiscard]] Status advance(const Op* blocks);

 private:
  Fd folder_;
  Fd file_;
  std::string path_;
  uint64_t size_ = 0;  ///< of the new file
  bool adopted_ = false;
  bool rewritten_ = false;
  Fd base_;
  uint64_t done_ = 0;
  Bytes buffer_;
};

/// The primary's list of a standby's arrivals. It sends their hashes in place of their blocks.
class ArrivedBlocks {
 public:
  /// An op of `describe_arrivals`.
  [[nodiscard]] Status learn(const Op& op);
  /// Each file's arrival serves only the first time that it is sent, which may overwrite it.
  [[nodiscard]] Status send(const Op& op, uint64_t seed, OpSink& sink);

 private:
  Manifest list_{0};
  std::string file_;  ///< the key of the one that is being sent, if it is listed
};

}  // namespace kith::copier
