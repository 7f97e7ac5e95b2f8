#include "copier/rehearsal.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "copier/installation.h"
#include "io/loop.h"
#include "io/standby_marker.h"

namespace kith::copier {
namespace {

/// The probes of all sets come together, and share one list of containers.
constexpr Duration kListLasts = std::chrono::seconds(4);
/// A probe that takes long makes the host unfit.
constexpr Duration kExtentBudget = std::chrono::milliseconds(500);
constexpr Duration kExtentLasts = std::chrono::minutes(5);

IgnoredData::Extent extent_of(const std::string& path) {
  const Instant until = read_now().mono + kExtentBudget;
  IgnoredData::Extent out;
  const auto root = open_tree(path);
  out.partial = !root || !Finder(*root).walk([&](const std::string&, const Name& name) {
    if (S_ISREG(name.info.st_mode)) {
      out.bytes += name.info.st_size;
      out.written.ms =
          std::max(out.written.ms,
                   std::clamp<int64_t>(name.info.st_mtim.tv_sec, 0, int64_t{1} << 40) * 1000);
    }
    return read_now().mono < until ? Status{} : fail("out of time");
  });
  return out;
}

}  // namespace

Status Rehearsal::run(const std::vector<StorageItem>& items, Instant now) {
  const int64_t period = now.time_since_epoch() / kPassLasts;
  bool measured = false;
  for (const StorageItem& item : items) {
    const auto copy = ledger_.find(item);
    if (!stands_by(item, copy)) {
      const std::lock_guard lock(mutex_);
      findings_.erase(item);
      continue;
    }
    measured = measured || look_for_data(item, *copy, now);
    {
      const std::lock_guard lock(mutex_);
      std::erase_if(passed_, [&](const auto& one) { return one.second < period; });
      if (passed_.contains(item)) continue;
    }
    // A promotion changes the ledger before all else, so this tells one that has begun meanwhile.
    if (const Status ready = check(item, *copy, now); !ready && stands_by(item, ledger_.find(item)))
      return fail(ready.error().message);
    const std::lock_guard lock(mutex_);
    passed_[item] = period;
  }
  return {};
}

Status Rehearsal::confirm(const std::vector<StorageItem>& items, Instant now) {
  {
    const std::lock_guard lock(listing_);
    listed_until_ = Instant::min();
  }
  if (!running(now))
    return fail("Docker does not answer there. Restart it, and run the command again");
  for (const StorageItem& item : items)
    if (const auto copy = ledger_.find(item); stands_by(item, copy))
      if (Status ready = check(item, *copy, now); !ready) return ready;
  return {};
}

/// The link reports a copy that is unfinished or gone, and makes it again.
bool Rehearsal::stands_by(const StorageItem& item, const std::optional<Copy>& copy) const {
  return copy && copy->role == CopyRole::kStandby && copy->whole() &&
         places_.locate(item, *copy) == places_.standby(item, *copy);
}

Status Rehearsal::check(const StorageItem& item, const Copy& copy, Instant now) {
  if (Status settled = ledger_.check_settled(item); !settled) return settled;
  if (const std::string file = places_.folder() + "/ledger.json"; access(file.c_str(), W_OK) != 0)
    return errno != ENOENT ? errno_fault("write to", file)
                           : fail(file + " was deleted. Run `systemctl restart kith` there");
  if (Status fits = check_destination(places_, item, copy); !fits) return fits;
  // The agent watches Docker itself, with more patience.
  const auto containers = running(now);
  if (!containers) return {};
  // Only a plain volume gets a marker, and Docker deletes that with the volume.
  const bool doubtful = is_volume(item) && !is_standby_marker(places_.marker_path(item));
  if (const auto volume = doubtful ? engine_.volume(item.name) : Engine::Volume{};
      !volume && volume.error().code == ErrorCode::kInvalid)
    return fail(volume.error());
  if (check_users(places_, *containers, item, copy.path, Readers::kStay)) return {};
  // The list may be from before a handover.
  const auto latest = engine_.running();
  return latest ? check_users(places_, *latest, item, copy.path, Readers::kStay) : Status{};
}

Result<std::vector<Engine::Container>> Rehearsal::running(Instant now) {
  const std::lock_guard lock(listing_);
  if (now >= listed_until_) running_ = engine_.running(), listed_until_ = now + kListLasts;
  return running_;
}

bool Rehearsal::look_for_data(const StorageItem& item, const Copy& copy, Instant now) {
  const std::string path =
      is_volume(item) ? places_.marker_path(item) : beside_path(item, copy.path);
  struct stat info {};
  const bool found = lstat(path.c_str(), &info) == 0 && !S_ISLNK(info.st_mode) &&
                     has_entries(path) && !holds_only_standbys(path) &&
                     ledger_.find(item).value_or(Copy{}).role == CopyRole::kStandby;
  std::unique_lock lock(mutex_);
  if (!found) return findings_.erase(item), false;
  const Finding last = findings_.contains(item) ? findings_.at(item) : Finding{};
  lock.unlock();
  const int64_t stamp = info.st_ctim.tv_sec;
  // A round has woken the disk if the digest differs.
  if (last.settled && last.stamp == stamp &&
      (last.digest == copy.digest || now < last.at + kExtentLasts))
    return false;
  // Docker deletes all that lies in a volume's folder.
  const std::string beside = is_volume(item) ? parent_of(places_.folder()) + "/" + item.name : path;
  const IgnoredData data{item, path, beside + "." + std::to_string(stamp), extent_of(path),
                         extent_of(places_.standby(item, copy))};
  lock.lock();
  findings_[item] = {data, stamp, copy.digest, now,
                     data.found.partial || data.found == last.data.found};
  return true;
}

std::vector<IgnoredData> Rehearsal::ignored() const {
  const std::lock_guard lock(mutex_);
  std::vector<IgnoredData> out;
  for (const auto& [item, finding] : findings_)
    if (const auto copy = ledger_.find(item); copy && copy->role == CopyRole::kStandby)
      out.push_back(finding.data);
  return out;
}

}  // namespace kith::copier
