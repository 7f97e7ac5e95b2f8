#include "copier/points/points.h"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <future>

#include "base/hash.h"
#include "copier/parents.h"
#include "copier/points/old_content.h"
#include "copier/points/sealing.h"
#include "copier/receive/earlier.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"
#include "io/standby_marker.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

constexpr int kUsualPointsPercent = 10;
constexpr int64_t kLastingMs = 24 * 3'600'000;
constexpr Duration kPromotionWaits = std::chrono::milliseconds(500);
constexpr Duration kStoreStaysOpen = std::chrono::seconds(30);
constexpr int64_t kNoteArrivesMs = 5'000;
constexpr size_t kMaxNotes = 16;

dev_t disk_of(int fd) {
  struct stat info {};
  return fstat(fd, &info) == 0 ? info.st_dev : 0;
}

/// At the top of the copy's file system. Points outlast a promotion, and beside the folder they
/// would then be in the way of containers that mount its parent.
std::string far_home(const std::string& standby, const std::string& home) {
  const std::string mount = mount_above(standby + "/");
  std::string top = parent_of(parent_of(standby));
  // Anyone could take its name in a folder such as /tmp.
  for (struct stat here{}, above{}; top != mount && top != "/" && stat(top.c_str(), &here) == 0 &&
                                    stat(parent_of(top).c_str(), &above) == 0 &&
                                    above.st_dev == here.st_dev && (above.st_mode & S_IWOTH) == 0;)
    top = parent_of(top);
  // Two engines can share a disk.
  return (top == "/" ? "" : top) + "/" + std::string(kStandbyFolder) + ".points/" +
         std::to_string(stable_hash(home));
}

void report_loss(const PointStore& store, const Error& why) {
  (void)std::fprintf(stderr, "kith: restore points of %s are given up: %s\n",
                     store.item().text().c_str(), why.message.c_str());
}

/// Fails only if points are left that would be wrong after the next round.
Status give_up(PointStore& store, const Error& why) {
  report_loss(store, why);
  return store.open() && store.cut_off() ? Status{} : store.clear();
}

/// What was saved in the hour after each point that a replacement has caused.
int64_t replaced_bytes(const PointStore& store) {
  constexpr int64_t kReplacingMs = 3'600'000;
  constexpr int64_t kStaysMs = kEarlierStays / std::chrono::milliseconds(1);
  const int64_t now = read_now().wall.ms;
  int64_t sum = 0;
  int64_t until = 0;
  for (const Point& point : store.points()) {
    if (point.stays > now + kLastingMs) until = point.stays - kStaysMs + kReplacingMs;
    sum += point.at < until ? point.bytes : 0;
  }
  return sum;
}

bool has_point(const PointStore& store, int64_t at) {
  return std::ranges::count(store.points(), at, &Point::at) != 0;
}

}  // namespace

// --- Stores ------------------------------------------------------------------------------------

std::string Points::home_of(const StorageItem& item) const {
  return places_.folder() + "/" + std::string(kPointsPrefix) + std::to_string(item.hash());
}

/// A store stays for as long as the copier runs, so that each item has one mutex.
Points::Store Points::adopt(const std::string& home, const StorageItem& item) {
  const std::lock_guard lock(mutex_);
  Store& store = stores_[home];
  if (!store) store = std::make_shared<PointStore>(home);
  if (!item.name.empty()) store->set_item(item);
  return store;
}

/// Null if it has no points, or their disk is missing.
Points::Store Points::find(const StorageItem& item) {
  const std::string home = home_of(item);
  return access(home.c_str(), F_OK) == 0 ? adopt(home, item) : nullptr;
}

std::vector<Points::Store> Points::loaded() const {
  const std::lock_guard lock(mutex_);
  std::vector<Store> out;
  for (const auto& [home, store] : stores_) out.push_back(store);
  return out;
}

