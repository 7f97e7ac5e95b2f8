#include "history/recorder.h"

#include <algorithm>
#include <cstdlib>
#include <ranges>
#include <set>
#include <utility>

#include "history/incidents.h"

namespace kith::history {
namespace {

/// What stopped this long before its host went down belongs to that incident. Docker stops its
/// containers before it stops itself.
constexpr int64_t kStopsFirstMs = 15'000;
/// Moves from one host with a shorter pause are one incident.
constexpr int64_t kOneMoveMs = 30'000;
/// A move has its new task within this time. What stopped before was down for another reason.
constexpr int64_t kToMoveMs = 600'000;
/// A restore is on record before it stops anything. A witness sees that this much later at most.
constexpr int64_t kToSeeRestoreMs = 3'000;
/// An account that has ended is offered for storing for this long.
constexpr int64_t kToStoreMs = 120'000;
/// Containers under a lease are frozen if their agent is away for longer.
constexpr int64_t kLongestLeaseMs = 20'000;
/// Without an agent, containers serve until they are frozen or their floating address expires.
constexpr int64_t kWithoutAgentMs = 3'000;
/// Between two sights, a clock that runs differs from one that is never set by far less.
constexpr int64_t kJumpMs = 1'000;
/// An agent may have ended before it stored a loss of this age, so the next one records it again.
constexpr int64_t kRetoldMs = 600'000;
/// That it remembers after they have left its sight.
constexpr size_t kMaxPastLosses = 4096;

std::vector<NodeId> answering(const Sight& sight) {
  std::vector<NodeId> out;
  for (const auto& [id, host] : sight.hosts)
    if (!host.silent) out.push_back(id);
  return out;
}

bool has_majority(const Sight& sight) {
  return 2 * answering(sight).size() > sight.hosts.size();
}

/// Nothing has started on a host whose Docker is down.
bool is_back(const Sight::Workload& workload, const Sight& sight) {
  return !workload.unreachable && std::ranges::any_of(workload.runs, [&](const auto& run) {
    return sight.hosts.at(run.first).down != Cause::kDockerDown;
  });
}

bool was_silent(Cause cause) {
  return cause == Cause::kHostDown || cause == Cause::kPartition || cause == Cause::kAgentDown;
}

/// The failure of a host is no move: it has its own incident.
std::optional<Cause> cause_of(MoveCause moved) {
  if (moved == MoveCause::kNone || moved == MoveCause::kHostDown) return std::nullopt;
  return moved == MoveCause::kUnfit || moved == MoveCause::kFailed ? Cause::kUnfit : Cause::kMove;
}

bool has_ended_before(const Outage& outage, int64_t time) {
  return outage.down_ms && outage.began + *outage.down_ms < time;
}

/// A witness adopts only the open outages of an incident, so its own account may lack that one.
bool had_outage(const std::vector<Account>& incidents, const Account& own, const std::string& key,
                int64_t before) {
  return std::ranges::any_of(incidents, [&](const Account& one) {
    const auto outage = one.outages.find(key);
    return one.same_incident(own) && outage != one.outages.end() &&
           has_ended_before(outage->second, before);
  });
}

/// At the end of an outage. Each loss comes from the host that has caused it, so this only looks
/// for the proof that there was none. `moved`: it runs on another host.
std::optional<WriteLoss> loss_at_end(const Outage& outage, const Sight::Workload& workload,
                                     bool moved) {
  if (!workload.data && !outage.data) return WriteLoss::none();
  if (outage.data == workload.data &&
      (workload.data == 0U ? !moved : workload.runs.contains(workload.home)))
    return WriteLoss::none();
  return std::nullopt;
}

}  // namespace

void Recorder::read(std::vector<ActionRecord> records) {
  const std::vector<Account> accounts = accounts_in(records);
  for (const Account& one : accounts)
    episodes_[one.host] = std::max(episodes_[one.host], one.episode);
  incidents_ = incidents_of(accounts);
  open_ = accounts;
  std::erase_if(open_, [](const Account& one) { return one.ended().has_value(); });
  std::erase_if(records, [&](const ActionRecord& one) { return one.host != self_; });
  pages_ = std::move(records);
  stored_ = accounts_in(pages_);
}

void Recorder::look(const Sight& sight) {
  if (!clock_) begin(sight);
  follow_clock(sight);
  std::vector<NodeId> writers = rank_hosts(kRecordPrefix, answering(sight));
  writers.resize(std::min(writers.size(), kWriters));
  writes_ = std::ranges::count(writers, self_) != 0;

  std::erase_if(own_, [&](const Account& one) {
    const auto on_trial = [&](const auto& outage) {
      return runs_.contains(outage.first) && runs_.at(outage.first).on_trial;
    };
    return one.ended().value_or(sight.now) < sight.now - kToStoreMs &&
           std::ranges::none_of(one.outages, on_trial);
  });
  adopt(sight);
  if (start_ != Start::kUnknown && sight.age > kToSeeMs) explain_start(sight);
  for (const auto& [id, host] : sight.hosts) follow_host(id, host, sight);
  std::erase_if(runs_, [&](const auto& one) { return !sight.workloads.contains(one.first); });
  for (auto& [key, run] : runs_) {
    reopen(key, run, sight);
    note_stop(key, run, sight);
  }
  note_waiting(sight);
  note_boot(sight);
  note_losses(sight);
  std::set<std::string> were_down;
  for (Account& one : own_) {
    for (const auto& [key, outage] : one.outages)
      if (!outage.down_ms) were_down.insert(key);
    const auto host = sight.hosts.find(one.host);
    if (!one.back && (host == sight.hosts.end() || host->second.up)) {
      one.back = sight.now;
      if (one.cause == Cause::kHostDown && host != sight.hosts.end() &&
          host->second.epoch == one.epoch)
        one.cause = Cause::kPartition;
    }
    end_outages(one, sight);
  }
  for (const auto& [key, workload] : sight.workloads) {
    if (workload.runs.empty()) continue;
    Run& run = runs_[key];
    // The next host can have promoted its copy while the last one still runs it.
    const bool on_its_data = workload.home.none() || workload.runs.contains(workload.home);
    if (workload.unreachable && run.noted)
      run.delayed = true;
    else
      run = {.on = workload.runs,
             .on_trial = workload.on_trial && (run.on_trial || were_down.contains(key)),
             .data = on_its_data ? workload.data : run.data,
             .told_to_stop = workload.answers_for != 0};
  }
}

void Recorder::begin(const Sight& sight) {
  boot_.host = self_;
  for (const auto& [key, workload] : sight.workloads)
    if (start_ == Start::kNewBoot && workload.runs.size() == workload.runs.count(self_))
      boot_.outages[key] = {
          .began = sight.now - sight.age, .at_least = true, .timed = true, .data = workload.data};
  for (const Sight::Loss& loss : sight.losses) {
    losses_.emplace(loss.workload, loss.id);
    if (loss.at > sight.now - kRetoldMs) untold_.push_back({loss, sight.age});
  }
}

/// After a jump, all that it remembers gets the new clock's dates, and so keeps its length.
void Recorder::follow_clock(const Sight& sight) {
  const int64_t clock = sight.now - sight.age;
  const int64_t jump = clock - std::exchange(clock_, clock).value_or(clock);
  if (std::abs(jump) < kJumpMs) return;
  boot_.set_clock(jump);
  for (Account& one : own_) one.set_clock(jump);
  for (auto& [id, since] : heard_) since += jump;
  for (auto& [id, since] : silent_) since += jump;
  for (auto& [key, wait] : waiting_) wait.outage.began += jump;
  for (UntoldLoss& one : untold_) one.loss.at += jump;
  for (auto& [key, run] : runs_)
    for (std::optional<int64_t>* time : {&run.stopped, &run.failed})
      if (*time) **time += jump;
}

Account* Recorder::account_of(const Account& incident, bool begin) {
  const auto at =
      std::ranges::find_if(own_, [&](auto& one) { return one.same_incident(incident); });
  if (at != own_.end()) return &*at;
  if (!begin) return nullptr;
  Account& own = own_.emplace_back(incident);
  own.outages.clear();
  own.witness = self_;
  own.timed = false;
  return &own;
}

/// Its witnesses may be down or may have restarted, so every host goes on with an open incident.
void Recorder::adopt(const Sight& sight) {
  const auto before = std::exchange(heard_, {});
  for (const Account& incident : incidents_) {
    // What it has adopted from its own records at its start may have ended while it was away.
    if (Account* const own = account_of(incident, false))
      std::erase_if(own->outages, [&](const auto& one) {
        const auto& [key, outage] = one;
        const auto theirs = incident.outages.find(key);
        return !outage.down_ms && !outage.timed && !outage.has_loss() && !runs_.contains(key) &&
               theirs != incident.outages.end() && theirs->second.down_ms;
      });
    if (incident.ended()) continue;
    const std::pair id(incident.host, incident.episode);
    const int64_t heard = heard_[id] = before.contains(id) ? before.at(id) : sight.now;
    const auto host = sight.hosts.find(incident.host);
    const bool seen_down = !incident.back && host != sight.hosts.end() && !host->second.up;
    // Its own view may be older than that record, and would end the incident at once.
    const bool caught_up = sight.now >= heard + kToSeeMs;
    Account* const own = account_of(incident, seen_down || caught_up);
    if (own == nullptr) continue;
    Account theirs = incident;
    theirs.align_with(*own);
    for (const auto& [key, outage] : theirs.outages) {
      const auto workload = sight.workloads.find(key);
      if (!outage.down_ms && own->outages.size() < kMaxOutages &&
          (caught_up || (workload != sight.workloads.end() && workload->second.runs.empty())))
        own->outages.try_emplace(key, Outage{.began = std::max(outage.began, own->began),
                                             .at_least = outage.at_least,
                                             .data = outage.data});
    }
  }
}

/// Only the host itself knows whether it has booted since its agent last ran.
void Recorder::explain_start(const Sight& sight) {
  const bool booted = std::exchange(start_, Start::kUnknown) == Start::kNewBoot;
  const int64_t started = sight.now - sight.age;
  const auto absence = std::ranges::find_if(incidents_, [&](const Account& one) {
    // This host's clock may still show the time at which it went down.
    const bool ended_last_run = one.host == self_ &&
                                (one.cause == Cause::kHostDown || one.cause == Cause::kReboot) &&
                                one.epoch != 0 && one.epoch + 1 == sight.hosts.at(self_).epoch;
    return ended_last_run || one.explains_start(self_, started);
  });
  if (absence == incidents_.end()) {
    if (!booted) return;
    Account& account = open(self_, Cause::kAllDown, started, sight);
    account.back = started;
    account.reach = 0;
    return;
  }
  if (booted || absence->cause != Cause::kHostDown) return;
  const bool was_cut_off = std::ranges::any_of(stored_, [&](const Account& one) {
    return one.host != self_ && one.cause == Cause::kHostDown &&
           std::abs(one.began - absence->began) <= kToSeeMs;
  });
  account_of(*absence, true)->cause = was_cut_off ? Cause::kPartition : Cause::kAgentDown;
}

Account* Recorder::while_down(const NodeId& host) {
  const auto at = std::find_if(own_.rbegin(), own_.rend(),
                               [&](const Account& one) { return one.host == host && !one.back; });
  return at == own_.rend() ? nullptr : &*at;
}

/// Hosts that open an incident at once give it the same number.
uint32_t Recorder::episode_for(const NodeId& host, int64_t began) const {
  uint32_t last = episodes_.contains(host) ? episodes_.at(host) : 0;
  for (const Account& one : own_)
    if (one.host == host) last = std::max(last, one.episode);
  // One of a host that is up is `back` from its first stop on, and may have begun before that.
  const auto opened = [](const Account& one) {
    return one.cause <= Cause::kUnfit ? one.back.value_or(one.began) : one.began;
  };
  for (const Account& one : incidents_)
    if (one.host == host && std::abs(opened(one) - began) <= kToSeeMs &&
        std::ranges::none_of(own_, [&](const Account& own) { return own.same_incident(one); }))
      return one.episode;
  return last + 1;
}

Account& Recorder::open(const NodeId& host, Cause cause, int64_t began, const Sight& sight) {
  const std::vector<NodeId> side = answering(sight);
  own_.push_back({.host = host,
                  .episode = episode_for(host, began),
                  .name = sight.hosts.at(host).name,
                  .epoch = epochs_.contains(host) ? epochs_.at(host) : 0,
                  .cause = cause,
                  .began = began,
                  .witness = self_,
                  .reach = sight.unplugged ? 0 : static_cast<uint32_t>(side.size()),
                  .side = side.empty() ? self_ : side.front(),
                  .timed = true});
  return own_.back();
}

void Recorder::follow_host(const NodeId& id, const Sight::Host& host, const Sight& sight) {
  if (host.silent)
    silent_.try_emplace(id, *host.silent);
  else
    silent_.erase(id);
  if (host.up) epochs_[id] = host.epoch;
  if (!host.down || (!epochs_.contains(id) && sight.age < kBootMs)) return;
  if (Account* account = while_down(id); account == nullptr)
    open(id, *host.down, host.silent ? silent_.at(id) : sight.now, sight);
  else if (account->cause == Cause::kDockerDown && host.down == Cause::kHostDown)
    account->cause = Cause::kHostDown;
}

/// The incident because of which the workload has stopped on that host. Null: none, so far.
Account* Recorder::cause_of_stop(const NodeId& host, const std::string& key, int64_t stopped,
                                 const Sight& sight) {
  if (sight.hosts.contains(host) && sight.hosts.at(host).keeps_leases) return nullptr;
  if (Account* account = while_down(host))
    return stopped < account->began - kStopsFirstMs ? nullptr : account;
  if (!sight.hosts.contains(host) || silent_.contains(host)) return nullptr;
  const Sight::Workload& workload = sight.workloads.at(key);
  if (workload.leased && !has_majority(sight) && !silent_.empty()) {
    const auto& [last, since] =
        *std::ranges::max_element(silent_, {}, [](const auto& one) { return one.second; });
    if (stopped >= since - kStopsFirstMs && stopped <= since + kLongestLeaseMs + kToSeeMs)
      return while_down(last);
  }
  // Its room has gone to something that an incident had stopped.
  for (Account& one : std::views::reverse(own_))
    for (const std::string& rival : workload.displaced_by)
      if (const auto outage = one.outages.find(rival); outage != one.outages.end() &&
                                                       outage->second.began <= stopped &&
                                                       !has_ended_before(outage->second, stopped))
        return &one;
  // A move that is undone, or a drain that finds no other host, never has a task that names it.
  const bool drained = sight.hosts.at(host).drained;
  std::optional<Cause> cause = workload.stopping;
  if (!cause && sight.hosts.at(host).name == workload.moved.from)
    cause = cause_of(workload.moved.cause);
  Action action = cause == Cause::kMove ? workload.action : Action::kNone;
  const uint32_t operation = action == Action::kNone ? 0 : workload.operation;
  if (!workload.displaced_by.empty() ||
      (cause && workload.moved.cause == MoveCause::kDisplaced && !workload.stopping))
    cause = Cause::kUnfit, action = Action::kDisplacement;
  if (drained && cause != Cause::kUnfit)
    cause = Cause::kMove, action = std::max(action, Action::kDrain);
  if (!cause || stopped <= sight.now - kToMoveMs) return nullptr;
  // What was down before a restore, or fails after the restore has started it, has crashed.
  const auto has_started_it = [&](const Account& one) {
    const auto known = one.outages.find(key);
    return one.operation == operation && known != one.outages.end() &&
           has_ended_before(known->second, stopped);
  };
  if (action == Action::kRestore &&
      (stopped < sight.now - kToSeeRestoreMs || std::ranges::any_of(own_, has_started_it) ||
       std::ranges::any_of(incidents_, has_started_it)))
    return nullptr;
  const auto goes_on = std::ranges::find_if(own_, [&](const Account& one) {
    // It may have adopted this very outage.
    const auto known = one.outages.find(key);
    const bool fits = known != one.outages.end()
                          ? !has_ended_before(known->second, stopped)
                          : one.operation == operation && one.action == action;
    return one.host == host && one.cause == cause && fits && one.began > stopped - kToMoveMs &&
           one.ended().value_or(stopped) > stopped - kOneMoveMs &&
           !had_outage(incidents_, one, key, stopped - kOneMoveMs);
  });
  Account& account = goes_on != own_.end() ? *goes_on : open(host, *cause, stopped, sight);
  account.back = account.back.value_or(stopped);
  account.action = std::max(account.action, action);
  account.operation = std::max(account.operation, operation);
  return &account;
}

/// A start that fails its first health check has ended no outage.
void Recorder::reopen(const std::string& key, Run& run, const Sight& sight) {
  const Sight::Workload& workload = sight.workloads.at(key);
  if (!workload.runs.empty() || !std::exchange(run.on_trial, false) || !workload.troubled) return;
  const auto last = std::find_if(own_.rbegin(), own_.rend(),
                                 [&](const Account& one) { return one.outages.contains(key); });
  if (last == own_.rend()) return;
  Outage& outage = last->outages.at(key);
  outage.down_ms.reset();
  outage.ran_on.clear();
  outage.first_hand = false;
  outage.data = outage.loss ? run.data : std::nullopt;
  run.noted = run.delayed = true;
}

void Recorder::note_stop(const std::string& key, Run& run, const Sight& sight) {
  const Sight::Workload& workload = sight.workloads.at(key);
  if (run.noted || (!run.stopped && !workload.runs.empty())) return;
  for (const auto& [host, since] : workload.failed)
    if (run.on.size() == 1 && run.on.contains(host)) run.failed = since;
  if (!run.stopped) {
    run.stopped = 0;
    for (const auto& [host, name] : run.on)
      run.stopped =
          std::max(*run.stopped, silent_.contains(host)
                                     ? silent_.at(host)
                                     : sight.now + (run.told_to_stop ? 0 : workload.answers_for));
  }
  const int64_t stopped = *run.stopped;
  for (const auto& [host, name] : run.on) {
    Account* account = cause_of_stop(host, key, stopped, sight);
    // One that was not noted while its host was silent, and still runs there, has never stopped.
    if (account == nullptr || (was_silent(account->cause) && workload.runs == run.on)) continue;
    run.noted = true;
    if (const auto known = account->outages.find(key);
        known != account->outages.end() && known->second.down_ms) {
      if (!has_ended_before(known->second, stopped)) return;
      // A second outage must not replace the first.
      account = &open(NodeId(account->host), account->cause, stopped, sight);
    }
    // Else that failure has not led to this stop.
    const bool had_failed = run.failed > stopped - kToMoveMs && !account->planned();
    int64_t began = had_failed ? std::min(*run.failed, stopped) : stopped;
    // A host without Docker sees first that a container has ended.
    if (const auto adopted = account->outages.find(key); account->cause == Cause::kDockerDown &&
                                                         adopted != account->outages.end() &&
                                                         !adopted->second.down_ms)
      began = std::min(began, adopted->second.began);
    // The page of an account follows from its beginning, and must not change.
    const Account earlier{.began = std::min(account->began, began),
                          .clock_set = account->clock_set};
    if (earlier.page() == account->page()) account->began = earlier.began;
    if (account->outages.size() >= kMaxOutages) return;
    Outage& outage = account->outages[key];
    outage.began = std::max(began, account->began);
    outage.at_least = false;
    outage.timed = true;
    outage.data = outage.has_loss() ? std::nullopt : run.data;
    return;
  }
}

/// After a power cut of all hosts, nobody has seen the work of a host stop that does not come back.
void Recorder::note_waiting(const Sight& sight) {
  for (const auto& [key, workload] : sight.workloads)
    if (workload.runs.empty() && !runs_.contains(key) && silent_.contains(workload.home))
      waiting_.try_emplace(
          key, Wait{workload.home,
                    {.began = sight.now, .at_least = true, .timed = true, .data = workload.data}});
  std::erase_if(waiting_, [&](const auto& one) {
    const NodeId& home = one.second.home;
    return !sight.workloads.contains(one.first) || runs_.contains(one.first) ||
           !silent_.contains(home) || !sight.hosts.contains(home) || epochs_.contains(home);
  });
  for (auto& [key, wait] : waiting_) {
    const NodeId& home = wait.home;
    const Sight::Workload& workload = sight.workloads.at(key);
    const bool taken_over =
        !workload.runs.empty() || (!workload.home.none() && workload.home != home);
    // Else it may be this host that is cut off.
    if (!taken_over && (!has_majority(sight) || sight.hosts.at(home).keeps_leases)) continue;
    Account* account = while_down(home);
    // This host may have stopped before it saw the end of an earlier absence.
    if (account == nullptr ? taken_over
                           : !account->outages.contains(key) &&
                                 had_outage(incidents_, *account, key, wait.outage.began))
      account = &open(home, Cause::kHostDown, silent_.at(home), sight);
    if (account == nullptr || account->outages.size() >= kMaxOutages) continue;
    wait.outage.began = std::max(wait.outage.began, account->began);
    account->outages.try_emplace(key, wait.outage);
  }
}

/// Each host lists what it has started, or has the data for, and readers join the lists.
void Recorder::note_boot(const Sight& sight) {
  end_outages(boot_, sight);
  if (start_ != Start::kUnknown) return;
  const auto all_down = std::ranges::find_if(
      own_, [&](const Account& one) { return one.cause == Cause::kAllDown && one.timed; });
  std::erase_if(boot_.outages, [&](const auto& one) {
    const auto& [key, outage] = one;
    const auto lists_it = [&](const Account& account) {
      return account.outages.contains(one.first);
    };
    if (all_down == own_.end() || std::ranges::any_of(own_, lists_it)) return true;
    const bool is_own = outage.down_ms ? outage.first_hand : sight.workloads.at(key).home == self_;
    if (is_own && all_down->outages.size() < kMaxOutages) all_down->outages.insert(one);
    return is_own || outage.down_ms.has_value();
  });
}

void Recorder::note_losses(const Sight& sight) {
  // A loss comes into sight again when a new workload gets the name of a removed one.
  for (const Sight::Loss& loss : sight.losses)
    if (losses_.emplace(loss.workload, loss.id).second &&
        (loss.at == 0 || loss.at > sight.now - sight.age - kRetoldMs)) {
      untold_.push_back({loss, sight.age});
      untold_.back().loss.at = sight.now;
    }
  if (losses_.size() > sight.losses.size() + kMaxPastLosses) {
    losses_.clear();
    for (const Sight::Loss& loss : sight.losses) losses_.emplace(loss.workload, loss.id);
  }
  for (UntoldLoss& one : std::exchange(untold_, {})) {
    const Sight::Loss& loss = one.loss;
    // A workload that is meant to run gets its outage within a moment.
    const bool waited = sight.age > one.seen_at_age + kToSeeMs;
    Outage* const outage = outage_of(loss, loss.own && waited, sight);
    if (outage == nullptr) {
      if (!waited) untold_.push_back(std::move(one));
      continue;
    }
    outage->data.reset();
    if (loss.own)
      outage->add_loss(
          {.loss = loss.amount, .presumed = loss.presumed, .started_by = loss.started_by});
  }
}

Outage* Recorder::outage_of(const Sight::Loss& loss, bool force, const Sight& sight) {
  const std::string& key = loss.workload;
  const bool restores = loss.started_by == StartedBy::kRestore;
  // A loss that is told again after a restart belongs to no outage that has followed its own.
  const bool has_outage = std::ranges::any_of(incidents_, [&](const Account& one) {
    const auto outage = one.outages.find(key);
    return outage != one.outages.end() && outage->second.has_loss() && outage->second.down_ms &&
           outage->second.began <= loss.at && !has_ended_before(outage->second, loss.at);
  });
  const auto spans_it = [&](const Account& one) {
    const auto outage = one.outages.find(key);
    // A move just after a restore has not caused its loss.
    const bool of_another =
        restores && one.planned() && one.operation != 0 && one.operation != loss.operation;
    return outage != one.outages.end() &&
           outage->second.began <= loss.at + (has_outage ? 0 : kToSeeMs) &&
           !has_ended_before(outage->second, loss.at) && !of_another;
  };
  if (const auto own = std::find_if(own_.rbegin(), own_.rend(), spans_it); own != own_.rend())
    return &own->outages.at(key);
  // Those writes are from a time apart from the others, and giving them up stops nothing.
  const bool given_up =
      loss.from == self_ && loss.started_by == StartedBy::kNone && loss.operation == 0;
  const auto has_led_to_it = [&](const Account& one) {
    if (given_up && one.planned() && one.began > loss.at) return false;
    return one.host == loss.from && one.began <= loss.at + kToSeeMs &&
           (restores ? one.operation == loss.operation
                     : !one.planned() || one.ended().value_or(loss.at) >= loss.at) &&
           one.ended().value_or(loss.at) > loss.at - kOneMoveMs;
  };
  const auto find = [&](const auto& fits) -> const Account* {
    if (const auto own = std::find_if(own_.rbegin(), own_.rend(), fits); own != own_.rend())
      return &*own;
    const auto known = std::ranges::find_if(incidents_, fits);
    return known == incidents_.end() ? nullptr : &*known;
  };
  const auto workload = sight.workloads.find(key);
  const bool is_wanted = workload != sight.workloads.end();
  if (!loss.own || (is_wanted && !force)) return nullptr;
  const Account* incident = find(spans_it);
  if (incident == nullptr) incident = find(has_led_to_it);
  if (incident == nullptr && !force) return nullptr;
  Outage outage{.began = loss.at, .timed = true};
  if (incident != nullptr && incident->outages.contains(key))
    outage = incident->outages.at(key), outage.first_hand = outage.timed = false;
  else if (is_wanted && workload->second.runs.empty() && !given_up)
    outage.at_least = true;
  else
    outage.down_ms = 0;
  const NodeId& from = sight.hosts.contains(loss.from) ? loss.from : self_;
  Account* account = incident == nullptr ? nullptr : account_of(*incident, true);
  if (account == nullptr && silent_.contains(from) && !restores) {
    account = &open(from, Cause::kHostDown, std::min(silent_.at(from), loss.at), sight);
  } else if (account == nullptr) {
    // Only a host that has been apart from the others gives up writes of its own unasked.
    const bool unasked =
        from == self_ && loss.started_by == StartedBy::kNone && loss.operation == 0;
    account = &open(from, unasked ? Cause::kPartition : Cause::kMove, loss.at, sight);
    account->back = loss.at;
    account->operation = loss.operation;
    if (!unasked) account->action = restores ? Action::kRestore : Action::kMove;
  }
  if (account->outages.size() >= kMaxOutages) return nullptr;
  outage.began = std::max(outage.began, account->began);
  return &account->outages.try_emplace(key, outage).first->second;
}

void Recorder::end_outages(Account& account, const Sight& sight) const {
  for (auto& [key, outage] : account.outages) {
    if (outage.down_ms) continue;
    const auto found = sight.workloads.find(key);
    if (found != sight.workloads.end()) {
      if (found->second.continues != 0 && outage.data == found->second.continues)
        outage.data = found->second.data;
      if (!is_back(found->second, sight)) continue;
    }
    outage.down_ms = std::max<int64_t>(sight.now - outage.began, 1);
    // It has adopted the outage with a clock that is behind.
    outage.at_least = outage.at_least || (!outage.timed && sight.now < outage.began - kToSeeMs);
    if (found == sight.workloads.end()) {
      outage.data.reset();
      continue;
    }
    const Sight::Workload& workload = found->second;
    outage.first_hand = workload.runs.contains(self_);
    const auto& [host, run] =
        *(outage.first_hand ? workload.runs.find(self_) : workload.runs.begin());
    outage.ran_on = sight.hosts.at(host).name;
    const auto before = runs_.find(key);
    const bool delayed = before != runs_.end() && before->second.delayed;
    if (outage.first_hand && workload.started > outage.began && !delayed)
      outage.down_ms = std::min(*outage.down_ms, workload.started - outage.began);
    const bool moved = before != runs_.end() && before->second.noted
                           ? !before->second.on.contains(host)
                           : host != account.host;
    outage.add_loss({.loss = loss_at_end(outage, workload, moved)});
    outage.data.reset();
    if (outage.first_hand && moved && workload.outlived_agent && was_silent(account.cause)) {
      const int64_t served = std::min(kWithoutAgentMs, *outage.down_ms - 1);
      outage.began += served;
      *outage.down_ms -= served;
    }

    // Containers outlive their agent, and with live-restore their Docker.
    const bool restarted = sight.hosts.at(host).epoch != account.epoch;
    if (host != account.host || before == runs_.end() || !before->second.noted ||
        !before->second.on.contains(host) || before->second.on.at(host) != run ||
        (!restarted && (account.cause != Cause::kDockerDown || workload.project)))
      continue;
    if (account.cause == Cause::kHostDown) account.cause = Cause::kAgentDown;
    if (!workload.leased || (restarted && outage.down_ms < kLongestLeaseMs)) outage.down_ms = 0;
  }
}

std::vector<ActionRecord> Recorder::unwritten(int64_t now) const {
  if (own_.empty()) return {};
  std::vector<Account> accounts = stored_;
  std::map<std::string, std::vector<Account>> changed;
  for (Account one : own_) {
    const auto stored =
        std::ranges::find_if(accounts, [&](const auto& other) { return other.same_incident(one); });
    if (stored == accounts.end()) {
      const auto first_hand = [](const auto& outage) { return outage.second.first_hand; };
      if (!writes_ && one.host != self_ && !one.has_loss() &&
          std::ranges::none_of(one.outages, first_hand))
        continue;
      changed[one.page()];
      accounts.push_back(std::move(one));
      continue;
    }
    Account known = *stored;
    known.align_with(one);
    // After a restart it has adopted only the open outages, and others' times.
    one.began = std::min(one.began, known.began);
    if (one.page() != known.page()) one.began = known.began;
    one.reach = known.reach;
    one.side = known.side;
    one.cause = std::max(one.cause, known.cause);
    if (!one.timed && known.back) one.back = known.back, one.timed = known.timed;
    for (const auto& [key, outage] : known.outages)
      if (const auto own = one.outages.find(key); own == one.outages.end()) {
        if (one.outages.size() < kMaxOutages) one.outages[key] = outage;
      } else if (!own->second.timed && outage.down_ms && !own->second.first_hand) {
        own->second.add_loss(std::exchange(own->second, outage));
      } else {
        own->second.add_loss(outage);
      }
    for (auto& [key, outage] : one.outages) outage.began = std::max(outage.began, one.began);
    if (*stored != one) changed[one.page()], changed[stored->page()];
    *stored = std::move(one);
  }
  for (Account& one : accounts)
    if (const auto page = changed.find(one.page()); page != changed.end())
      page->second.push_back(std::move(one));
  std::vector<ActionRecord> out;
  for (auto& [name, list] : changed)
    if (ActionRecord page{name, self_, page_json(std::move(list), now, open_)};
        std::ranges::count(pages_, page) == 0)
      out.push_back(std::move(page));
  return out;
}

}  // namespace kith::history
