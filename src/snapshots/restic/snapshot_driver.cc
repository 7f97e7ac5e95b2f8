#include "snapshots/restic/snapshot_driver.h"

#include "snapshots/restic/rclone_config.h"
#include "snapshots/restic/restore_verify.h"
#include "snapshots/restic/snapshot_state.h"
#include "snapshots/restore_record.h"

namespace kith {
namespace {

constexpr Duration kSnapshotsAfterStart = std::chrono::seconds(15);
constexpr Duration kPollWhileDue = std::chrono::seconds(5);
constexpr Duration kBetweenTidying = std::chrono::hours(1);
/// Scheduled snapshots take turns, but a first upload of days must not hold up the others.
constexpr Duration kLongestTurn = std::chrono::minutes(5);
constexpr size_t kMaxScheduledTakers = 3;
/// While the repository is out of reach. Later, any host takes the lock for stale.
constexpr uint32_t kUnlockTries = 30;
/// After an attempt that has left no record, as on a full disk.
constexpr Duration kAfterUnrecorded = std::chrono::minutes(10);
constexpr Duration kLongestStartUp = std::chrono::minutes(10);

/// rclone renews those while restic runs.
std::string setting_without_tokens(const Cluster& cluster, bool second) {
  auto setting = snapshot_setting(cluster, second);
  if (setting) setting->repository.files.erase(kRcloneConfig);
  return setting ? to_json(*setting) : "";
}

}  // namespace

SnapshotDriver::SnapshotDriver(Loop& loop, Cluster& cluster, LocalParts& parts, bool second)
    : loop_(loop),
      cluster_(cluster),
      parts_(parts),
      second_(second),
      unlocks_left_(kUnlockTries),
      synced_at_(read_now().mono + kSnapshotsAfterStart),
      timer_(loop, [this] { tick(); }),
      events_(cluster.subscribe([this, known = setting_without_tokens(cluster, second)](
                                    const ClusterEvent& event) mutable {
        // It may be an incompatible host, which has a majority from now on.
        if (event.type == "node" && (event.action == "join" || event.action == "return") &&
            !known.empty())
          return wake();
        if (event.type != "secret" || !snapshot_secret_number(event.name, second_)) return;
        if (const std::string now = setting_without_tokens(cluster_, second_);
            std::exchange(known, now) != now) {
          upkeep_.reset();  // it may be about another repository, or keep too little
          verification_.reset();
        }
        attempts_.clear();
        tidy_at_ = read_now().mono;
        wake();
      })) {
  wake();
}

void SnapshotDriver::wake() {
  timer_.start(synced_at_ - read_now().mono);
}

Status SnapshotDriver::take(const std::string& project, SnapshotKind kind, SnapshotSink sink) {
  const auto setting = snapshot_setting(cluster_, second_);
  if (!setting) return fail(setting.error());
  const SnapshotLog log = snapshot_log(cluster_, *setting, read_now().wall);
  if (log.control().state == SnapshotControl::State::kUnconfirmed)
    return fail(ErrorCode::kConflict,
                "this cluster is new to the repository. Restore what you need, and then run `" +
                    snapshot_command("resume", second_) + "`");
  if (!log.projects().contains(project))
    return fail(
        ErrorCode::kNotFound,
        snapshot_services(cluster_, project).empty()
            ? "kith does not run the project '" + project + "'. `kith status` lists the projects"
            : "every service of " + project + " has the label io.kith.snapshot=off");
  if (takers_.size() >= kMaxTakers)
    return fail(ErrorCode::kUnavailable, "too many snapshots are under way. Try again later");
  start(*setting, {project, log.control().series, {}, kind}, std::move(sink));
  return {};
}

void SnapshotDriver::start(const SnapshotSetting& setting, SnapshotRun run, SnapshotSink sink) {
  last_begun_ = read_now().mono;
  const auto at = takers_.emplace(takers_.end());
  *at =
      std::make_unique<SnapshotTaker>(loop_, cluster_, parts_, setting, std::move(run),
                                      [this, at, sink = std::move(sink)](const SnapshotNews& news) {
                                        sink(news);
                                        if (!news.ends()) return;
                                        takers_.erase(at);
                                        wake();
                                      });
}

void SnapshotDriver::tick() {
  const Now now = read_now();
  const auto setting = snapshot_setting(cluster_, second_);
  if (!setting) {
    cancel_unwanted({}, false);
    // The first repository's driver tidies up after both.
    const bool left = !second_ && parts_.anything_left();
    if (left) timer_.start(kClockPoll);
    if (std::exchange(tidy_at_, kNever) != kNever || left) tidy({});
    return;
  }
  const SnapshotLog log = snapshot_log(cluster_, *setting, now.wall);
  const bool active = log.control().state == SnapshotControl::State::kActive;
  cancel_unwanted(setting->repository_id, active);
  postpone_expiry(cluster_, *setting, [](const Status&) {});
  if (tidy_at_ == kNever || now.mono >= tidy_at_) {
    tidy_at_ = now.mono + kBetweenTidying;
    tidy(log.projects());
  }
  if (log.last_scheduled() == WallTime{} || setting->keep.all) unlocks_left_ = 0;
  unlock(setting->repository);
  WallTime first{now.wall.ms + kClockPoll.count()};
  for (const auto& [project, created] : log.projects())
    if (active) first = std::min(first, log.next(project));
  const bool due =
      first <= now.wall || (active && !snapshots_to_repeat(cluster_, *setting, log).empty());
  timer_.start(due ? kPollWhileDue : std::chrono::milliseconds(first.ms - now.wall.ms));
  const bool tends = log.due_upkeep() != Upkeep::kNothing;
  if ((!due && !tends && log.due_verification().empty()) ||
      cluster_.status().clock_skew.count() != 0)
    return;
  if (due) return begin_snapshot(*setting, log, now);
  tends ? begin_upkeep(*setting, log, now.mono) : begin_verification(*setting, log, now.mono);
}

void SnapshotDriver::cancel_unwanted(const std::string& repository_id, bool active) {
  if (!active || (upkeep_ && !may_snapshot(cluster_, {}))) upkeep_.reset();
  if (!active || (verification_ && !may_snapshot(cluster_, {}))) verification_.reset();
  if (!active) attempts_.clear();
  for (auto next = takers_.begin(); next != takers_.end();) {
    SnapshotTaker& taker = **next++;
    if (taker.repository_id() != repository_id ||
        (!active && taker.run().kind == SnapshotKind::kScheduled))
      taker.cancel("the snapshot setting has changed");
  }
}

bool SnapshotDriver::may_begin(const std::string& what, uint64_t sequence, Instant now) {
  auto& [tried, not_before] = attempts_[what];
  if (tried == sequence && now < not_before) return false;
  tried = sequence;
  not_before = now + kAfterUnrecorded;
  return true;
}

/// A missed snapshot is due right after a boot, when no health check has passed yet.
bool SnapshotDriver::lets_it_start_up(const std::string& project, Instant now) {
  if (awaits_health_check(cluster_, project) &&
      now - starting_since_.try_emplace(project, now).first->second < kLongestStartUp)
    return true;
  starting_since_.erase(project);
  return false;
}

/// So that a project does not have two checkpoints and uploads at once, unless the first takes
/// long.
bool SnapshotDriver::waits_for_first(const std::string& project, WallTime now) const {
  const auto first = second_ ? snapshot_setting(cluster_) : fail("");
  if (!first) return false;
  const SnapshotLog log = snapshot_log(cluster_, *first, now);
  const std::chrono::milliseconds due_for(now.ms - log.next(project).ms);
  return log.record(project).setback.count == 0 && due_for.count() >= 0 && due_for < kLongestTurn;
}

void SnapshotDriver::begin_snapshot(const SnapshotSetting& setting, const SnapshotLog& log,
                                    Now now) {
  if (takers_.size() >= kMaxScheduledTakers ||
      (!takers_.empty() && now.mono < last_begun_ + kLongestTurn))
    return;
  std::multimap<WallTime, std::string> due;  // the one that has waited longest first
  const std::set<std::string> repeated = snapshots_to_repeat(cluster_, setting, log);
  for (const auto& [project, created] : log.projects())
    if (log.next(project) <= now.wall || repeated.contains(project))
      due.emplace(log.next(project), project);
  for (const auto& one : due) {
    const std::string& project = one.second;
    const auto same = [&](const auto& taker) { return taker->run().project == project; };
    if (std::ranges::none_of(takers_, same) &&
        snapshot_plan(cluster_, project, setting.repository).actor == cluster_.self() &&
        !waits_for_first(project, now.wall) && !lets_it_start_up(project, now.mono) &&
        may_begin(std::string(kProjectActionPrefix) + project, log.record(project).sequence,
                  now.mono))
      return start(setting, {project, log.control().series, {}, SnapshotKind::kScheduled},
                   [](const SnapshotNews&) {});
  }
}

/// The exclusive lock of a forget or prune would otherwise stop all snapshots for 30 minutes.
void SnapshotDriver::unlock(const Repository& repository) {
  if (unlocks_left_ == 0 || upkeep_ || unlock_ || cluster_.engine_socket().empty()) return;
  unlock_ = unlock_repository(loop_, cluster_, repository, [this](const Result<std::string>& done) {
    unlocks_left_ -= done ? unlocks_left_ : std::min(unlocks_left_, 1U);
    unlock_.reset();
    if (done) wake();
  });
}

bool SnapshotDriver::keeps_repository() const {
  std::vector<NodeView> nodes;
  for (const NodeEntry& node : cluster_.nodes()) nodes.push_back(node.view);
  std::vector<NodeId> hosts;
  for (const NodeEntry& node : docker_hosts(cluster_)) hosts.push_back(node.view.id);
  return quorum_of(nodes) == Quorum::kMajority && !hosts.empty() &&
         rank_hosts(kUpkeepAction, hosts).front() == cluster_.self();
}

void SnapshotDriver::begin_upkeep(const SnapshotSetting& setting, const SnapshotLog& log,
                                  Instant now) {
  if (upkeep_ || verification_ || unlock_ || !takers_.empty() || !may_snapshot(cluster_, {}) ||
      !keeps_repository() || !may_begin(kUpkeepAction, log.upkeep().sequence, now))
    return;
  unlocks_left_ = kUnlockTries;
  upkeep_ = std::make_unique<RepositoryUpkeep>(loop_, cluster_, setting, log, log.due_upkeep(),
                                               [this](bool worked) {
                                                 if (worked) unlocks_left_ = 0;
                                                 upkeep_.reset();
                                                 wake();
                                               });
}

void SnapshotDriver::begin_verification(const SnapshotSetting& setting, const SnapshotLog& log,
                                        Instant now) {
  const std::string project = log.due_verification();
  if (upkeep_ || verification_ || !takers_.empty() || !may_snapshot(cluster_, {}) ||
      !keeps_repository() ||
      !may_begin(std::string(kVerifyActionPrefix) + project, log.verification(project).sequence,
                 now))
    return;
  verification_ = std::make_shared<WeeklyVerification>(loop_, cluster_, setting, project, [this] {
    verification_.reset();
    wake();
  });
}

void SnapshotDriver::tidy(const std::map<std::string, WallTime>& projects) {
  if (!may_snapshot(cluster_, {})) return;  // it removes services, and creates them again
  // The second has nothing to tidy until this host has uploaded something.
  if (!cluster_.engine_socket().empty() && (!second_ || parts_.anything_left())) parts_.tidy();
  for (const std::string_view prefix : {kProjectActionPrefix, kVerifyActionPrefix})
    for (const ActionRecord& record : snapshot_actions(cluster_, second_, prefix))
      if (record.host == cluster_.self() && !projects.contains(record.name.substr(prefix.size()))) {
        attempts_.erase(record.name);
        cluster_.remove_action(snapshot_action(second_, record.name), record.host,
                               [](const Status&) {});
      }
}

}  // namespace kith
