#pragma once

#include <set>
#include <string>

#include "node/context.h"

namespace kith {

class Reconciler;

/// Ends a node that has yielded its identity. Its containers are stopped but kept, since they may
/// hold the only copy of some data. It says no goodbye, which would count for the original.
class Withdrawal {
 public:
  /// Time for the greetings that tell the other hosts of this copy.
  static constexpr Duration kLinger = std::chrono::seconds(1);

  explicit Withdrawal(Instant since) : since_(since) {}

  /// True once the agent may exit. `listed`: Docker has said what runs, or has had its time.
  [[nodiscard]] bool advance(Context& ctx, const Reconciler& reconciler, bool listed, Now now);

 private:
  Instant since_;
  std::set<std::string> stopped_;  ///< task IDs
};

}  // namespace kith
