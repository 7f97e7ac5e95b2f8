#pragma once

#include "base/bytes.h"
#include "base/result.h"
#include "lease/lease.h"

namespace kith {

/// What a voter must not forget about the next list: on disk before it answers.
struct SuccessionState {
  VoterList base;  ///< the present one
  Ballot promised;
  Ballot accepted;
  std::vector<NodeId> next;
};

// Numbers big-endian, lists behind their length. What a later version appends is passed over.
[[nodiscard]] Bytes encode(const LeaseMessage& message);
[[nodiscard]] Result<LeaseMessage> decode_lease_message(ByteView bytes);
[[nodiscard]] Bytes encode(const SuccessionState& state);
[[nodiscard]] Result<SuccessionState> decode_succession_state(ByteView bytes);
/// The same without `base`.
[[nodiscard]] Bytes encode_founding_state(const SuccessionState& state);
[[nodiscard]] Result<SuccessionState> decode_founding_state(ByteView bytes);

}  // namespace kith
