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
  const alerts::Site site = alert_site(cluster_, cluster_.status().cluster);
  if (site.find(site.self) == nullptr)
    return done(fail(ErrorCode::kUnavailable, "this host has not joined the cluster yet"));
  if (curl_.full()) return done(fail(ErrorCode::kUnavailable, "too many tests are under way"));
  const alerts::Request request{alerts::Request::Kind::kTest, to, alerts::test_message(site)};
  curl_.run(request, [this, request, done = std::move(done)](const alerts::Outcome& outcome) {
    if (driver_) driver_->tested(request, outcome);
    if (outcome.accepted()) return done({});
    std::string message = request.message.sender + " could not deliver to " + request.to.name +
                          ": " + alerts::with_answer(outcome.error, outcome.answer);
    if (const auto evident = request.to.evident_format();
        evident && *evident != request.to.format && *evident != alerts::Format::kHeartbeat &&
        outcome.kind == alerts::Outcome::Kind::kRefused)
      message += ". The URL suggests --format " + std::string(to_string(*evident));
    done(fail(ErrorCode::kUnavailable, message));
  });
}

}  // namespace kith
