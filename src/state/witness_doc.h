#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "base/ids.h"
#include "gossip/key_ring.h"

namespace kith {

constexpr std::string_view kWitnessPrefix = "witness/";
constexpr std::string_view kWitnessFeature = "witnesses";
constexpr size_t kMaxWitnesses = 4;

/// `witness/<ID of its first token>`: a voter that is no member. docs/design/witness.md
struct WitnessDoc {
  uint64_t id = 0;
  NodeId issuer = {};  ///< the only member that accepts `token`
  NodeId node = {};    ///< none until the witness has shown the token
  std::string name = {};
  Endpoint address = {};  ///< where it was met
  /// Until it has used its link key.
  std::optional<ClusterKey> token = {};
  NodeId replaces = {};    ///< a member that is banned before the witness is enrolled
  ClusterKey secret = {};  ///< with `node`. The witness never gets it.
  bool operator==(const WitnessDoc&) const = default;

  [[nodiscard]] std::string key() const;
  /// Of the streams between the witness and the members.
  [[nodiscard]] ClusterKey link_key() const;
};

/// Admits a witness and nothing else, and does not reveal the invitation's own token.
[[nodiscard]] ClusterKey witness_token(const ClusterKey& invitation);

[[nodiscard]] std::string to_json(const WitnessDoc& doc);
[[nodiscard]] std::optional<WitnessDoc> witness_from(std::string_view key, std::string_view json);

}  // namespace kith
