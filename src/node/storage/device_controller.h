#pragma once

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

#include "node/controller.h"
#include "state/host_facts.h"

namespace kith {

/// Tells the cluster whether this host's Docker has the GPUs and CDI devices that services ask for.
/// Placement passes over a host that lacks them, unless all do.
class DeviceController final : public Controller {
 public:
  /// No event reports a device. Docker is asked only while a service has one.
  static constexpr Duration kAskAgain = std::chrono::seconds(20);
  static constexpr Duration kPatience = std::chrono::seconds(2);  ///< for Docker's answer

  explicit DeviceController(Context& ctx) : ctx_(ctx) {}

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void host_event(HostEvent& event, Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return std::min(ask_at_, awaited_until_); }
  void amend(Situation& situation) const override;
  void describe(NodeInfo& info) override { info.devices = verdicts_; }
  void describe_failover(FailoverInput& input) const override;

 private:
  void ask_now(Now now);
  void judge(const std::optional<HostDevices>& devices, Now now);

  Context& ctx_;
  Instant ask_at_ = kNever;
  Instant awaited_until_ = kNever;
  std::vector<Unfit> verdicts_;
};

}  // namespace kith
