#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/write_loss.h"
#include "failover/storage.h"
#include "node/controller.h"

namespace kith {

/// `loss` and `lost_ms` of an event.
[[nodiscard]] std::map<std::string, std::string> loss_attributes(WriteLoss loss);

/// Times one failover on the standby, and reports it as one event.
class FailoverReport {
 public:
  /// After the promotion. The event then says that the services are not healthy.
  static constexpr Duration kPatience = std::chrono::minutes(2);

  /// `began`: when the host of that name was suspected, or had fenced itself.
  FailoverReport(std::string from, Now began) : from_(std::move(from)), began_(began) {}

  /// `dead_at`: when the host was declared dead. `lag`: of the copy at `began`.
  void promoting(Instant dead_at, Duration lag, Instant now);
  void promoted(Instant now, WriteLoss loss) {
    promoted_at_ = now;
    loss_ = loss;
  }
  /// At each pass after the promotion. True once it has noted the event.
  [[nodiscard]] bool finish(Context& ctx, const CopySet& set, const LocalTasks& tasks);

  [[nodiscard]] Now began() const { return began_; }
  [[nodiscard]] bool is_promoted() const { return promoted_at_.has_value(); }

 private:
  std::string from_;
  Now began_;
  Duration at_risk_{};
  WriteLoss loss_;
  Instant dead_at_;
  Instant allowed_at_;  ///< by the lease, or by the end of the delay
  std::optional<Instant> promoted_at_;
  std::optional<Instant> started_at_;  ///< of the first container
};

}  // namespace kith
