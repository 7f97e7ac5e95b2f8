#include "snapshots/records.h"

#include "base/listed.h"
#include "base/size_text.h"
#include "snapshots/json.h"
#include "snapshots/restore_paths.h"
#include "snapshots/setting.h"

namespace kith {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

constexpr milliseconds kFirstRetry = 30s;  // each further one takes four times as long
constexpr milliseconds kLongestRetry = 1h;
constexpr milliseconds kLongestUpkeepRetry = 12h;
constexpr milliseconds kBetweenPrunes = 20h;
constexpr milliseconds kBetweenChecks = 7 * 24h;
constexpr milliseconds kBeforeFirstVerification = 24h;
constexpr milliseconds kVerifyRetry = 12h;
// A snapshot may take until the next one is due, within these bounds.
constexpr milliseconds kShortestGrace = 30min;
constexpr milliseconds kLongestGrace = 12h;
/// By then, the lock of a host that lost power has gone stale.
constexpr uint32_t kLockedAttempts = 6;

}  // namespace

std::string_view to_string(SnapshotControl::State state) {
  if (state == SnapshotControl::State::kActive) return "active";
  return state == SnapshotControl::State::kPaused ? "paused" : "unconfirmed";
}

std::string to_json(const SnapshotControl& record) {
  return json_text(record);
}
std::string to_json(const SnapshotRecord& record) {
  return json_text(record);
}
std::string to_json(const UpkeepRecord& record) {
  return json_text(record);
}
std::string to_json(const VerifyRecord& record) {
  return json_text(record);
}

std::string good_snapshot_id(const ActionRecord& record) {
  const auto one = from_json_text<SnapshotRecord>(record.body, kSnapshotActions);
  return one ? one->good.id : "";
}

SnapshotControl snapshot_control(const std::vector<ActionRecord>& records) {
  SnapshotControl out;
  for (const ActionRecord& record : records)
    if (record.name == kControlAction)
      if (const auto one = from_json_text<SnapshotControl>(record.body, kControlAction);
          one && one->sequence > out.sequence)
        out = *one;
  return out;
}

SnapshotLog::SnapshotLog(const std::vector<ActionRecord>& records, std::string repository_id,
                         Schedule schedule, std::map<std::string, WallTime> projects, WallTime now,
                         std::set<std::string> units, bool second)
    : repository_id_(std::move(repository_id)),
      schedule_(std::move(schedule)),
      projects_(std::move(projects)),
      units_(std::move(units)),
      second_(second),
      now_(now),
      control_(snapshot_control(records)),
      upkeep_{.repository_id = repository_id_} {
  if (control_.repository_id != repository_id_)
    control_.state = SnapshotControl::State::kUnconfirmed;
  for (const ActionRecord& record : records) {
    if (record.name == kUpkeepAction)
      if (const auto one = from_json_text<UpkeepRecord>(record.body, kUpkeepAction);
          one && one->repository_id == repository_id_ && one->sequence > upkeep_.sequence)
        upkeep_ = *one;
    if (record.name.starts_with(kVerifyActionPrefix))
      if (const auto one = from_json_text<VerifyRecord>(record.body, kSnapshotActions);
          one && one->repository_id == repository_id_)
        if (VerifyRecord& known = verifications_[record.name.substr(kVerifyActionPrefix.size())];
            one->sequence > known.sequence)
          known = *one;
    if (!record.name.starts_with(kProjectActionPrefix)) continue;
    auto other = from_json_text<SnapshotRecord>(record.body, kSnapshotActions);
    if (!other || other->repository_id != repository_id_) continue;
    SnapshotRecord& known = records_[record.name.substr(kProjectActionPrefix.size())];
    if (other->sequence > known.sequence) std::swap(known, *other);
    // One side of a partition can fail many times while the other succeeds once.
    if (other->good.at > known.good.at && believable(other->good.at)) known.good = other->good;
  }
}

bool SnapshotLog::believable(WallTime time) const {
  return time.ms <= now_.ms + kFutureTolerance.count();
}

bool SnapshotLog::passed(WallTime since, milliseconds span) const {
  return !believable(since) || now_.ms - since.ms >= span.count();
}

