#pragma once

#include <string_view>

#include "base/bytes.h"
#include "base/result.h"
#include "gossip/crypto.h"

namespace kith {

/// Seals rows of this node's database that nobody may read off its disk. The key is the node's own:
/// whoever has the whole data_dir has it too, as with Swarm's.
class AtRest {
 public:
  AtRest() = default;
  explicit AtRest(const Secret& key) : key_(key), keyed_(true) {}

  /// Bound to `row`, the row's key. Without a key as it is.
  [[nodiscard]] Bytes seal(std::string_view row, ByteView plain) const;
  /// What an earlier kith wrote unsealed is taken as it is. kUnauthentic: sealed by another node,
  /// or damaged.
  [[nodiscard]] Result<Bytes> open(std::string_view row, ByteView stored) const;

 private:
  Secret key_{};
  bool keyed_ = false;
};

}  // namespace kith
