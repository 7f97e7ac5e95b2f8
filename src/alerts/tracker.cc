#include "alerts/tracker.h"

#include <algorithm>
#include <tuple>

#include "base/hash.h"

namespace kith::alerts {
namespace {

using State = Incident::State;
using Kind = Incident::Kind;

constexpr size_t kMaxTitle = 240;
constexpr size_t kMaxDetails = 1000;
constexpr size_t kMaxHarms = 64;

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
  for (const Symptom& symptom : fault.symptoms) {
    if (symptom.urgency == Urgency::kPassing) continue;
    harms.insert(harm(symptom.code));
    if (harms.size() < kMaxHarms) harms.insert(harm(symptom.code, symptom.subject));
  }
  return harms;
}

void describe(Incident& incident, const Fault& fault) {
  incident.code = fault.code;
  incident.host = fault.host;
  incident.title = plain_line(fault.title, kMaxTitle);
  std::multimap<bool, std::string> details;  // what is new comes first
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
               .changed = now.wall};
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

Duration settle_time(const Site& site, const Incident& incident) {
  Duration out = std::min(site.delay(), Tracker::kSettle);
  for (uint32_t i = 0; i < incident.flaps && out < Tracker::kMaxSettle; ++i) out *= 4;
  return std::min(out, Tracker::kMaxSettle);
}

}  // namespace

void Tracker::watch(const Site& site, std::span<const Fault> faults, Duration elapsed, Now now) {
  absorbed_.clear();
  for (const Fault& fault : faults) {
    absorbed_.insert(fault.absorbed.begin(), fault.absorbed.end());
    const auto [at, fresh] = watches_.try_emplace(fault.key);
    Watch& one = at->second;
    if (fresh) one.began = now.wall;
    if (!fresh) one.present += elapsed;
    if (!fresh && fault.urgency != Urgency::kPassing) one.serious += elapsed;
    one.fault = fault;
    one.seen = now.mono;
  }
  std::erase_if(watches_,
                [&](const auto& one) { return now.mono - one.second.seen >= site.delay(); });
}

void Tracker::note(const Site& site, const Event& event, Incidents& incidents, Now now) {
  Incident one = witnessed(site, Kind::kEvent, now);
  one.state = State::kHeld;
  one.code = event.code;
  one.host = event.host;
  one.title = plain_line(event.title, kMaxTitle);
  one.details = plain_line(event.details, kMaxDetails);
  if (const auto known = incidents.find({event.key}); known != incidents.end()) {
    if (known->second.state == State::kHeld && known->second.details.empty())
      known->second.details = one.details;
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
  for (const auto& [their_id, theirs] : incidents) {
    if (theirs.state != State::kOpen || theirs.code != kHostDown || theirs.witness == site.self ||
        theirs.host != site.find(site.self)->name || !site.reaches(theirs.witness))
      continue;
    for (auto& [id, own] : incidents) {
      if (own.state != State::kOpen || own.witness != site.self || site.is_majority(own.reach) ||
          own.reach >= site.reach() || own.known())
        continue;
      // If no side has delivered anything, the account of one must remain.
      if (!theirs.known() &&
          std::tie(theirs.reach, theirs.witness) < std::tie(own.reach, own.witness))
        continue;
      own.state = State::kWithdrawn;
      watches_.erase(id.key);
    }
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
    const Fault* fault = current(id.key, now);
    if ((one.code == kHostDown && site.reaches(one.host)) ||
        (fault == nullptr ? !absorbed_.contains(id.key)
                          : fault->urgency == Urgency::kPassing && fault->code != one.code))
      out.insert(id);
  }
  return out;
}

std::vector<std::string> Tracker::unannounced(const Incidents& incidents, Instant now) const {
  std::vector<std::string> out;
  for (const auto& [key, one] : watches_)
    if (one.seen == now && one.fault.urgency != Urgency::kPassing && !is_open(incidents, key))
      out.push_back(one.fault.title);
  return out;
}

const Fault* Tracker::current(const std::string& key, Instant now) const {
  const auto at = watches_.find(key);
  return at != watches_.end() && at->second.seen == now ? &at->second.fault : nullptr;
}

void Tracker::follow(const Site& site, const IncidentId& id, Incident& incident, Now now) {
  Timers& timers = timers_[id];
  if (timers.revision != incident.revision) {
    // Only the wall clock outlasts a restart.
    const bool restarted = timers.revision == 0 && incident.witness == site.self;
    timers = {incident.revision,
              now.mono - (restarted ? wall_age(incident.changed, now) : Duration{}), now.mono};
  }
  const Fault* fault = current(id.key, now.mono);
  if (fault != nullptr || absorbed_.contains(id.key)) timers.seen = now.mono;
  if (fault == nullptr || fault->urgency == Urgency::kPassing ||
      with_harms_of(*fault, incident.harms) == incident.harms)
    timers.worse.reset();
  else if (!timers.worse)
    timers.worse = now.mono;
  if (!tends(site, incident)) return;

  if (const Duration absent = now.mono - timers.seen; absent >= settle_time(site, incident)) {
    incident.state = State::kEnded;
    incident.changed = {now.wall.ms - absent / std::chrono::milliseconds(1)};
    return;
  }
  const bool worse = timers.worse && now.mono - *timers.worse >= site.delay();
  if (fault == nullptr || (!worse && now.mono - timers.revised < kReminder)) return;
  describe(incident, *fault);
  ++incident.revision;
  incident.reminder = !worse;
  incident.changed = now.wall;
}

void Tracker::open_due(const Site& site, Incidents& incidents, Now now) {
  // Services often crash a few times while their database fails over.
  const bool failing_over = std::ranges::any_of(incidents, [](const auto& one) {
    return one.second.state == State::kHeld && one.second.code == kFailover;
  });
  for (const auto& [key, one] : watches_) {
    const Fault& fault = one.fault;
    const bool due =
        fault.urgency == Urgency::kPassing
            ? one.present >= kPassingDelay
            : one.serious >= site.delay() || (fault.urgency == Urgency::kAtOnce && !failing_over);
    if (!due || one.seen != now.mono || is_open(incidents, key)) continue;
    Incident incident = witnessed(site, fault.local ? Kind::kLocalFault : Kind::kFault, now);
    describe(incident, fault);
    incident.began = one.began;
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
    incidents[id] = std::move(incident);
  }
}

void Tracker::release_events(const Site& site, Incidents& incidents, Now now) {
  std::set<std::string> ready = {""};  // hosts
  for (const auto& [id, one] : incidents) {
    if (one.state != State::kHeld) continue;
    const Duration held =
        now.mono - timers_.try_emplace(id, Timers{1, now.mono, now.mono}).first->second.seen;
    const std::string key = "host/" + one.host;
    const Fault* cause = current(key, now.mono);
    const bool coming = cause != nullptr && cause->urgency != Urgency::kPassing;
    if (is_open(incidents, key) || held >= site.delay() * (coming ? 2 : 1)) ready.insert(one.host);
  }
  for (auto& [id, one] : incidents)
    if (one.state == State::kHeld && ready.contains(one.host)) one.state = State::kEnded;
}

}  // namespace kith::alerts