SnapshotRecord SnapshotLog::record(const std::string& project) const {
  const auto at = records_.find(project);
  return at == records_.end() ? SnapshotRecord{.repository_id = repository_id_} : at->second;
}

VerifyRecord SnapshotLog::verification(const std::string& project) const {
  const auto at = verifications_.find(project);
  return at == verifications_.end() ? VerifyRecord{.repository_id = repository_id_} : at->second;
}

bool SnapshotLog::any_damage() const {
  return std::ranges::any_of(projects_, [this](const auto& project) {
    return !verification(project.first).damage.snapshot.empty();
  });
}

WallTime SnapshotLog::last_scheduled() const {
  WallTime out;
  for (const auto& [project, one] : records_)
    if (believable(one.scheduled_at)) out = std::max(out, one.scheduled_at);
  return out;
}

Schedule::Standing SnapshotLog::standing(const std::string& project) const {
  // A project that is created anew every day must still get its snapshots.
  const GoodSnapshot good = record(project).good;
  const std::array handled = {WallTime{}, control_.since,
                              good.id.empty() ? projects_.at(project) : good.at};
  return schedule_.standing(handled, now_);
}

bool SnapshotLog::overdue(const std::string& project) const {
  const auto missed = standing(project).missed;
  if (!missed) return false;
  const milliseconds period(schedule_.next_after(*missed).ms - missed->ms);
  return passed(*missed, std::clamp(period, kShortestGrace, kLongestGrace));
}

bool SnapshotLog::check_overdue() const {
  const WallTime since =
      upkeep_.checks != 0 ? upkeep_.checked_at : schedule_.next_after(control_.since);
  return active() && last_scheduled() != WallTime{} &&
         now_.ms - since.ms > 2 * kBetweenChecks.count();
}

WallTime SnapshotLog::retry_at(const Setback& setback, milliseconds longest) const {
  if (setback.count == 0 || setback.control != control_.sequence || !believable(setback.at))
    return now_;
  const milliseconds wait = kFirstRetry * (1 << 2 * std::min(setback.count - 1, 8U));
  return {setback.at.ms + std::min(wait, longest).count()};
}

WallTime SnapshotLog::next(const std::string& project) const {
  if (!active()) return {};
  if (const Setback setback = record(project).setback; setback.count != 0)
    return setback.costly && believable(setback.at)
               ? schedule_.next_after(setback.at)
               : std::min(retry_at(setback, kLongestRetry), schedule_.next_after(setback.at));
  const Schedule::Standing times = standing(project);
  return times.missed.value_or(times.next);
}

Upkeep SnapshotLog::due_upkeep() const {
  const auto due = [this](const auto& project) { return next(project.first) <= now_; };
  if (!active() || last_scheduled() == WallTime{} || std::ranges::any_of(projects_, due))
    return Upkeep::kNothing;
  // Nothing is removed from a repository that may be damaged.
  if (upkeep_.check.count == 0 && !any_damage() &&
      retry_at(upkeep_.expiry, kLongestUpkeepRetry) <= now_) {
    if (upkeep_.expired_after != last_scheduled() || upkeep_.control != control_.sequence)
      return Upkeep::kForget;
    if (upkeep_.unpruned && passed(upkeep_.pruned_at, kBetweenPrunes)) return Upkeep::kPrune;
  }
  const bool checks = upkeep_.check.count != 0
                          ? retry_at(upkeep_.check, kLongestUpkeepRetry) <= now_
                          : passed(upkeep_.checked_at, kBetweenChecks);
  return checks ? Upkeep::kCheck : Upkeep::kNothing;
}

std::string SnapshotLog::due_verification() const {
  if (!active()) return {};
  for (const auto& [project, created] : projects_) {
    const std::string latest = record(project).good.id;
    const VerifyRecord last = verification(project);
    const bool troubled = last.setback.count != 0 || !last.damage.snapshot.empty();
    if (!latest.empty() &&
        ((troubled && last.tried != latest) ||
         (last.setback.count != 0 ? passed(last.setback.at, kVerifyRetry)
          : last.passed.snapshot.empty()
              ? passed(std::max(control_.since, created), kBeforeFirstVerification)
              : passed(last.passed.at, kBetweenChecks))))
      return project;
  }
  return {};
}

