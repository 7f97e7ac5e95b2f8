#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "state/features.h"

namespace kith {

constexpr size_t kMaxKeyHistory = 256;

/// The fields of a greeting by which two agents decide whether they may exchange state.
struct Introduction {
  /// The IDs of the keys that the sender's cluster has had, in ascending order. Never empty.
  std::vector<uint64_t> history = {};
  bool presumed = false;   ///< an agent before 0.5.0 stored the state, perhaps under another key
  bool blank = false;      ///< it has met nobody, and stores only documents about itself
  bool knows_you = false;  ///< its roster has, or had, the receiver
  /// The address at which the sender sees a live agent with the receiver's identity, if any.
  std::string alive_at = {};
  /// The sender's own address, if it may be a copy of its node and takes no part in the cluster.
  std::string copy_at = {};
  bool operator==(const Introduction&) const = default;
};

/// `decode_greeting` reads this too.
[[nodiscard]] Bytes encode(const Greeting& greeting, const Introduction& introduction);
/// Nothing for the greeting of an agent before 0.5.0, or a malformed one.
[[nodiscard]] std::optional<Introduction> decode_introduction(ByteView greeting);

}  // namespace kith
