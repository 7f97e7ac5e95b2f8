#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "base/instant.h"
#include "base/result.h"
#include "state/removed_node.h"

namespace kith {

/// Who may join the cluster, and who may not any more. The agent implements it.
class ClusterAdmission {
 public:
  virtual ~ClusterAdmission() = default;

  /// `Cluster::remove_node` can ban these.
  [[nodiscard]] virtual std::vector<RemovedNode> removed_nodes() const = 0;
  /// Gives `text` to the first host that shows `token`, which is 32 bytes in base64, within `ttl`.
  /// `witness_at`: where the agent dials a witness that has the invitation; it may be empty.
  [[nodiscard]] virtual Status invite(std::string_view token, std::string text, Duration ttl,
                                      std::string_view witness_at) = 0;
  /// The witness that shows `token` to another member replaces this host, which is then banned.
  virtual void invite_successor(std::string_view token,
                                std::function<void(const Status&)> done) = 0;
};

}  // namespace kith
