#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "node/controller.h"

namespace kith {

/// Publishes why running tasks may move to this host: it has just joined or returned
/// (NodeInfo::invites), or has been available for long enough (NodeInfo::stable).
/// It must come after the TaskController, to see a task ask before that task stops.
class ArrivalController final : public Controller {
 public:
  ArrivalController(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return due_; }
  void describe(NodeInfo& info) override;

 private:
  enum class State : uint8_t {
    kStarting,  ///< its containers are not listed yet
    kResuming,  ///< only the agent has restarted, which is no arrival
    kAway,
    kAvailable,
  };

  void follow_availability(const NodeView* self, Instant now);
  void invite(const ServiceDoc& service, Instant now);
  void invite_yielded(Instant now);
  void withdraw_invitations(const NodeView& self);
  [[nodiscard]] std::vector<uint64_t> invites() const;

  Context& ctx_;
  const LocalTasks& tasks_;
  State state_ = State::kStarting;
  std::map<std::string, Instant> invited_;  ///< by service name: until when at the latest
  Instant available_since_ = kNever;
  uint64_t incarnation_ = 0;
  uint32_t stable_ = 0;
  Instant due_ = kNever;
};

}  // namespace kith
