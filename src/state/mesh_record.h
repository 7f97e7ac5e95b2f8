#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/result.h"

namespace kith {

using WireguardKey = std::array<uint8_t, 32>;

/// The value of `node.advertise` on a host that accepts no connection from another.
constexpr std::string_view kNoInbound = "none";
constexpr size_t kMaxMeshPeers = 1024;
constexpr size_t kMaxMeshText = 512;

/// For a host that cannot encrypt the networks without the option `encrypted`.
constexpr const char* kEncryptionOptOut =
    "To send clear text instead, set `overlay.encrypt: per-network` on every host";

/// How far a host is with encrypting every overlay network: overlay/plan/encryption_switch.h.
enum class EncryptionStage : uint8_t {
  kUnstated,      ///< by 0.6.0 or earlier
  kUndecided,     ///< it has not seen an overlay network yet
  kOff,           ///< `overlay.encrypt: per-network`
  kClear,         ///< it sends clear text, and tests its tunnels
  kProven,        ///< they work, and it waits for the other hosts
  kSending,       ///< it sends through them, and still accepts clear text
  kClosed,        ///< it refuses clear text
  kAlwaysClosed,  ///< it did so under 0.6.0 too, so the networks of that time fit the tunnels
};

/// `node/<node>/wireguard`: how other hosts reach this one through WireGuard. They are named by
/// their short ids, so that the record usually fits a datagram.
struct MeshRecord {
  /// A host whose direct tunnel to this one works.
  struct Link {
    uint64_t node = 0;
    Endpoint seen = {};  ///< where its packets come from, if it is behind NAT

    bool operator==(const Link&) const = default;
  };
  /// Of two hosts, the one with the lower id chooses their relay.
  struct Relay {
    uint64_t node = 0;
    uint64_t via = 0;

    bool operator==(const Relay&) const = default;
  };

  NodeId node;
  WireguardKey key = {};
  uint16_t port = 0;
  std::string advertise = {};
  bool witness = false;
  bool encrypts_all = false;  ///< its stage is kSending or later
  bool behind_nat = false;
  bool cut_off = false;                ///< it needs a tunnel to every other host, and none works
  std::string fault = {};              ///< why it cannot encrypt; empty: it can
  std::vector<uint64_t> apart = {};    ///< hosts that it does not reach at their own addresses
  std::vector<uint64_t> foreign = {};  ///< hosts whose packets arrive from another address
  std::vector<Link> links = {};
  std::vector<Relay> relays = {};
  EncryptionStage stage = EncryptionStage::kUnstated;

  bool operator==(const MeshRecord&) const = default;
};

constexpr std::string_view kMeshRecordName = "wireguard";
[[nodiscard]] inline std::string mesh_key(const NodeId& node) {
  return "node/" + node.hex() + "/" + std::string(kMeshRecordName);
}

[[nodiscard]] Bytes encode(const MeshRecord& record);
[[nodiscard]] Result<MeshRecord> decode_mesh_record(ByteView bytes);

}  // namespace kith