std::vector<Points::Store> Points::all() {
  const Fd folder = open_folder(AT_FDCWD, places_.folder());
  (void)each_name(folder.get(), [&](std::string_view name) {
    if (!name.starts_with(kPointsPrefix)) return Status{};
    const Store store = adopt(join_path(places_.folder(), name), {});
    const std::unique_lock lock(store->mutex, std::try_to_lock);
    if (!lock || !store->points().empty()) return Status{};
    // Without a point it is new, damaged or on a disk that is missing.
    const Status opened = store->open();
    if (opened ? store->points().empty() : opened.error().code == ErrorCode::kInvalid)
      (void)store->clear();
    else if (opened)
      (void)check_chain(*store);
    return Status{};
  });
  return loaded();
}

/// Removed files are linked into it, so it lies on the copy's file system.
Result<Points::Store> Points::create(const StorageItem& item, const Copy& copy) {
  const std::string home = home_of(item);
  const std::string standby = places_.standby(item, copy);
  if (access(home.c_str(), F_OK) != 0) {
    unlink(home.c_str());
    const bool is_near = disk_of(open_folder(AT_FDCWD, standby).get()) ==
                             disk_of(open_folder(AT_FDCWD, places_.folder()).get()) &&
                         mount_above(standby + "/") == mount_above(home + "/");
    const std::string real = is_near || is_volume(item) ? home
                             : is_definition(item)      ? parent_of(standby) + "/points"
                                                        : far_home(standby, home);
    (void)mkdir(parent_of(real).c_str(), 0700);
    if (Status removed = remove_tree(real); !removed) return fail(removed.error());
    if (mkdir(real.c_str(), 0700) != 0 ||
        (real != home && symlink(real.c_str(), home.c_str()) != 0))
      return errno_fault("create", real);
    for (const std::string& folder :
         {parent_of(real), parent_of(parent_of(real)), places_.folder()})
      if (Status synced = sync_folder(folder); !synced) return fail(synced.error());
  }
  return adopt(home, item);
}

/// The unsealed points lead to the standby copy, so they are of no use without it.
Status Points::check_chain(PointStore& store) const {
  if (!store.is_saving() || store.sealing) return {};
  const auto copy = ledger_.find(store.item());
  if (copy && copy->role == CopyRole::kStandby && copy->whole() && !copy->at_own_path &&
      copy->root == store.root())
    return {};
  return store.open() && store.cut_off() ? Status{} : store.clear();
}

Result<Root> Points::open_copy_of(const StorageItem& item) const {
  const auto copy = ledger_.find(item);
  const std::string path = copy ? places_.locate(item, *copy) : "";
  return path.empty() ? gone(item) : places_.open(item, path, *copy);
}

// --- Room --------------------------------------------------------------------------------------

int64_t Points::share_of(dev_t disk, int64_t size) const {
  constexpr unsigned kMmcDevices = 179;
  const int usual = major(disk) == kMmcDevices ? 0 : kUsualPointsPercent;
  return size / 100 * (percent_ < 0 ? usual : percent_);
}

int64_t Points::used_on(dev_t disk) const {
  int64_t sum = 0;
  for (const Store& store : loaded()) sum += store->disk == disk ? store->bytes() : 0;
  return sum;
}

/// A tenth of the disk stays free. On a fuller one they take a sixteenth of what is free. While a
/// fifth is free, deleted files do not count for the share, nor does replaced content.
int64_t Points::spare_on(int disk) const {
  const int64_t size = disk_bytes(disk);
  const int64_t used = used_on(disk_of(disk));
  const int64_t free = usable_bytes(disk) + used;
  const int64_t share = share_of(disk_of(disk), size);
  int64_t held = 0;
  for (const Store& store : loaded())
    held += store->disk == disk_of(disk) ? store->held_bytes + replaced_bytes(*store) : 0;
  const int64_t most = share == 0 ? 0 : std::max(share, std::min(share + held, free - size / 5));
  return std::min(most, std::max(free - size / 10, free / 16)) - used;
}

