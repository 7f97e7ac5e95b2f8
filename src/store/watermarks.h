#pragma once

#include <cstddef>
#include <map>
#include <optional>

#include "base/bytes.h"
#include "base/hlc.h"
#include "base/ids.h"

namespace kith {

/// Which removals a store may have forgotten. Agents before 0.5.0 forget tombstones after 30 days,
/// and later ones only beyond kMaxTombstones.
///
/// Each host that was in the cluster then has a watermark: the stamp of the latest forgotten
/// tombstone. Other hosts have none, because the store never had their documents.
class Watermarks {
 public:
  static constexpr size_t kMaxHosts = 4'096;  ///< further ones are left out

  void raise(const NodeId& host, Stamp stamp);
  void raise(const Watermarks& other);

  /// Up to this stamp, a document that `host` wrote or has, and that the store lacks, may have been
  /// removed.
  [[nodiscard]] Stamp of(const NodeId& host) const;
  [[nodiscard]] Stamp latest() const { return latest_; }
  bool operator==(const Watermarks&) const = default;

  /// MessagePack: [host, stamp, host, stamp...]. Never empty.
  [[nodiscard]] Bytes encode() const;
  [[nodiscard]] static std::optional<Watermarks> decode(ByteView bytes);

 private:
  std::map<NodeId, Stamp> by_host_;
  Stamp latest_;
};

}  // namespace kith
