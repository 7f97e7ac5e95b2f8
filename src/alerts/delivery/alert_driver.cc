#include "alerts/delivery/alert_driver.h"

#include <algorithm>
#include <utility>

#include "alerts/delivery/alert_facts.h"
#include "alerts/delivery/alert_state.h"
#include "alerts/delivery/sync_alert.h"
#include "probes/cluster_view.h"

namespace kith {
namespace {

Duration alert_tick(const alerts::Site& site) {
  Duration shortest = site.delay() / 10;
  for (const alerts::Receiver& one : site.receivers) shortest = std::min(shortest, one.every);
  return std::clamp<Duration>(shortest, std::chrono::seconds(1), alerts::Alerter::kTick);
}

WallTime alerts_set_up(const Cluster& cluster, WallTime now) {
  for (const ReceiverSecret& one : receiver_secrets(cluster)) now = std::min(now, one.doc->created);
  return now;
}

}  // namespace

AlertDriver::AlertDriver(Loop& loop, Cluster& cluster, FaultSource faults)
    : cluster_(cluster),
      faults_(std::move(faults)),
      cluster_name_(cluster.status().cluster),
      stored_(alert_records(cluster)[cluster.self()]),
      alerter_(stored_),
      curl_(loop),
      timer_(loop, [this] { tick(); }) {
  timer_.start({});
}

void AlertDriver::notice(const ClusterEvent& event) {
  if (event.action == "promoted") promotions_.push_back(event);
  // `kith alerts add` waits for this host's test.
  if (event.type == "secret" && event.name.starts_with(kReceiverPrefix)) timer_.start({});
  // The next update would erase the trace of a rollback.
  const auto update = event.attributes.find("updatestate.new");
  if (update != event.attributes.end() && update->second.starts_with("rollback")) timer_.start({});
}

void AlertDriver::tested(const alerts::Request& request, const alerts::Outcome& outcome) {
  alerter_.tested(request, outcome, read_now());
  store();
}

void AlertDriver::tick() {
  const Now now = read_now();
  const std::vector<ClusterEvent> promotions = std::exchange(promotions_, {});
  alerts::Facts facts{alert_site(cluster_, cluster_name_), alert_records(cluster_)};
  timer_.start(alert_tick(facts.site));
  if (!facts.site.reaches(cluster_.self())) return;  // it is joining or leaving
  facts.has_curl = curl_installed();
  if (!std::ranges::all_of(facts.site.receivers, &alerts::Receiver::is_heartbeat)) {
    // The answers serve the next tick. One of them alone must not carry a fault through the delay.
    refresh_evidence(
        cluster_, [] {}, std::min<Duration>(facts.site.delay() / 2, std::chrono::minutes(1)));
    facts.site.muted = muted_names(cluster_, now.wall);
    facts.faults =
        faults_to_send(cluster_, faults_(now.wall, writers_.symptoms(cluster_, now.mono)));
    add_sync_faults(cluster_.status().sync, now.wall, facts.faults);
    facts.events = events_to_send(cluster_, alerts_set_up(cluster_, now.wall));
    for (const ClusterEvent& event : promotions)
      if (auto failover = failover_in(event, cluster_)) facts.events.push_back(*failover);
  }
  for (const alerts::Request& request : alerter_.tick(facts, now))
    curl_.run(request, [this, request](const alerts::Outcome& outcome) {
      alerter_.answered(request, outcome, read_now());
      store();
    });
  if (!storing_ && !facts.records.contains(cluster_.self())) stored_ = {};
  store();
  if (!storing_) remove_orphans(facts.site, facts.records);
}

/// After a failure, the next tick tries again.
void AlertDriver::store() {
  if (storing_ || alerter_.record() == stored_) return;
  storing_ = true;
  cluster_.write_action(std::string(alerts::kRecordName), to_json(alerter_.record()),
                        [weak = weak_from_this(), record = alerter_.record()](const Status& done) {
                          const auto self = weak.lock();
                          if (!self) return;
                          self->storing_ = false;
                          if (!done) return;
                          self->stored_ = record;
                          self->store();
                        });
}

void AlertDriver::remove_orphans(const alerts::Site& site, const alerts::Records& records) {
  for (const auto& [host, record] : records)
    if (site.find(host) == nullptr)
      cluster_.remove_action(std::string(alerts::kRecordName), host, [](const Status&) {});
}

}  // namespace kith