/// Of the item whose points are the largest, so that a camera costs no other project its points.
bool Points::drop_oldest(dev_t disk) {
  std::vector<std::pair<int64_t, Store>> stores;
  for (const Store& store : loaded())
    if (store->disk == disk && !store->points().empty()) stores.emplace_back(store->bytes(), store);
  std::ranges::sort(stores, std::greater(), [](const auto& one) { return one.first; });
  // A store that is busy makes room by itself.
  const std::unique_lock lock =
      stores.empty() ? std::unique_lock<std::recursive_mutex>()
                     : std::unique_lock(stores.front().second->mutex, std::try_to_lock);
  if (!lock) return false;
  PointStore& store = *stores.front().second;
  if (store.sealing || store.points().empty()) return false;
  if (mirrored_bytes(store) == 0) {
    if (store.points().size() == 1) report_loss(store, {ErrorCode::kTooLarge, "they have no room"});
    return (store.open() && store.drop(0)) || store.clear();
  }
  if (!store.open()) return false;
  while (!store.mirrors.empty()) store.drop_mirror(store.mirrors.begin()->first);
  return true;
}

void Points::keep_within_share(int disk) {
  const auto room = [&] { return usable_bytes(disk) + used_on(disk_of(disk)); };
  const int64_t before = room();
  // The file system may free the blocks of a dropped point only at its next commit.
  while (spare_on(disk) + std::max<int64_t>(0, before - room()) < 0 && drop_oldest(disk_of(disk)))
    continue;
}

bool Points::make_room(int disk, int64_t bytes) {
  const int64_t used = used_on(disk_of(disk));
  if (used == 0 || used < bytes) return false;
  bool dropped = false;
  while (used_on(disk_of(disk)) > used - bytes && drop_oldest(disk_of(disk))) dropped = true;
  // XFS and Btrfs free the blocks later.
  return dropped && syncfs(disk) == 0;
}

bool Points::drop_beside(const Items& items) {
  bool any = false;
  for (const StorageItem& item : items) {
    const auto disk = open_root(places_.above(item, ledger_.find(item).value_or(Copy{}).path));
    any = (disk && make_room(disk->get(), (used_on(disk_of(disk->get())) + 1) / 2)) || any;
  }
  return any;
}

void Points::tend(WallTime now) {
  for (const Store& store : all()) {
    std::unique_lock lock(store->mutex, std::try_to_lock);
    if (!lock || store->sealing || !check_chain(*store)) continue;
    for (;;) {
      const std::vector<Point> points = store->points();
      const size_t index = first_expired(points, now.ms);
      if (index == points.size() || !store->open()) break;
      if (const Status dropped = store->drop(index); !dropped)
        report_loss(*store, dropped.error()), (void)store->clear();
    }
    const auto folder = store->points().empty() ? fail("it has none") : open_root(store->home());
    if (!folder) continue;
    keep_within_share(folder->get());
    const auto root = store->mirrors.empty() ? fail("it has none") : open_copy_of(store->item());
    const SpareBytes spare = [&] { return spare_on(folder->get()); };
    while (root && !stopping_ && !store->sealing && store->is_saving() && store->open() &&
           refresh_mirrors(*store, root->fd.get(), spare).value_or(false)) {
      // Rounds come first.
      lock.unlock();
      std::this_thread::sleep_for(std::chrono::milliseconds(20));
      lock.lock();
    }
    if (!store->sealing && read_now().mono > store->used_at + kStoreStaysOpen) store->close();
  }
}

// --- Taking points -----------------------------------------------------------------------------

void Points::note(const Items& items, PointNote note) {
  const auto shared = std::make_shared<const PointNote>(std::move(note));
  const std::lock_guard lock(mutex_);
  for (const StorageItem& item : items) {
    auto& known = notes_[item];
    if (!known.empty() && known.back()->id == shared->id) continue;
    if (!known.empty() && known.back()->images != shared->images) updated_.insert(item);
    if (known.size() == kMaxNotes) known.erase(known.begin() + 1);
    known.push_back(shared);
  }
}

/// An older image must never get newer data, so a doubt goes to the later note.
std::optional<PointNote> Points::note_at(const StorageItem& item, int64_t time) {
  const std::lock_guard lock(mutex_);
  auto& known = notes_[item];
  while (known.size() > 1 && known[1]->since <= time) known.erase(known.begin());
  return known.empty() ? std::nullopt : std::optional(*known.front());
}

