#include "alerts/alerter.h"

#include <algorithm>
#include <cassert>
#include <utility>

namespace kith::alerts {
namespace {

bool is_done(const Incident& incident) {
  return incident.state == Incident::State::kDone;
}

size_t place_of(const NodeId& host, const Delivery& delivery) {
  return std::ranges::find(delivery.senders, host) - delivery.senders.begin();
}

/// Every host tries once, and then the wait doubles with each failure.
Duration backoff(const Delivery& delivery) {
  Duration out = Alerter::kGather;
  for (size_t i = delivery.senders.size();
       i <= delivery.last.failures && out < Alerter::kMaxBackoff; ++i)
    out *= 2;
  return std::min(out, Alerter::kMaxBackoff);
}

/// The first host does. Those that have failed keep trying, because a second beat does no harm.
bool beats(const NodeId& host, const Delivery& delivery) {
  const size_t place = place_of(host, delivery);
  return place == 0 || place + delivery.failed_senders >= delivery.senders.size();
}

}  // namespace

std::vector<Request> Alerter::tick(Facts facts, Now now) {
  const Site& site = facts.site;
  assert(site.reaches(site.self));
  const bool resumed = !last_tick_ || now.mono - *last_tick_ > kTurn;
  const Duration elapsed = resumed ? Duration{} : now.mono - *last_tick_;
  last_tick_ = now.mono;
  await_sync(site, resumed, now.mono);
  tester_.follow(site, own_.access);

  own_.has_curl = facts.has_curl;
  facts.records[site.self] = own_;
  const Incidents before = merged(facts.records);
  Incidents incidents = before;
  std::set<std::string> failing;
  for (const Receiver& to : site.receivers)
    if (!to.is_heartbeat() && !delivery_to(to, facts.records, before, site.hosts).error.empty())
      failing.insert(to.name);
  Tracker::shed(site, failing, incidents);
  Tracker::renumber(own_.incidents, incidents);
  tracker_.watch(site, facts.faults, incidents, elapsed, now);
  tracker_.withdraw(site, incidents);
  for (const Event& event : facts.events) Tracker::note(site, event, incidents, now);
  if (now.mono >= synced_at_) tracker_.judge(site, incidents, now);
  keep_changes(facts, before, incidents);
  forget_old(facts);
  if (!facts.has_curl) return {};

  std::vector<Request> out;
  for (const Receiver& to : site.receivers) {
    const Incidents due = tracker_.true_for(site, to.name, incidents, now.mono);
    const Delivery delivery = delivery_to(to, facts.records, due, site.hosts);
    const bool kept_back = due.size() != incidents.size();
    Turn& turn = turns_[to.name];
    if (std::exchange(turn.setting, to.id) != to.id) turn.not_before = Instant::min();
    // The turns only pause while nothing is true, so that a fault that comes and goes is sent.
    if (std::exchange(turn.last, delivery.last) != delivery.last ||
        (delivery.waiting == 0 && !kept_back))
      turn.since.reset();
    if (delivery.waiting == 0 && turn.since) *turn.since += elapsed;
    if (turn.busy || now.mono < turn.not_before) continue;
    const bool withheld = to.is_heartbeat() && !failing.empty();
    if (to.is_heartbeat() && !withheld && beats(site.self, delivery)) {
      turn.not_before = now.mono + to.every;
      out.push_back({Request::Kind::kHeartbeat, to});
    } else if (!message_due(site, delivery, turn, now.mono)) {
      if (delivery.waiting != 0 || withheld) continue;
      // Failures with alerts that were withdrawn, or that another side has sent, delay no later
      // one.
      if (delivery.last.failures != 0 && own_.attempts.contains(to.name) &&
          (!kept_back || access_of(site.self, to, facts.records).last.accepted()))
        own_.attempts[to.name].failures = 0;
      const std::optional<Request> test = tester_.due(site, to, own_.access, now.mono);
      if (!test) continue;
      out.push_back(*test);
    } else if (turn.unreachable && !site.is_majority(site.reach())) {
      // When a cable is plugged in again, the receiver answers before the other hosts do.
      out.push_back({Request::Kind::kProbe, to});
    } else {
      out.push_back({Request::Kind::kMessage, to,
                     compose(site, to, due, tracker_.easing(site, due, now.mono))});
    }
    turn.busy = true;
  }
  return out;
}

void Alerter::answered(const Request& request, const Outcome& outcome, Now now) {
  const std::string& name = request.to.name;
  Turn& turn = turns_.at(name);
  assert(turn.busy);
  turn.busy = false;
  const bool throttled =
      outcome.kind == Outcome::Kind::kThrottled && request.kind != Request::Kind::kMessage;
  turn.throttled = throttled ? turn.throttled + 1 : 0;
  if (throttled && turn.throttled <= kMaxThrottled) return;
  tester_.note(request, outcome, own_.access, now.mono);
  switch (request.kind) {
    case Request::Kind::kTest:
    case Request::Kind::kCheck:
      return;
    case Request::Kind::kHeartbeat: {
      const auto last = own_.attempts.find(name);
      const bool worked = last == own_.attempts.end() || last->second.error.empty();
      if (worked != outcome.accepted()) note_attempt(name, outcome, now);
      return;
    }
    case Request::Kind::kProbe:
      if (!outcome.accepted()) return note_attempt(name, outcome, now);
      turn.not_before = now.mono + kRejoin;
      turn.unreachable = false;
      return;
    case Request::Kind::kMessage:
      note_attempt(name, outcome, now);
      if (!outcome.accepted()) return;
      for (Message::Item item : request.message.items) {
        item.incident.told[name] = item.incident.step();
        own_.incidents.try_emplace(item.id, item.incident).first->second.merge(item.incident);
      }
  }
}

void Alerter::tested(const Request& request, const Outcome& outcome, Now now) {
  if (outcome.kind == Outcome::Kind::kThrottled) return;
  tester_.note(request, outcome, own_.access, now.mono);
  if (outcome.accepted()) note_attempt(request.to.name, outcome, now);
}

void Alerter::note_attempt(const std::string& receiver, const Outcome& outcome, Now now) {
  Turn& turn = turns_[receiver];
  Attempt& own = own_.attempts[receiver];
  own.number = std::max(own.number, turn.last.number) + 1;
  own.failures = outcome.accepted() ? 0 : turn.last.failures + 1;
  own.error = outcome.error;
  own.answer = outcome.answer;
  if (outcome.accepted()) own.delivered = now.wall;
  turn.unreachable = outcome.kind == Outcome::Kind::kUnreachable;
  turn.since.reset();
}

void Alerter::await_sync(const Site& site, bool resumed, Instant now) {
  std::set<NodeId> reached;
  for (const Host& host : site.hosts)
    if (host.reachable) reached.insert(host.id);
  const bool reunited = !std::ranges::includes(reached_, reached);
  reached_ = std::move(reached);
  if (resumed) resumed_ = now;
  if (reunited) tester_.retry_soon(own_.access, now);
  const bool searching = !site.is_majority(site.reach()) && now + kSync <= resumed_ + kRejoin;
  if (!resumed && !reunited && !searching) return;
  // A host that keeps coming and going must not silence the alert about it.
  if (resumed || now >= disturbed_ + 2 * kRejoin) syncing_since_ = now;
  disturbed_ = now;
  synced_at_ = std::min(now + kSync, syncing_since_ + 2 * kRejoin);
}

bool Alerter::message_due(const Site& site, const Delivery& delivery, Turn& turn,
                          Instant now) const {
  if (now < synced_at_) turn.since.reset();
  if (now < synced_at_ || delivery.waiting == 0) return false;
  // If a host drops out, the next may be sending already.
  const size_t place = place_of(site.self, delivery);
  if (!turn.since || place < turn.place) turn.since = now;
  turn.place = place;
  return now >= *turn.since + backoff(delivery) + kTurn * static_cast<int64_t>(place);
}

void Alerter::keep_changes(const Facts& facts, const Incidents& before, const Incidents& after) {
  for (const auto& [host, record] : facts.records)
    if (facts.site.find(host) == nullptr)
      for (const auto& [id, one] : record.incidents) own_.incidents[id] = after.at(id);
  for (const auto& [id, one] : after) {
    const bool changed = !before.contains(id) || before.at(id) != one;
    const auto own = own_.incidents.find(id);
    const bool outdated =
        own != own_.incidents.end() &&
        (is_done(one) || (one.state == Incident::State::kOpen && one.began != own->second.began));
    if (changed || outdated) own_.incidents[id] = one;
  }
}

void Alerter::forget_old(const Facts& facts) {
  const auto removed = [&](const auto& one) {
    return std::ranges::count(facts.site.receivers, one.first, &Receiver::name) == 0;
  };
  std::erase_if(own_.attempts, removed);
  std::erase_if(turns_, [&](const auto& one) { return removed(one) && !one.second.busy; });

  std::set<IncidentId> needed;  // they would be sent again
  for (const Event& event : facts.events) needed.insert({event.key});
  for (const auto& [host, record] : facts.records)
    for (const auto& [id, one] : record.incidents)
      if (!is_done(one)) needed.insert(id);
  std::set<std::pair<WallTime, IncidentId>> done;
  for (const auto& [id, one] : own_.incidents)
    if (is_done(one) && !needed.contains(id)) done.emplace(one.changed, id);
  for (; done.size() > kMaxDone; done.erase(done.begin()))
    own_.incidents.erase(done.begin()->second);
}

}  // namespace kith::alerts
