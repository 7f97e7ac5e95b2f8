#pragma once

// What an agent understands, and what a document needs of the agents that read it.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/instant.h"
#include "base/result.h"

namespace kith {

constexpr const char* kSecondRepositoryFeature = "second-repository";

/// Names of behaviour that an agent without it would get wrong.
using Features = std::vector<std::string>;
constexpr size_t kMaxFeatures = 256;
constexpr size_t kMaxFeatureName = 64;

/// From this protocol version on, agents open each stream with a Greeting and honour a document's
/// `requires`.
constexpr uint32_t kProtocolWithFeatures = 2;

/// The defaults describe kith 0.1.0, which publishes none of this.
struct Capabilities {
  uint32_t min_protocol = 1;
  uint32_t max_protocol = 1;
  Features features = {};
  bool operator==(const Capabilities&) const = default;
};

/// Those of this binary.
[[nodiscard]] Capabilities own_capabilities();

[[nodiscard]] bool within_limits(const Features& features);
/// Those of `wanted` that are not in `available`.
[[nodiscard]] Features missing_features(const Features& wanted, const Features& available);
/// Those that an agent of a supported release may lack.
[[nodiscard]] Features recent_features(const Features& features);
/// For messages: `feature a`, `features a, b`.
[[nodiscard]] std::string features_text(const Features& features);

/// The `requires` list of a document's body. A malformed list yields a name that no agent has.
[[nodiscard]] Features required_features(std::string_view body);
/// `body`, with `requires` naming the recent features that it uses. `before` is the body that it
/// replaces, or empty. A use that an earlier release stored without naming it stays unnamed, so
/// that the document can still be edited during an upgrade.
[[nodiscard]] std::string with_required_features(std::string_view key, std::string body,
                                                 std::string_view before);

/// The first frame that each side sends on a stream.
struct Greeting {
  std::string name;  ///< of the sender's node
  Capabilities capabilities;
  Features in_use;      ///< by the sender's documents: it refuses a peer that lacks one
  WallTime clock = {};  ///< the sender's
};
[[nodiscard]] Bytes encode(const Greeting& greeting);
[[nodiscard]] Result<Greeting> decode_greeting(ByteView bytes);

}  // namespace kith