/// The host's own programs may write to a copy at its own path.
Points::Items Points::with_points(const Items& items) const {
  Items out;
  for (const StorageItem& item : items)
    if (!is_anchor(item) && !ledger_.find(item).value_or(Copy{}).at_own_path) out.push_back(item);
  return out;
}

bool Points::is_due(const Items& items, Instant taken) {
  {
    const std::lock_guard lock(mutex_);
    if (percent_ == 0 || notes_[items.front()].empty()) return false;
    if (updated_.contains(items.front())) return true;
  }
  if (read_now().mono < taken + interval_) return false;
  const Items copied = with_points(items);
  return std::ranges::any_of(copied, [&](const StorageItem& item) {
    const Store store = find(item);
    if (!store) return true;
    const std::lock_guard lock(store->mutex);
    return !store->is_saving() || store->has_changes() ||
           store->points().back().items != copied.size();
  });
}

/// Its time is when the last change arrived.
Point Points::next_point(const Items& items) {
  constexpr int64_t kToArriveMs = 1'000;
  const int64_t now = read_now().wall.ms;
  Point out{.items = static_cast<uint32_t>(items.size())};
  int64_t newest = 0;
  for (const StorageItem& item : items) {
    const Store store = find(item);
    const std::vector<Point> points = store ? store->points() : std::vector<Point>{};
    if (store) out.at = std::max(out.at, store->changed_at.load());
    if (!points.empty()) newest = std::max(newest, points.back().at);
  }
  const int64_t taken = ledger_.find(items.front()).value_or(Copy{}).taken.ms;
  if (out.at <= newest) out.at = taken == 0 ? now : std::min(now, taken + kToArriveMs);
  out.at = std::max(out.at, newest + 1);
  const std::vector<Store> stores = loaded();
  const std::lock_guard lock(mutex_);
  std::erase_if(named_, [&](int64_t at) { return at < now - kLastingMs; });
  while (std::ranges::any_of(stores, [&](const Store& one) { return has_point(*one, out.at); }) ||
         !named_.insert(out.at).second)
    ++out.at;
  return out;
}

Result<PointSeries> Points::take(const Items& all_items, Occasion occasion) {
  bool lasting = occasion != Occasion::kDue;
  {
    const std::lock_guard lock(mutex_);
    lasting = updated_.erase(all_items.front()) != 0 || lasting;
  }
  const Items items = with_points(all_items);
  const int64_t now = read_now().wall.ms;
  std::vector<Store> stores;
  std::vector<std::unique_lock<std::recursive_mutex>> locks;
  bool is_new = false;
  for (const StorageItem& item : items) {
    const Copy copy = ledger_.find(item).value_or(Copy{});
    const Fd disk = open_folder(AT_FDCWD, places_.standby(item, copy));
    if (!disk || !copy.whole()) return fail("its copy of " + item.text() + " is incomplete");
    if (copy.taken == WallTime{}) return fail("its copy of " + item.text() + " is catching up");
    if (share_of(disk_of(disk.get()), disk_bytes(disk.get())) == 0)
      return fail("restore points are off there. Set volumes.points_percent");
    // Else `all` could delete the new folder.
    PointStore& store = *stores.emplace_back(adopt(home_of(item), item));
    locks.emplace_back(store.mutex);
    if (find(item) && !(store.open() && check_chain(store)) && !store.clear())
      return fail("its points are damaged");
    if (store.sealing) return fail("it is still saving its earlier points");
    if (!store.points().empty() && store.points().back().at > now + 1'000)
      return fail("its clock has been set back, or has yet to be set");
    is_new = is_new || !store.is_saving() || store.has_changes() ||
             store.points().back().at != stores.front()->points().back().at ||
             store.points().back().items != items.size();
  }
  if (items.empty()) return fail("it keeps that data at its own path");
  const bool is_demanded = occasion == Occasion::kDemand;
  if (const auto latest = is_demanded ? note_at(all_items.front(), now) : std::nullopt)
    is_new = is_new || latest->id != stores.front()->points().back().note;
  Point point = is_new ? next_point(items) : stores.front()->points().back();
  // The note from before the owner has deleted an item would promise that item.
  const std::vector<Point> earlier = stores.front()->points();
  const bool has_shrunk = !earlier.empty() && earlier.back().items > items.size();
  if (has_shrunk && now - point.at < kNoteArrivesMs) return fail("its data has just changed");
  const auto note = is_new ? note_at(all_items.front(), has_shrunk || is_demanded ? now : point.at)
                           : std::nullopt;
  if (is_new && !note) return fail("its agent has not described the project yet");
  point.note = note ? note->id : point.note;
  point.stays = lasting ? now + kLastingMs : 0;
  if (occasion == Occasion::kReplacement)
    point.stays = now + kEarlierStays / std::chrono::milliseconds(1);
  for (size_t i = 0; i < items.size(); ++i) {
    PointStore& store = *stores[i];
    const Copy copy = ledger_.find(items[i]).value_or(Copy{});
    const auto made = create(items[i], copy);
    Status done = made ? store.open() : fail(made.error());
    if (done && is_new) store.add(point, copy.root, i == 0 ? &*note : nullptr);
    if (done && !is_new) store.keep_until(point.at, point.stays);
    if (done) done = store.commit();
    if (!done) return report_loss(store, done.error()), (void)store.clear(), fail(done.error());
  }
  return PointSeries{.items = items, .times = {point.at}};
}

std::shared_ptr<Points::Bell> Points::bell_for(const Items& items) {
  auto bell = std::make_shared<Bell>(Bell{items, Fd(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK))});
  const std::lock_guard lock(mutex_);
  std::erase_if(bells_, [](const auto& one) { return one.expired(); });
  bells_.push_back(bell);
  return bell;
}

