#include "node/leases/policy_controller.h"

#include <algorithm>
#include <utility>

#include "base/listed.h"
#include "failover/policy.h"
#include "node/edits/edit_queue.h"
#include "node/self_record.h"
#include "node/store/disk_queue.h"
#include "node/store/work.h"

namespace kith {
namespace {

constexpr Duration kPolicyPoll = std::chrono::milliseconds(250);
constexpr Duration kPolicyRetry = std::chrono::seconds(5);

}  // namespace

PolicyController::PolicyController(Context& ctx, const LocalTasks& tasks)
    : ctx_(ctx), tasks_(tasks) {
  for (const auto& [name, service] : ctx_.catalog.services())
    if (service->policy_change != 0) changing_.insert(name);
}

void PolicyController::document_changed(const std::string& key, const ServiceDoc*, Now) {
  const std::string prefix = service_key({});
  if (!key.starts_with(prefix)) return;
  const std::string name = key.substr(prefix.size());
  const auto at = ctx_.catalog.services().find(name);
  if (at != ctx_.catalog.services().end() && at->second->policy_change != 0)
    changing_.insert(name);
  else
    changing_.erase(name);
}

Instant PolicyController::next_deadline() const {
  return changing_.empty() && confirmed_.empty() ? kNever : poll_at_;
}

/// This host will not act by the old policy again, even after a power cut.
bool PolicyController::follows(const ServiceDoc& service) const {
  if (std::ranges::count(confirmed_, service.policy_change) != 0) return true;
  if (!tasks_.listed() || !ctx_.disk.flushed() || ctx_.pass.requested()) return false;
  return service.spec.failover != Failover::kMajority ||
         std::ranges::none_of(tasks_.lease_wishes(), [&](const LeaseWish& wish) {
           return wish.slot.service == service.name && wish.unguarded;
         });
}

std::vector<std::string> PolicyController::missing(const ServiceDoc& service) const {
  std::vector<std::string> out;
  for (const NodeView& node : ctx_.work.nodes()) {
    // By the policy before the default lease, a host that is away starts nothing.
    if (const auto& writer = service.shared_writer;
        writer && writer->leased && writer->host != node.id && !is_reachable(node))
      continue;
    const NodeInfo* info = ctx_.catalog.info(node.id);
    if (info == nullptr || (info->engine.present &&
                            std::ranges::count(info->policy_changes, service.policy_change) == 0))
      out.push_back(node.name);
  }
  return out;
}

bool PolicyController::ends_changes() const {
  return ctx_.life.synced && !ctx_.life.leaving && ctx_.work.first_member() == ctx_.self();
}

void PolicyController::advance(Now now) {
  if (now.mono < next_deadline()) return;
  poll_at_ = now.mono + kPolicyPoll;
  std::vector<uint64_t> confirmed;
  for (const std::string& name : changing_) {
    const ServiceDoc& service = *ctx_.catalog.services().at(name);
    if (confirmed.size() < kMaxPolicyChanges && follows(service))
      confirmed.push_back(service.policy_change);
    if (ending_.contains(name) || !ends_changes() || !missing(service).empty()) continue;
    const auto done = [this, name](bool made) {
      ending_.erase(name);
      if (!made) poll_at_ = ctx_.now.mono + kPolicyRetry;
    };
    if (ctx_.edits.submit(EndPolicyChange{name, service.policy_change}, done) != 0)
      ending_.insert(name);
  }
  if (std::exchange(confirmed_, confirmed) != confirmed) ctx_.self_record.publish(now);
}

std::string PolicyController::explain(const ServiceDoc& service, bool waits) const {
  const auto hosts = service.policy_change == 0 ? std::vector<std::string>() : missing(service);
  if (hosts.empty()) return {};
  return std::string(waits ? "waits while " : "") +
         "its failover policy is changing, and it does not fail over until that is confirmed by " +
         listed(hosts) + ". Remove a host that is gone for good with `kith node rm`";
}

void PolicyController::report(StatusReport& report) const {
  for (const std::string& name : changing_)
    if (const std::string why = explain(*ctx_.catalog.services().at(name), false); !why.empty())
      report.notes.push_back(name + ": " + why);
}

}  // namespace kith