void SnapshotLog::add_verify_symptoms(std::vector<Symptom>& out) const {
  for (const auto& [project, created] : projects_) {
    const VerifyRecord last = verification(project);
    const Subject subject = Subject::of_project(project, units_.contains(project));
    std::vector<std::string> files;
    std::ranges::transform(last.damage.files, std::back_inserter(files), plain_path_at);
    if (!last.damage.snapshot.empty())
      out.push_back({.code = "snapshot_damaged",
                     .subject = project,
                     .text = "Snapshot " + last.damage.snapshot + " of " + subject.text() +
                             " is damaged, and later ones may be too. Run `restic check "
                             "--read-data` and the repair that it names. Then run " +
                             command("create " + subject.name) + " and " +
                             command("verify " + subject.name + " --budget all"),
                     .output = listed(files),
                     .project = project});
    else if (last.setback.count != 0)
      out.push_back({.code = "snapshot_verify_failed",
                     .subject = project,
                     .text = "Snapshot " + last.tried + " of " + subject.text() +
                             " has failed its verification. " + command("verify " + subject.name) +
                             " tries again, and shows the cause",
                     .output = last.setback.error,
                     .project = project});
  }
}

std::string SnapshotLog::command(const std::string& words) const {
  return "`" + snapshot_command(words, second_) + "`";
}

std::vector<Symptom> SnapshotLog::symptoms() const {
  std::vector<Symptom> out = plain_symptoms();
  if (second_)
    for (Symptom& one : out) {
      one.code += "_second";
      one.text = "Second repository: " + one.text;
    }
  return out;
}

std::vector<Symptom> SnapshotLog::plain_symptoms() const {
  if (control_.state == SnapshotControl::State::kUnconfirmed)
    return {{"snapshots_paused", "",
             "No snapshots are taken, because this cluster is new to the repository. Restore what "
             "you need, and then run " +
                 command("resume")}};
  std::vector<Symptom> out;
  add_verify_symptoms(out);
  for (const auto& [project, created] : projects_) {
    if (!active() && overdue(project)) {
      out.push_back({"snapshots_paused", "",
                     "Snapshots are paused, and one is overdue. Run " + command("resume")});
      return out;
    }
    const SnapshotRecord last = record(project);
    const bool failed = last.setback.count != 0;
    const Subject subject = Subject::of_project(project, units_.contains(project));
    if (active() && last.good.gaps)
      out.push_back({.code = "snapshot_has_gaps",
                     .subject = project,
                     .text = "The last snapshot of " + subject.text() +
                             " lacks data or an image that was out of reach. " + command("setup") +
                             " shows which",
                     .project = project});
    if (!active() || (!failed && !overdue(project))) continue;
    const milliseconds age(std::max<int64_t>(now_.ms - last.good.at.ms, 0));
    out.push_back(
        {.code = failed ? "snapshot_failed" : "snapshot_overdue",
         .subject = project,
         .text = "The snapshot of " + subject.text() + (failed ? " has failed" : " is overdue") +
                 (last.good.id.empty() ? ", and it has no good one"
                                       : ", and its last good one is " + span_text(age) + " old") +
                 ". " + command("create " + subject.name) + " tries now, and shows the cause",
         .output = last.setback.error,
         .host = last.setback.host,
         .project = project});
  }
  if (upkeep_.expiry.count >= (upkeep_.expiry.locked ? kLockedAttempts : 1))
    out.push_back(
        {"snapshot_prune_failed", "",
         "Old snapshots cannot be removed from the repository. If it is append-only, run " +
             command("setup --keep all"),
         upkeep_.expiry.error});
  if (upkeep_.check.count != 0)
    out.push_back(
        {"snapshot_check_failed", "",
         "The check of the snapshot repository has failed. Run `restic check --read-data`, "
         "and " +
             command("resume") + " once that passes",
         upkeep_.check.error});
  else if (check_overdue())
    out.push_back({"snapshot_check_overdue", "",
                   "The snapshot repository has not been checked for two weeks. Checks and "
                   "retention need more than half of the hosts, and time between snapshots"});
  return out;
}

Setback SnapshotLog::again(const Setback& before, const Error& error) const {
  return {before.count + 1,
          now_,
          control_.sequence,
          error.message.substr(0, kMaxRecordedText),
          {},
          error.code == ErrorCode::kConflict,
          error.code == ErrorCode::kRefused};
}