std::vector<Points::Demand> Points::demands_of(Bell& bell) {
  const std::lock_guard lock(mutex_);
  if (eventfd_t count = 0; !bell.demands.empty()) (void)eventfd_read(bell.fd.get(), &count);
  return std::exchange(bell.demands, {});
}

Result<PointSeries> Points::demand(const StorageItem& item) {
  constexpr Duration kRoundEnds = std::chrono::seconds(10);
  const auto own = std::make_shared<Demand::element_type>();
  auto taken = own->get_future();
  {
    const std::lock_guard lock(mutex_);
    std::shared_ptr<Bell> bell;
    for (const auto& known : bells_)
      if (auto one = known.lock(); one && std::ranges::count(one->items, item) != 0) bell = one;
    if (!bell) return fail("its copier is not connected to the primary");
    bell->demands.push_back(own);
    (void)eventfd_write(bell->fd.get(), 1);
  }
  if (taken.wait_for(kRoundEnds) != std::future_status::ready)
    return fail("it is busy with a copy");
  return taken.get();
}

Result<Points::Guard> Points::save(const Items& items, const std::vector<int>& roots,
                                   const std::vector<std::string>& stages, const ReadOps& read) {
  struct Saving {
    explicit Saving(Store of) : store(std::move(of)), lock(store->mutex) {}
    Store store;
    std::unique_lock<std::recursive_mutex> lock;
    std::optional<OldContent> old = {};
    Status done = {};
    bool has_ops = false;
  };
  Guard guard;
  std::vector<std::shared_ptr<Saving>> savings(items.size());
  for (size_t i = 0; i < items.size(); ++i) {
    const Store store = roots[i] < 0 ? nullptr : find(items[i]);
    if (!store) continue;
    Saving& saving = *(savings[i] = std::make_shared<Saving>(store));
    guard.push_back(savings[i]);
    if ((saving.done = store->open())) saving.done = check_chain(*store);
    if (saving.done && store->is_saving())
      saving.old.emplace(*store, roots[i], stages[i],
                         [this, fd = roots[i]] { keep_within_share(fd); });
  }
  if (guard.empty()) return guard;
  OpCallback each([&](const Op& op) {
    Saving* const saving = op.item < savings.size() ? savings[op.item].get() : nullptr;
    if (saving != nullptr && saving->old && saving->done && op.kind != Op::Kind::kBarrier) {
      saving->done = saving->old->put(op);
      saving->has_ops = true;
    }
    return Status{};
  });
  if (Status seen = read(each); !seen) return fail(seen.error());
  for (const auto& saving : savings) {
    if (!saving) continue;
    PointStore& store = *saving->store;
    if (saving->has_ops) store.changed_at = read_now().wall.ms;
    if (saving->done && saving->has_ops && store.is_saving()) saving->done = store.commit();
    saving->old.reset();
    if (Status safe = saving->done ? Status{} : give_up(store, saving->done.error()); !safe)
      return fail(safe.error());
  }
  return guard;
}

