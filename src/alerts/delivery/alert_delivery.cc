#include "alerts/delivery/alert_delivery.h"

#include <utility>

#include "alerts/delivery/alert_state.h"

namespace kith {

AlertDelivery::AlertDelivery(Loop& loop, Cluster& cluster, FaultSource faults)
    : loop_(loop),
      cluster_(cluster),
      faults_(std::move(faults)),
      curl_(loop),
      changed_(loop, [this] { start_or_stop(); }),
      subscription_(cluster.subscribe([this](const ClusterEvent& event) {
        if (event.type == "secret" && event.name.starts_with(kReceiverPrefix)) changed_.start({});
        if (driver_) driver_->notice(event);
      })) {
  changed_.start({});
}

void AlertDelivery::start_or_stop() {
  if (!receiver_secrets(cluster_).empty()) {
    if (!driver_) driver_ = std::make_shared<AlertDriver>(loop_, cluster_, faults_);
  } else if (std::exchange(driver_, nullptr)) {
    for (const ActionRecord& record : cluster_.actions(alerts::kRecordName))
      cluster_.remove_action(record.name, record.host, [](const Status&) {});
  }
}

void AlertDelivery::send_test(const alerts::Receiver& to, Cluster::Done done) {
  using enum alerts::Request::Kind;
  const alerts::Site site = alert_site(cluster_, cluster_.status().cluster);
  if (site.find(site.self) == nullptr)
    return done(fail(ErrorCode::kUnavailable, "this host has not joined the cluster yet"));
  if (curl_.full()) return done(fail(ErrorCode::kUnavailable, "too many tests are under way"));
  const alerts::Request request{to.is_heartbeat() ? kHeartbeat : kMessage, to,
                                alerts::test_message(site)};
  curl_.run(request, [this, name = to.name, host = request.message.sender,
                      done = std::move(done)](const Status& outcome) {
    if (!outcome)
      return done(fail(ErrorCode::kUnavailable,
                       host + " could not deliver to " + name + ": " + outcome.error().message));
    if (driver_) driver_->tested(name);
    done({});
  });
}

}  // namespace kith
