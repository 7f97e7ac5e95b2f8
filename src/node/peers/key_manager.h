#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "node/context.h"
#include "node/edits/edit.h"
#include "node/peers/streams.h"
#include "node/peers/transport.h"
#include "node/store/keys.h"

namespace kith {

/// The key ring that the members share, and who is banned.
class KeyManager {
 public:
  /// `part_with` is told of each node that may no longer be a member.
  KeyManager(Context& ctx, Keys& keys, Streams& streams, Transport& transport,
             std::function<void(const NodeId&, Now)> part_with)
      : ctx_(ctx),
        keys_(keys),
        streams_(streams),
        transport_(transport),
        part_with_(std::move(part_with)) {}

  [[nodiscard]] bool admits(const NodeId& peer, uint64_t key_id) const;
  [[nodiscard]] Result<SharedRing> draft_ring(const KeyEdit& edit, Now now) const;
  void ring_committed(const SharedRing& committed, Now now);
  [[nodiscard]] std::vector<KeyEntry> key_entries() const;

  void info_changed(const NodeInfo& info);
  void member_came(const NodeId& node);
  void forget(const NodeId& node) { agreed_.erase(node); }

  /// A stream that was dialled here stands.
  void stream_established(uint64_t stream);
  void take_ring(uint64_t stream, ByteView payload, Now now);
  /// True if there is another key to dial that address with at once.
  bool stream_lost(uint64_t stream, const Error& why, bool established, Now now);

  void exchange_rings(Now now);
  void settle_keys(Now now);
  [[nodiscard]] Instant next_deadline() const {
    return keys_differ_ && ring_link_ == 0 ? ring_not_before_ : kNever;
  }

 private:
  [[nodiscard]] std::map<NodeId, KeyHolder> key_holders() const;
  void adopt(SharedRing ring, Now now);
  void recheck_roster(bool primary_changed, Now now);
  void shut_out(const NodeId& node, Now now);
  void send_ring(uint64_t stream, bool whole);
  [[nodiscard]] bool has_my_ring(const NodeId& peer) const;
  [[nodiscard]] std::string names_of_lacking(
      const std::function<bool(const KeyHolder&)>& lacks) const;

  Context& ctx_;
  Keys& keys_;
  Streams& streams_;
  Transport& transport_;
  std::function<void(const NodeId&, Now)> part_with_;
  std::map<NodeId, uint64_t> agreed_;  ///< digest of the ring that each had after an exchange
  bool keys_differ_ = true;            ///< somebody may have another ring
  uint64_t ring_link_ = 0;
  Instant ring_not_before_ = Instant::min();
};

}  // namespace kith