Status Points::cut_off(const StorageItem& item) {
  const Store store = find(item);
  if (!store || store->sealing) return {};
  const std::lock_guard lock(store->mutex);
  return store->open() && store->cut_off() ? Status{} : store->clear();
}

void Points::discard(const StorageItem& item) {
  const Store store = adopt(home_of(item), item);
  const std::lock_guard lock(store->mutex);
  (void)store->clear();
}

bool Points::holds(const StorageItem& item, uint64_t inode) const {
  return access(join_path(home_of(item), PointStore::held_path(inode)).c_str(), F_OK) == 0;
}

// --- Promotions --------------------------------------------------------------------------------

void Points::seal_one(const Store& store, Point point, const std::optional<PointNote>& note,
                      Root root, TrackerHold tracker, const std::function<void()>& ready) {
  Sealing sealing{*store, root, point, note ? &*note : nullptr,
                  [&] { return stopping_ ? -1 : spare_on(root.fd.get()); }};
  Status done = sealing.copy_recent(tracker->manifest);
  if (done) done = sealing.list(tracker->manifest);
  {
    const std::lock_guard lock(store->mutex);
    if (!done) report_loss(*store, done.error()), (void)store->clear();
    store->sealing = false;
  }
  tracker.reset();
  if (done) (void)sealing.copy_rest();
  ready();
}

void Points::seal(const Items& items, Trackers& trackers) {
  const Instant until = read_now().mono + kPromotionWaits;
  std::map<int64_t, Items> series;  // by their last point
  for (const StorageItem& item : items)
    if (const Store store = find(item); store && !store->sealing) {
      if (const std::unique_lock lock(store->mutex, std::try_to_lock); lock && store->open())
        (void)check_chain(*store);
      const std::vector<Point> points = store->points();
      const auto copy = ledger_.find(item);
      if (!points.empty() && points.back().sealed == 0 && copy &&
          copy->role == CopyRole::kStandby && copy->whole())
        series[points.back().at].push_back(item);
    }
  std::vector<std::future<void>> waits;
  for (const auto& [last, together] : series) {
    Point point = next_point(together);
    point.sealed = read_now().wall.ms;
    point.items = find(together.front())->points().back().items;
    const auto note = note_at(together.front(), point.at);
    point.note = note ? note->id : 0;
    for (const StorageItem& item : together) {
      auto root = open_copy_of(item);
      if (!root) continue;
      const Store store = adopt(home_of(item), item);
      store->sealing = true;
      auto ready = std::make_shared<std::promise<void>>();
      waits.push_back(ready->get_future());
      TrackerHold tracker = trackers.acquire(item, ledger_.find(item).value_or(Copy{}));
      const std::lock_guard lock(mutex_);
      if (sealers_at_work_++ == 0) sealers_.clear();
      sealers_.emplace_back([=, this, own = item == together.front() ? note : std::nullopt,
                             root = std::move(*root), tracker = std::move(tracker)]() mutable {
        seal_one(store, point, own, std::move(root), std::move(tracker),
                 [&] { ready->set_value(); });
        --sealers_at_work_;
      });
    }
  }
  for (const auto& wait : waits) (void)wait.wait_for(until - read_now().mono);
}

void Points::outlive(const StorageItem& item, Trackers& trackers) {
  const Store store = find(item);
  const auto copy = ledger_.find(item);
  if (!store || store->sealing || !copy) return;
  {
    const std::lock_guard lock(store->mutex);
    if (!store->open() || !check_chain(*store) || !store->is_saving()) return;
  }
  auto root = open_copy_of(item);
  if (!root) return;
  // The other items lack this point, so it only serves the earlier ones.
  Point point = next_point({item});
  point.sealed = read_now().wall.ms;
  point.items = 0;
  store->sealing = true;
  seal_one(store, point, std::nullopt, std::move(*root), trackers.acquire(item, *copy), [] {});
}