SnapshotRecord SnapshotLog::succeeded(const std::string& project, GoodSnapshot good,
                                      bool scheduled) const {
  if (const size_t all = good.left_out.size(); all > kMaxRecordedLeftOut) {
    good.left_out.resize(kMaxRecordedLeftOut - 1);
    good.left_out.push_back(std::to_string(all - good.left_out.size()) + " more");
  }
  for (std::string& text : good.left_out) text.resize(std::min(text.size(), kMaxRecordedText));
  const SnapshotRecord before = record(project);
  return {before.sequence + 1, repository_id_, good, scheduled ? good.at : before.scheduled_at};
}

SnapshotRecord SnapshotLog::failed(const std::string& project, const Error& error,
                                   std::string host) const {
  SnapshotRecord out = record(project);
  ++out.sequence;
  out.setback = again(out.setback, error);
  out.setback.host = std::move(host);
  return out;
}

UpkeepRecord SnapshotLog::after(Upkeep step, const Result<bool>& outcome) const {
  UpkeepRecord out = upkeep_;
  ++out.sequence;
  Setback& setback = step == Upkeep::kCheck ? out.check : out.expiry;
  if (!setback.host.empty()) setback = {};  // postponed, which is no failure
  if (!outcome) {
    setback = again(setback, outcome.error());
    return out;
  }
  // A prune that keeps failing is one fault, although each forget in between works.
  if (step != Upkeep::kForget || !out.unpruned || !passed(out.pruned_at, kBetweenPrunes))
    setback = {};
  if (step == Upkeep::kForget) {
    out.expired_after = last_scheduled();
    out.unpruned = out.unpruned || *outcome;
    // A user who keeps less may need the room now, also that of uploads that have failed.
    if (std::exchange(out.control, control_.sequence) != control_.sequence &&
        upkeep_.control != 0) {
      out.unpruned = true;
      out.pruned_at = {};
    }
  } else if (step == Upkeep::kPrune) {
    out.unpruned = false;
    out.pruned_at = now_;
  } else {
    out.checked_at = now_;
    ++out.checks;
  }
  return out;
}

std::optional<UpkeepRecord> SnapshotLog::postponed(std::string host) const {
  if (const Setback& known = upkeep_.expiry;
      !known.host.empty() && known.control == control_.sequence && !passed(known.at, 1h))
    return std::nullopt;
  UpkeepRecord out = upkeep_;
  ++out.sequence;
  // The longest wait that is not reported as a fault.
  out.expiry = {.count = kLockedAttempts - 1,
                .at = now_,
                .control = control_.sequence,
                .host = std::move(host),
                .locked = true};
  return out;
}

VerifyRecord SnapshotLog::damaged(const std::string& project, const Damage& found) const {
  VerifyRecord out = verification(project);
  ++out.sequence;
  Damage& known = out.damage;
  known.snapshot = found.snapshot;
  known.more = known.more || found.more || found.files.empty();
  for (const std::string& file : found.files)
    if (known.files.size() < Damage::kMaxFiles && file.size() <= kMaxRecordedText)
      known.files.insert(file);
    else if (!known.files.contains(file))
      known.more = true;
  return out;
}

VerifyRecord SnapshotLog::verified(const std::string& project, const VerifiedShare& read,
                                   const std::set<std::string>& whole_files,
                                   uint64_t cursor) const {
  VerifyRecord out = verification(project);
  ++out.sequence;
  if (read.snapshot != record(project).good.id) return out;
  out.passed = read;
  out.cursor = cursor;
  out.tried = read.snapshot;
  out.setback = {};
  // A damaged file that the snapshot lacks may be there under another name.
  if (read.complete() || (!out.damage.more && std::ranges::includes(whole_files, out.damage.files)))
    out.damage = {};
  return out;
}

VerifyRecord SnapshotLog::unverified(const std::string& project, const std::string& snapshot,
                                     const Error& error) const {
  VerifyRecord out = verification(project);
  ++out.sequence;
  if (snapshot != record(project).good.id) return out;
  out.tried = snapshot;
  out.setback = again(out.setback, error);
  return out;
}

}  // namespace kith
