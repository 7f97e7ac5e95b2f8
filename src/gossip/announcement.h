#pragma once

#include <cstdint>
#include <span>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/result.h"
#include "gossip/key_ring.h"

namespace kith {

/// Longer ones are not decrypted. This version writes 147 bytes.
constexpr size_t kMaxAnnouncement = 256;

/// A broadcast that says where a node can be reached. It only invites a stream, whose handshake
/// decides who is admitted.
///
/// Layout: "kith", the byte 0xA1 where a datagram has its version, a nonce of 24 bytes, then the
/// XChaCha20-Poly1305 ciphertext of: node, boot, sequence, port (8 bytes each but for the node,
/// big-endian), the length of the host, and the host as text, padded with zeros. Trailing bytes of
/// the plaintext are skipped. The cluster's ID is associated data. The nonce is a keyed hash of the
/// plaintext and there is no key ID, so two announcements have only their first five bytes in
/// common.
struct Announcement {
  NodeId node;
  uint64_t boot = 0;
  uint64_t sequence = 0;  ///< grows within a boot
  Endpoint address;       ///< of its gossip port
  bool operator==(const Announcement&) const = default;
};

struct HeardAnnouncement {
  Announcement announcement;
  uint64_t key_id = 0;  ///< of the key that opened it
};

/// By its first bytes, whichever cluster it is of.
[[nodiscard]] bool is_announcement(ByteView datagram);

/// The plaintext.
[[nodiscard]] Bytes encode_announcement(const Announcement& announcement);
/// kInvalid unless it names a node, a numeric address and a port.
[[nodiscard]] Result<Announcement> decode_announcement(ByteView plain);

[[nodiscard]] Bytes seal_announcement(ByteView plain, const ClusterKey& key, uint64_t cluster_id);
/// kUnauthentic unless it was sealed for this cluster with one of `keys`. Says nothing of replays.
[[nodiscard]] Result<HeardAnnouncement> open_announcement(ByteView datagram,
                                                          std::span<const ClusterKey> keys,
                                                          uint64_t cluster_id);

}  // namespace kith
