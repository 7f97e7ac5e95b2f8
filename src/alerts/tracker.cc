#include "alerts/tracker.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "base/hash.h"
#include "base/listed.h"

namespace kith::alerts {
namespace {

using State = Incident::State;
using Kind = Incident::Kind;

constexpr size_t kMaxTitle = 240;
constexpr size_t kMaxDetails = 1000;
constexpr size_t kMaxHarms = 64;
/// A witness that restarts begins its wait for a recovery anew.
constexpr Duration kWitnessLag = std::chrono::minutes(5);
/// How long a plan still holds once its work is over, as for the boot after a shutdown.
constexpr Duration kAftermath = std::chrono::minutes(2);
/// In a crash loop, a service that is down runs for a moment after each restart.
constexpr Duration kBetweenCrashes = std::chrono::seconds(10);
constexpr const char* kDownHarm = "down";

/// Only for what a wrong clock cannot harm.
Duration wall_age(WallTime then, Now now) {
  using std::chrono::milliseconds;
  constexpr auto kMost = std::chrono::duration_cast<milliseconds>(Tracker::kReminder);
  return std::clamp(milliseconds(now.wall.ms - then.ms), milliseconds(0), kMost);
}

/// Null: there is no incident with that key.
const Incidents::value_type* last_episode(const Incidents& incidents, const std::string& key) {
  const auto after = incidents.upper_bound({key, Incident::kEnd});
  if (after == incidents.begin() || std::prev(after)->first.key != key) return nullptr;
  return &*std::prev(after);
}

bool is_open(const Incidents& incidents, const std::string& key) {
  const auto* last = last_episode(incidents, key);
  return last != nullptr && last->second.state == State::kOpen;
}

uint32_t harm(const std::string& code, const std::string& subject = {}) {
  return static_cast<uint32_t>(stable_hash(code + "/" + subject));
}

/// Beyond kMaxHarms only codes are added, of which there are few.
std::set<uint32_t> with_harms_of(const Fault& fault, std::set<uint32_t> harms) {
  harms.insert(harm(fault.code));
  for (const std::string& service : fault.services)
    if (harms.size() < kMaxHarms) harms.insert(harm({}, service));
  for (const std::string& name : fault.down)
    if (harms.size() < kMaxHarms) harms.insert(harm(kDownHarm, name));
  for (const Symptom& symptom : fault.symptoms) {
    if (symptom.urgency == Urgency::kPassing) continue;
    harms.insert(harm(symptom.code));
    if (harms.size() < kMaxHarms) harms.insert(harm(symptom.code, symptom.subject));
  }
  return harms;
}

/// What the incident has reported as degraded, and is down now. `again`: even if it was down
/// before.
std::vector<std::string> gone_down(const Incident& incident, const Fault& fault, bool again) {
  std::vector<std::string> out;
  for (const std::string& name : fault.down)
    if ((again || !incident.harms.contains(harm(kDownHarm, name))) &&
        (incident.harms.contains(harm({}, name)) || std::ranges::count(fault.services, name) == 0))
      out.push_back(name);
  return out;
}

/// `fallen`: see `gone_down`.
void describe(Incident& incident, const Fault& fault, const std::vector<std::string>& fallen = {}) {
  incident.code = fault.code;
  incident.host = fault.host;
  std::string title = fault.title;
  std::multimap<bool, std::string> details;  // what is new comes first
  if (!fallen.empty()) {
    const std::string news = listed(fallen) + (fallen.size() == 1 ? " is down" : " are down");
    details.emplace(false, is_host_failure(fault.code) ? news + "." : std::exchange(title, news));
  }
  incident.title = plain_line(title, kMaxTitle);
  for (const Symptom& symptom : fault.symptoms)
    if (symptom.text != fault.title)
      details.emplace(incident.harms.contains(harm(symptom.code, symptom.subject)), symptom.text);
  incident.harms = with_harms_of(fault, incident.harms);
  std::string& text = incident.details = {};
  for (const auto& [known, detail] : details) {
    const std::string line = plain_line(detail, kMaxDetails / 2);
    const bool fits = text.size() + line.size() <= kMaxDetails;
    text += (text.empty() ? "" : "\n") + (fits ? line : "`kith doctor` shows more.");
    if (!fits) break;
  }
}

Incident witnessed(const Site& site, Kind kind, Now now) {
  Incident out{.kind = kind,
               .witness = site.self,
               .reach = site.reach(),
               .began = now.wall,
               .changed = now.wall,
               .since = now.wall};
  for (const Receiver& receiver : site.receivers)
    if (!receiver.is_heartbeat()) out.told[receiver.name] = 0;
  return out;
}

void finish(Incident& incident) {
  incident = {.state = State::kDone,
              .flaps = incident.flaps,
              .began = incident.began,
              .changed = incident.changed};
}

bool is_owed(const Site& site, const Incident& incident, const std::set<std::string>& except = {}) {
  return std::ranges::any_of(site.receivers, [&](const Receiver& to) {
    return !to.is_heartbeat() && !except.contains(to.name) && incident.owed_to(to.name);
  });
}

size_t unfinished(const Incidents& incidents) {
  return std::ranges::count_if(incidents,
                               [](const auto& one) { return one.second.state != State::kDone; });
}

/// At most once a day.
void note_overflow(const Site& site, Incidents& incidents, Now now) {
  const auto* last = last_episode(incidents, kTooManyFaults);
  if (last != nullptr && (last->second.state != State::kDone ||
                          wall_age(last->second.changed, now) < Tracker::kReminder))
    return;
  Incident overflow = witnessed(site, Kind::kEvent, now);
  overflow.state = State::kEnded;
  overflow.code = kTooManyFaults;
  overflow.title = "There are more faults than alerts can list. Run `kith doctor`.";
  incidents[{kTooManyFaults, last == nullptr ? 1 : last->first.episode + 1}] = overflow;
}

/// Whether this host may revise or end it.
bool tends(const Site& site, const Incident& incident) {
  if (incident.witness == site.self || site.find(incident.witness) == nullptr) return true;
  return incident.kind == Kind::kFault && !site.reaches(incident.witness) &&
         !site.is_majority(site.hosts.size() - site.reach());
}

Duration damped(Duration first, uint32_t repeats) {
  for (uint32_t i = 0; i < repeats && first < Tracker::kMaxSettle; ++i) first *= 4;
  return std::min(first, Tracker::kMaxSettle);
}

Duration settle_time(const Site& site, const Incident& incident) {
  return damped(std::min(site.delay(), Tracker::kSettle), incident.flaps);
}

/// Whether `other` can keep the fault of the incident from showing, or is worse in its place.
bool can_hide(const Fault& other, const Incident& incident,
              const std::optional<std::set<std::string>>& harmed) {
  if (is_host_failure(other.code))
    return other.outage || !other.projects.empty() || other.host == incident.host;
  // After a restart, `harmed` is unknown. That restart is often the fix for a local fault.
  const auto is_harmed = [&](const std::string& name) {
    return harmed ? harmed->contains(name) : incident.kind != Kind::kLocalFault;
  };
  // Nothing else is known of a project while one of its paths hangs.
  return (other.outage || other.code == "path_silent") &&
         (std::ranges::any_of(other.projects, is_harmed) ||
          std::ranges::any_of(other.services, is_harmed));
}

/// An incident about a host's failure has nothing to say once the host is up.
bool is_back(const Site& site, const Incident& incident, const Fault* fault) {
  // A reinstalled host has the name of the one that is down.
  return incident.code == kHostDown && site.reaches(incident.host) &&
         (fault == nullptr || fault->code != kHostDown);
}

}  // namespace

void Tracker::Watch::update(const Fault& latest, bool unbroken, Duration elapsed, Now now) {
  const bool was_passing = fault.urgency == Urgency::kPassing;
  if (!unbroken || (was_passing && latest.urgency != Urgency::kPassing) ||
      (latest.code != fault.code && !latest.host.empty())) {
    start = now.mono;
    began = now.wall;
  }
  // The plan also covers what follows the work, such as a boot, but no new failure.
  if (latest.planned != Duration{}) {
    if (!planned_until || !unbroken || (fault.planned == Duration{} && !fault.outage))
      planned_until = now.mono + latest.planned;
    if (now.mono >= *planned_until) serious = std::max(serious, latest.planned);
  } else if (latest.code == kHostDown || latest.urgency == Urgency::kAtOnce ||
             (latest.outage && !fault.outage)) {
    planned_until.reset();
  } else if (planned_until && fault.planned != Duration{}) {
    planned_until = std::min(*planned_until, seen + kAftermath);
  }
  passing = latest.urgency == Urgency::kPassing || (planned_until && now.mono < *planned_until);
  present += elapsed;
  if (!passing) serious += elapsed;
  if (!latest.down.empty()) down_at = now.mono;
  if (!latest.down.empty() || now.mono - down_at > kBetweenCrashes) down = latest.down;
  fault = latest;
  seen = now.mono;
}

void Tracker::watch(const Site& site, std::span<const Fault> faults, const Incidents& incidents,
                    Duration elapsed, Now now) {
  absorbed_.clear();
  in_doubt_ = false;
  const Instant last = std::exchange(watched_, now.mono);
  for (const Fault& fault : faults) {
    absorbed_.insert(fault.absorbed.begin(), fault.absorbed.end());
    in_doubt_ = in_doubt_ || std::ranges::count(fault.symptoms, kHostSuspect, &Symptom::code) != 0;
    const auto [at, fresh] = watches_.try_emplace(fault.key);
    at->second.update(fault, !fresh && at->second.seen == last, fresh ? Duration{} : elapsed, now);
  }
  std::erase_if(watches_,
                [&](const auto& one) { return now.mono - one.second.seen >= site.delay(); });
  std::erase_if(traces_, [&](const auto& one) {
    return !incidents.contains(one.first) || incidents.at(one.first).state == State::kDone;
  });
  for (const auto& [id, one] : incidents)
    if (one.state != State::kDone && one.kind != Kind::kEvent) trace(site, id, one, now.mono);
}

void Tracker::trace(const Site& site, const IncidentId& id, const Incident& incident, Instant now) {
  Trace& own = traces_.try_emplace(id, Trace{now, now}).first->second;
  if (const Watch* one = current(id.key, now)) {
    own = {own.first, now, std::set(one->fault.projects.begin(), one->fault.projects.end())};
    own.harmed->insert(one->fault.services.begin(), one->fault.services.end());
    return;
  }
  // It stays hidden until a host that has returned has caught up.
  if (current(own.hidden_by, now) != nullptr) return;
  own.hidden_by.clear();
  // A host's own state always shows, and only its witness can tell of a local fault.
  if (is_host_failure(incident.code) ||
      (incident.kind == Kind::kLocalFault && incident.witness != site.self))
    return;
  for (const auto& [key, other] : watches_)
    if (other.seen == now &&
        (other.fault.title == incident.title ||
         (other.start + kOverlap > own.seen && can_hide(other.fault, incident, own.harmed))))
      own.hidden_by = key;
}

bool Tracker::is_hidden(const IncidentId& id) const {
  const auto at = traces_.find(id);
  return absorbed_.contains(id.key) || (at != traces_.end() && !at->second.hidden_by.empty());
}

void Tracker::note(const Site& site, const Event& event, Incidents& incidents, Now now) {
  Incident one = witnessed(site, Kind::kEvent, now);
  one.state = State::kHeld;
  one.code = event.code;
  one.host = event.host;
  one.title = plain_line(event.title, kMaxTitle);
  one.details = plain_line(event.details, kMaxDetails);
  if (site.muted.services.contains(event.service)) finish(one);
  if (const auto known = incidents.find({event.key}); known != incidents.end()) {
    // As in a merge of two hosts' records. A failover's details with a figure sort last.
    if (known->second.state == State::kHeld)
      known->second.details = std::max(known->second.details, one.details);
  } else if (unfinished(incidents) < kMaxUnfinished) {
    incidents[{event.key}] = std::move(one);
  } else {
    note_overflow(site, incidents, now);
  }
}

void Tracker::shed(const Site& site, const std::set<std::string>& failing, Incidents& incidents) {
  std::multimap<WallTime, Incident*> spare;
  for (auto& [id, one] : incidents)
    if (one.state == State::kEnded && !is_owed(site, one, failing) &&
        std::ranges::any_of(one.told, [](const auto& to) { return to.second == Incident::kEnd; }))
      spare.emplace(one.changed, &one);
  for (auto at = spare.begin(); at != spare.end() && unfinished(incidents) > kMaxBacklog; ++at)
    finish(*at->second);
}

void Tracker::renumber(const Incidents& own, Incidents& incidents) {
  for (const auto& [id, one] : own) {
    const Incident& common = incidents.at(id);
    const bool unresolved = std::ranges::any_of(
        one.told, [](const auto& to) { return to.second != 0 && to.second != Incident::kEnd; });
    if (common.state == State::kDone && common.began != one.began && unresolved &&
        !is_open(incidents, id.key))
      incidents[{id.key, last_episode(incidents, id.key)->first.episode + 1}] = one;
  }
}

void Tracker::withdraw(const Site& site, Incidents& incidents) {
  const std::string& self = site.find(site.self)->name;
  for (auto& [id, one] : incidents) {
    Incident& own = one;
    if (own.state != State::kOpen || own.witness != site.self || site.is_majority(own.reach) ||
        own.reach >= site.reach() || own.known())
      continue;
    const auto reports_absence = [&](const Incidents::value_type& other) {
      const Incident& theirs = other.second;
      // If no side has delivered anything, the account of one must remain.
      return theirs.state == State::kOpen && theirs.code == kHostDown &&
             theirs.witness != site.self && theirs.host == self && site.reaches(theirs.witness) &&
             (theirs.known() ||
              std::tie(theirs.reach, theirs.witness) >= std::tie(own.reach, own.witness));
    };
    // The others do not report a host that is muted.
    if (!site.muted.hosts.contains(self) && std::ranges::none_of(incidents, reports_absence))
      continue;
    own.state = State::kWithdrawn;
    watches_.erase(id.key);
  }
}

void Tracker::judge(const Site& site, Incidents& incidents, Now now) {
  for (auto& [id, one] : incidents) {
    if (one.state == State::kOpen) follow(site, id, one, now);
    if (one.state >= State::kEnded && !is_owed(site, one)) finish(one);
  }
  std::erase_if(timers_, [&](const auto& one) {
    const auto at = incidents.find(one.first);
    if (at != incidents.end() && at->second.state < State::kEnded) return false;
    watches_.erase(one.first.key);  // the next episode has to last for the delay again
    return true;
  });
  open_due(site, incidents, now);
  release_events(site, incidents, now);
}

std::set<IncidentId> Tracker::easing(const Site& site, const Incidents& incidents,
                                     Instant now) const {
  std::set<IncidentId> out;
  for (const auto& [id, one] : incidents) {
    if (one.state != State::kOpen || (one.kind == Kind::kLocalFault && one.witness != site.self))
      continue;
    const Watch* seen = current(id.key, now);
    if (is_back(site, one, seen == nullptr ? nullptr : &seen->fault) ||
        (seen == nullptr ? !is_hidden(id) : seen->passing && seen->fault.code != one.code))
      out.insert(id);
  }
  return out;
}

bool Tracker::is_true(const Site& site, const IncidentId& id, const Incidents& incidents,
                      Instant now) const {
  const Incident& one = incidents.at(id);
  const Watch* seen = current(id.key, now);
  if (one.kind == Kind::kEvent) return true;
  if (one.state == State::kOpen) {
    if (site.muted.hosts.contains(one.host) || (seen != nullptr && site.muted.covers(seen->fault)))
      return false;
    if (one.kind == Kind::kLocalFault && one.witness != site.self) return true;
    if (is_back(site, one, seen == nullptr ? nullptr : &seen->fault)) return false;
    if (seen != nullptr) return !seen->passing || seen->fault.code == one.code;
    // Its witness would have ended it by now, and so sees more than this host.
    const auto timers = timers_.find(id);
    return absorbed_.contains(id.key) ||
           (one.witness != site.self && site.reaches(one.witness) && timers != timers_.end() &&
            now - timers->second.seen > settle_time(site, one) + kWitnessLag);
  }
  // If it has come back, its end goes out with the alert about that.
  if (is_open(incidents, id.key))
    return is_true(site, last_episode(incidents, id.key)->first, incidents, now);
  if (seen != nullptr || in_doubt_ || is_hidden(id)) return false;
  // A host's return reads as an all-clear. It waits until each other fault has ended or is an
  // incident, which gets an all-clear of its own.
  return one.code != kHostDown || std::ranges::none_of(watches_, [&](const auto& other) {
           return other.second.seen == now && !other.second.passing &&
                  other.second.serious < site.delay() && !is_open(incidents, other.first);
         });
}

Incidents Tracker::true_for(const Site& site, const std::string& receiver, Incidents incidents,
                            Instant now) const {
  std::vector<IncidentId> untrue;
  for (auto& [id, one] : incidents) {
    if (!one.owed_to(receiver)) continue;
    if (!is_true(site, id, incidents, now)) untrue.push_back(id);
    if (const Watch* seen = current(id.key, now);
        seen != nullptr && has_restarted(id, *seen) && seen->fault.code == one.code)
      one.since = seen->began;
  }
  for (const IncidentId& id : untrue) incidents.erase(id);
  return incidents;
}

bool Tracker::has_restarted(const IncidentId& id, const Watch& seen) const {
  const auto known = traces_.find(id);
  return known != traces_.end() && seen.start > known->second.first;
}

const Tracker::Watch* Tracker::current(const std::string& key, Instant now) const {
  const auto at = watches_.find(key);
  return at != watches_.end() && at->second.seen == now ? &at->second : nullptr;
}

void Tracker::watch_for_worse(const Site& site, const Incident& incident, const Watch* seen,
                              Timers& timers, Instant now) {
  const bool down = seen != nullptr && !seen->fault.down.empty();
  timers.degraded_since = seen == nullptr || down ? kNever : std::min(timers.degraded_since, now);
  if (timers.degraded_since <= now - damped(site.delay(), incident.revision - 1))
    timers.recovered = true;
  // A host can be down again, or back with other trouble, without any new harm.
  if (seen == nullptr || seen->passing ||
      (with_harms_of(seen->fault, incident.harms) == incident.harms &&
       !(down && timers.recovered) &&
       (seen->fault.code == kHostDown) == (incident.code == kHostDown)))
    timers.worse.reset();
  else if (!timers.worse)
    timers.worse = now;
}

void Tracker::follow(const Site& site, const IncidentId& id, Incident& incident, Now now) {
  Timers& timers = timers_[id];
  if (timers.revision != incident.revision) {
    // Only the wall clock outlasts a restart.
    const bool restarted = timers.revision == 0 && incident.witness == site.self;
    timers = {incident.revision,
              now.mono - (restarted ? wall_age(incident.changed, now) : Duration{}), now.mono};
  }
  const Watch* seen = current(id.key, now.mono);
  if (seen != nullptr || is_hidden(id)) timers.seen = now.mono;
  watch_for_worse(site, incident, seen, timers, now.mono);
  const bool was_muted = timers.muted;
  if (seen != nullptr) timers.muted = site.muted.covers(seen->fault);
  if (!tends(site, incident)) return;

  if (const Duration absent = now.mono - timers.seen;
      absent >= settle_time(site, incident) && !in_doubt_) {
    incident.state = timers.muted && !incident.known() ? State::kWithdrawn : State::kEnded;
    incident.changed = {now.wall.ms - absent / std::chrono::milliseconds(1)};
    return;
  }
  // An alert that was kept back because its fault had eased must not hide what has not passed.
  const bool stuck = seen != nullptr && !incident.known() && seen->fault.code != incident.code &&
                     seen->present >= kPassingDelay;
  const bool worse = stuck || (timers.worse && now.mono - *timers.worse >= site.delay());
  // A fault that was sent before its mute is recalled after it.
  const bool remind = now.mono - timers.revised >= kReminder ||
                      (was_muted && incident.known() && seen != nullptr && !seen->passing);
  if (seen == nullptr || timers.muted || (!worse && !remind)) return;
  if (has_restarted(id, *seen) || (seen->fault.code != incident.code && !seen->fault.host.empty()))
    incident.since = seen->began;
  const auto fallen =
      worse ? gone_down(incident, seen->fault, timers.recovered) : std::vector<std::string>();
  if (!fallen.empty() && timers.worse && !is_host_failure(seen->fault.code))
    incident.since = {now.wall.ms - (now.mono - *timers.worse) / std::chrono::milliseconds(1)};
  describe(incident, seen->fault, fallen);
  ++incident.revision;
  incident.reminder = !worse;
  incident.changed = now.wall;
}

void Tracker::open_due(const Site& site, Incidents& incidents, Now now) {
  // Services often crash a few times while their database fails over.
  const bool failing_over = std::ranges::any_of(incidents, [&](const auto& one) {
    return one.second.state == State::kHeld && one.second.code == kFailover &&
           !site.muted.hosts.contains(one.second.host);
  });
  for (const auto& [key, one] : watches_) {
    const Fault& fault = one.fault;
    const bool due = one.passing ? one.present >= kPassingDelay
                                 : one.serious >= site.delay() ||
                                       (fault.urgency == Urgency::kAtOnce && !failing_over);
    if (!due || one.seen != now.mono || is_open(incidents, key) || site.muted.covers(fault))
      continue;
    Incident incident = witnessed(site, fault.local ? Kind::kLocalFault : Kind::kFault, now);
    describe(incident, fault);
    for (const std::string& name : one.down)
      if (incident.harms.size() < kMaxHarms) incident.harms.insert(harm(kDownHarm, name));
    incident.began = incident.since = one.began;
    // It could only get there once it is no longer true.
    if (fault.code == kUndelivered && !fault.symptoms.empty())
      incident.exempt = fault.symptoms.front().subject;
    if (unfinished(incidents) >= (fault.code == kHostDown ? kMaxUnfinished : kMaxFaults)) {
      note_overflow(site, incidents, now);
      continue;
    }
    IncidentId id{key};
    if (const auto* last = last_episode(incidents, key)) {
      id.episode = last->first.episode + 1;
      if (wall_age(last->second.changed, now) < kMaxSettle) incident.flaps = last->second.flaps + 1;
    }
    timers_[id] = {incident.revision, now.mono, now.mono};
    trace(site, id, incident, now.mono);
    incidents[id] = std::move(incident);
  }
}

void Tracker::release_events(const Site& site, Incidents& incidents, Now now) {
  std::set<std::string> ready = {""};  // hosts
  for (const auto& [id, one] : incidents) {
    if (one.state != State::kHeld || site.muted.hosts.contains(one.host)) continue;
    const Duration held =
        now.mono - timers_.try_emplace(id, Timers{1, now.mono, now.mono}).first->second.seen;
    const std::string key = "host/" + one.host;
    const Watch* cause = current(key, now.mono);
    const bool coming = cause != nullptr && !cause->passing;
    if (is_open(incidents, key) || held >= site.delay() * (coming ? 2 : 1)) ready.insert(one.host);
  }
  for (auto& [id, one] : incidents)
    if (one.state == State::kHeld && ready.contains(one.host)) one.state = State::kEnded;
}

}  // namespace kith::alerts