// --- Reading -----------------------------------------------------------------------------------

std::vector<PointSeries> Points::list() {
  struct Found {
    Items items;
    uint32_t needed = 0;
    std::string project;
  };
  std::map<int64_t, Found> found;
  for (const Store& store : all()) {
    const std::vector<PointNote> notes = store->notes();
    std::vector<Point> points = store->points();
    // Only sealed ones do without the copy.
    while (!points.empty() && points.back().sealed == 0 && !ledger_.find(store->item()))
      points.pop_back();
    for (const Point& point : points) {
      Found& one = found[point.at];
      one.items.push_back(store->item());
      one.needed = point.items;
      if (const auto note = std::ranges::find(notes, point.note, &PointNote::id);
          note != notes.end())
        one.project = note->project;
    }
  }
  std::map<std::pair<std::string, Items>, std::vector<int64_t>> series;
  for (auto& [at, one] : found) {
    std::ranges::sort(one.items);
    if (one.items.size() == one.needed && !one.project.empty())
      series[{one.project, one.items}].push_back(at);
  }
  std::vector<PointSeries> out;
  // The definition of a new project can arrive before its data has joined it.
  for (auto& [key, times] : series)
    if (!user_items(key.second).empty())
      out.push_back({{}, key.first, key.second, std::move(times)});
  return out;
}

std::set<std::string> Points::images() const {
  std::set<std::string> out;
  for (const Store& store : loaded())
    for (PointNote& note : store->notes()) out.merge(note.images);
  return out;
}

int64_t Points::bytes() const {
  int64_t sum = 0;
  for (const Store& store : loaded()) sum += store->bytes();
  return sum;
}

Result<Points::Items> Points::items_of(int64_t at) {
  for (const PointSeries& series : list())
    if (std::ranges::count(series.times, at) != 0) return series.items;
  return fail(ErrorCode::kInvalid, "the restore point has expired, or has made way for newer data");
}

Result<PointNote> Points::note_of(int64_t at) {
  for (const Store& store : loaded()) {
    if (!has_point(*store, at)) continue;
    const std::lock_guard lock(store->mutex);
    if (Status opened = store->open(); !opened) return fail(opened.error());
    if (Database::Query row(store->db(),
                            "SELECT id, project, notes.sealed FROM notes JOIN points ON note = id "
                            "WHERE at = ?",
                            at);
        row.step())
      return PointNote{row.number(0), 0, row.text(1), {}, row.text(2)};
  }
  return fail(ErrorCode::kInvalid, "the restore point has lost its definitions");
}

Result<std::unique_ptr<PointView>> Points::view(const StorageItem& item, int64_t at) {
  const Store store = adopt(home_of(item), item);
  {
    const std::lock_guard lock(store->mutex);
    Status ready = store->open();
    if (ready) ready = check_chain(*store);
    if (ready && has_point(*store, at)) {
      store->keep_until(at, read_now().wall.ms + kLastingMs);
      ready = store->commit();
    }
    if (!ready) return fail(ErrorCode::kInvalid, ready.error().message);
  }
  auto out = std::make_unique<PointView>(store, at, [this, store]() -> Result<Root> {
    {
      const std::lock_guard lock(store->mutex);
      if (Status valid = check_chain(*store); !valid) return fail(valid.error());
    }
    return open_copy_of(store->item());
  });
  if (Status opened = out->open(); !opened) return fail(opened.error());
  return out;
}

std::shared_ptr<Session> Points::session_for(const std::string& replacement) {
  const std::lock_guard lock(mutex_);
  std::erase_if(sessions_, [](const auto& one) { return one.second.expired(); });
  if (const auto earlier = sessions_[replacement].lock()) earlier->stop();
  auto session = std::make_shared<Session>();
  sessions_[replacement] = session;
  return session;
}

}  // namespace kith::copier
