#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <vector>

#include "base/bytes.h"
#include "base/hlc.h"
#include "base/ids.h"

namespace kith {

/// Which removals a store may have forgotten. Agents before 0.5.0 forget tombstones after 30 days,
/// and later ones only beyond kMaxTombstones.
///
/// A watermark is the stamp of the latest forgotten tombstone, with the hosts that were one cluster
/// then. It says nothing about a document that another host wrote, because the store never had
/// that. Two watermarks with a host in common are of one cluster, and are joined.
class Watermarks {
 public:
  static constexpr size_t kMaxHosts = 4'096;  ///< in all watermarks; further ones are left out

  void add(Stamp stamp, const std::set<NodeId>& hosts);
  void add(const Watermarks& other);

  /// Up to this stamp, a document of `author` that the store lacks may have been removed. `other`
  /// can show that the author belonged to the cluster, although the store has forgotten that too.
  [[nodiscard]] Stamp of(const NodeId& author, const Watermarks& other) const;
  [[nodiscard]] Stamp latest() const;
  bool operator==(const Watermarks&) const = default;

  /// MessagePack: [[stamp, host...]...]. Never empty.
  [[nodiscard]] Bytes encode() const;
  [[nodiscard]] static std::optional<Watermarks> decode(ByteView bytes);

 private:
  struct Mark {
    std::set<NodeId> hosts;
    Stamp stamp;
    bool operator==(const Mark&) const = default;
  };
  std::vector<Mark> marks_;  ///< disjoint, and ordered by their hosts
};

}  // namespace kith
