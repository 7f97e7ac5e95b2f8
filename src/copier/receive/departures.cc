#include "copier/receive/departures.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>

#include "copier/receive/earlier.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

/// A smaller file that was only just written may be a journal or a lock.
constexpr int64_t kPassingBytes = 1 << 20;
constexpr int64_t kPassingSeconds = 10;
constexpr std::array<std::string_view, 5> kPassingEndings = {"-journal", "-wal", "-shm", ".lock",
                                                             ".pid"};
/// The standby hears within this of a new item that has taken files over from a rest.
constexpr Duration kToHearOfItems = std::chrono::seconds(5);

/// A batch has what was removed in one tenth of a second. Its name is the boot, and when that ends.
using BatchTime = std::chrono::duration<int64_t, std::deci>;

std::string batch_now(const CopyHost& host) {
  const BatchTime time = std::chrono::ceil<BatchTime>(read_now().mono.time_since_epoch());
  return host.boot + "." + std::to_string(time.count());
}

Instant end_of_batch(const CopyHost& host, const std::string& name) {
  if (!name.starts_with(host.boot + ".")) return Instant::min();
  return Instant(BatchTime(std::strtoll(name.c_str() + host.boot.size() + 1, nullptr, 10)));
}

/// Every other item with data has all that was written before this. Nothing if there is none.
std::optional<Instant> others_current_at(const CopyHost& host, const StorageItem& item) {
  const ReceiveOrder order = host.links.source_of(item);
  const std::vector<CopyLink> links = host.links.all();
  std::optional<Instant> out;
  for (const StorageItem& other : order.parts.empty() ? Items{} : user_items(order.items)) {
    const auto link = std::ranges::find_if(links, [&](const CopyLink& one) {
      return one.part && !one.sends && std::ranges::count(one.items, other) != 0;
    });
    if (link == links.end())
      out = Instant::min();
    else if (std::ranges::count(link->items, item) == 0)
      out = std::min(out.value_or(kNever), link->current_at);
  }
  return out;
}

bool is_passing(const std::string& name, const struct stat& info) {
  const auto ends_it = [&](std::string_view ending) { return name.ends_with(ending); };
  return (info.st_size == 0 || std::ranges::any_of(kPassingEndings, ends_it)) &&
         info.st_size < kPassingBytes &&
         info.st_mtime >= read_now().wall.ms / 1000 - kPassingSeconds;
}

bool is_of_a_unit(const CopyHost& host) {
  return host.ledger.ask([](const LedgerState& state) {
    return std::ranges::any_of(state.copies, [](const auto& one) { return is_anchor(one.first); });
  });
}

std::string departed_of(const CopyHost& host, const StorageItem& item) {
  return host.places.departed(item, host.ledger.find(item).value_or(Copy{}));
}

void remove_batches(const CopyHost& host, const std::string& path, Instant before) {
  const Fd folder = open_folder(AT_FDCWD, path);
  if (!folder) return;
  const int64_t too_old = read_now().wall.ms / 1000 - kEarlierStays / std::chrono::seconds(1);
  (void)each_name(folder.get(), [&](const char* name) {
    struct stat info {};
    if (end_of_batch(host, name) < before ||
        (fstatat(folder.get(), name, &info, AT_SYMLINK_NOFOLLOW) == 0 && info.st_mtime < too_old))
      (void)remove_tree(folder.get(), name);
    return Status{};
  });
  // Beside a copy at its own path, nothing else is in the folder above.
  if (rmdir(path.c_str()) == 0) rmdir(parent_of(path).c_str());
}

}  // namespace

Status hold_departed(const CopyHost& host, const StorageItem& item, int folder,
                     const std::string& path) {
  if (is_definition(item)) return {};
  Fd batch;
  std::optional<bool> wanted;
  const std::function<Status(int, const std::string&)> hold =
      [&](int above, const std::string& inner) -> Status {
    const std::string name = split_path(inner).second;
    struct stat info {};
    if (fstatat(above, name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0) return {};
    // A file with another name stays on this host, and that name's stamp must not move later.
    const bool worth =
        S_ISREG(info.st_mode) && !is_passing(name, info) &&
        (info.st_nlink == 1 || (info.st_nlink == 2 && host.points.holds(item, info.st_ino)));
    if (!worth && !S_ISDIR(info.st_mode)) return {};
    // A journal may be applied before the first order, and a rest may lose files to a new item.
    if (!wanted)
      wanted = others_current_at(host, item).has_value() || is_rest(item) ||
               (host.links.source_of(item).from.none() && is_of_a_unit(host));
    if (!*wanted) return {};
    if (const Fd below = open_folder(above, name))
      return each_name(below.get(),
                       [&](const char* next) { return hold(below.get(), join_path(inner, next)); });
    if (!batch) {
      const std::string all = departed_of(host, item);
      (void)mkdir(parent_of(all).c_str(), 0700);
      auto made = private_folder(all, batch_now(host));
      if (!made) return fail(made.error());
      batch = std::move(*made);
    }
    return move_file(above, name, batch.get(), inner);
  };
  // A full disk needs the removal more.
  const Status held = hold(folder, path);
  return held || held.error().code == ErrorCode::kTooLarge ? Status{} : held;
}

void release_departed(const CopyHost& host, const StorageItem& item) {
  if (const std::string path = departed_of(host, item); name_exists(path))
    remove_batches(
        host, path,
        std::min(others_current_at(host, item).value_or(kNever), read_now().mono - kToHearOfItems));
}

bool drop_departed_beside(const CopyHost& host, const Items& items) {
  const Copies copies = host.ledger.state().copies;
  std::set<dev_t> disks;
  struct stat info {};
  for (const StorageItem& item : items)
    if (copies.contains(item) &&
        stat(host.places.above(item, copies.at(item).path).c_str(), &info) == 0)
      disks.insert(info.st_dev);
  bool any = false;
  for (const auto& [item, copy] : copies)
    if (const std::string path = host.places.departed(item, copy);
        stat(path.c_str(), &info) == 0 && disks.contains(info.st_dev))
      any = remove_tree(path).has_value() || any;
  return any;
}

Status keep_departed(CopyHost& host, const StorageItem& item, bool handed_over) {
  const auto copy = host.ledger.find(item);
  if (!copy) return {};
  const std::string path = host.places.departed(item, *copy);
  remove_batches(host, path,
                 handed_over ? kNever : others_current_at(host, item).value_or(Instant::min()));
  if (!name_exists(path)) return {};
  KeptCopy kept = host.places.new_kept(item, copy->path, kMovedFilesPrefix + random_id());
  kept.bytes = measure(path).value_or(TreeSize{}).allocated;
  const Status noted =
      host.ledger.change([&](LedgerState& state) { return state.kept.push_back(kept), Status{}; });
  return noted ? move_folder(path, kept.path) : noted;
}

}  // namespace kith::copier
