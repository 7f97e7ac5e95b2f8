#include "snapshots/retention.h"

#include <array>
#include <optional>
#include <set>

namespace kith {
namespace {

/// Judges the snapshots of one project, the newest first.
class RetentionWalk {
 public:
  bool keeps(const Snapshot& snapshot, const Retention& keep, WallTime now, bool oldest) {
    using namespace std::chrono;
    const milliseconds age(now.ms - snapshot.run.at.ms);
    if (age.count() < 0) return true;  // a wrong clock's snapshots must displace no others
    if (!snapshot.good) return good_ == 0;
    const bool newest = good_++ == 0;
    if (snapshot.run.kind != SnapshotKind::kScheduled && age < days(keep.manual_days)) return true;
    const milliseconds at(snapshot.run.at.ms);
    const year_month_day date{sys_days(floor<days>(at))};
    const int64_t year = static_cast<int>(date.year());
    constexpr days kSinceMonday(3);  // of 1970-01-01
    const std::array<std::pair<uint32_t, int64_t>, kRules> rules = {
        {{keep.last, good_},
         {keep.hourly, floor<hours>(at).count()},
         {keep.daily, floor<days>(at).count()},
         {keep.weekly, floor<weeks>(at + kSinceMonday).count()},
         {keep.monthly, year * 12 + static_cast<unsigned>(date.month())},
         {keep.yearly, year}}};
    // As restic does, a rule that is not full also keeps the oldest snapshot.
    bool kept = newest;
    for (size_t i = 0; i < kRules; ++i)
      if (periods_[i].size() < rules[i].first &&
          (periods_[i].insert(rules[i].second).second || oldest))
        kept = true;
    return kept;
  }

 private:
  static constexpr size_t kRules = 6;
  int64_t good_ = 0;
  std::array<std::set<int64_t>, kRules> periods_;
};

/// Judges the snapshots of one project or protected host, the newest first.
class LackingWalk {
 public:
  /// Whether it has a project that all newer ones lack. `lacks`: those that do not count in it.
  bool is_last_with_one(const Snapshot& snapshot, const std::set<std::string>& lacks,
                        WallTime now) {
    if (!snapshot.good || snapshot.run.at > now) return false;
    if (!lacking_) return lacking_ = lacks, false;
    return std::erase_if(*lacking_, [&](const auto& one) { return !lacks.contains(one); }) != 0;
  }

 private:
  std::optional<std::set<std::string>> lacking_;
};

}  // namespace

std::vector<std::string> expired_snapshots(const std::vector<Snapshot>& snapshots,
                                           const std::string& series, const Retention& keep,
                                           WallTime now) {
  std::vector<std::string> out;
  std::map<std::string, RetentionWalk> projects;
  std::map<std::string, RetentionWalk> without_gaps;
  std::map<std::string, LackingWalk> lacking;
  std::map<std::string, LackingWalk> unhealthy;
  std::map<std::string, const Snapshot*> first;
  for (const Snapshot& one : snapshots)
    if (one.good && one.run.series == series) first.try_emplace(one.run.project, &one);
  for (auto one = snapshots.rbegin(); one != snapshots.rend() && out.size() < kMaxExpired; ++one) {
    if (keep.all || one->run.series != series) continue;
    const std::string& project = one->run.project;
    const bool oldest = first[project] == &*one;
    const bool whole =
        one->good && !one->gaps && without_gaps[project].keeps(*one, keep, now, oldest);
    const bool last = lacking[project].is_last_with_one(*one, one->lacks, now);
    std::set<std::string> flawed = one->failing;
    flawed.insert(one->lacks.begin(), one->lacks.end());
    if (one->gaps || !one->health_known) flawed.insert(project);
    if (!one->health_known) flawed.insert(one->has.begin(), one->has.end());
    const bool last_healthy = unhealthy[project].is_last_with_one(*one, flawed, now);
    if (projects[project].keeps(*one, keep, now, oldest) || whole || last || last_healthy) continue;
    out.insert(out.end(), one->markers.begin(), one->markers.end());
    for (const SnapshotPart& part : one->parts) out.push_back(part.restic_id);
  }
  return out;
}

}  // namespace kith
