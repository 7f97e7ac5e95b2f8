#include "copier/project/file_watch.h"

#include <sys/stat.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "base/hash.h"
#include "copier/project/file_sync.h"
#include "copier/tree/files.h"
#include "copier/trusted_path.h"
#include "io/loop.h"
#include "io/standby_marker.h"

namespace kith::copier {
namespace {

constexpr Duration kFilePoll = std::chrono::seconds(1);
/// Files that have not changed for this long are not in the middle of an editor's save.
constexpr Duration kFilesRest = std::chrono::milliseconds(250);
constexpr int kMaxRestlessPolls = 20;
constexpr Duration kFileRetry = std::chrono::seconds(5);
/// The stamps show no change of a parent folder, or of its groups' members.
constexpr Duration kParentsPoll = std::chrono::seconds(20);

/// A folder's stamp shows that a name was added.
uint64_t stamps_of(const FileBundle& bundle) {
  uint64_t hash = 0;
  for (const auto& [path, file] : bundle.files) {
    struct stat info {};
    (void)(file.kind == ProjectFile::Kind::kLink ? lstat : stat)(path.c_str(), &info);
    hash = hash_combine(hash, info.st_ino);
    for (const int64_t part :
         {int64_t{info.st_size}, int64_t{info.st_ctim.tv_sec}, int64_t{info.st_ctim.tv_nsec}})
      hash = hash_combine(hash, static_cast<uint64_t>(part));
  }
  return hash;
}

/// A task must be able to start on a folder or volume that is no longer copied.
void unmark_excluded(const FileBundle& bundle, const std::string& docker_root) {
  for (const std::string& name : bundle.excluded) {
    const bool volume = !name.starts_with('/');
    const std::string path =
        volume ? docker_root + "/volumes/" + name + "/_data" : resolved(name).value_or(name);
    // Docker creates no folder at the end of a link.
    if (remove_standby_marker(path) && (volume || !broken_link_in(name).empty()))
      mkdir(path.c_str(), 0755);
  }
}

}  // namespace

FileWatch::FileWatch(std::string folder, const NodeId& self, std::function<void(Reports)> changed)
    : folder_(std::move(folder)), self_(self), changed_(std::move(changed)) {
  std::thread([this] { run(); }).detach();
}

void FileWatch::follow(std::vector<FileOrder> orders) {
  const std::lock_guard lock(mutex_);
  orders_ = std::move(orders);
  ordered_.notify_one();
}

FileCheck FileWatch::check(const FileBundle& bundle) const {
  return check_files(folder_, self_, bundle);
}

void FileWatch::await_orders() {
  std::unique_lock lock(mutex_);
  const auto ordered = [&] { return orders_.has_value(); };
  const bool restless =
      std::ranges::any_of(projects_, [](const auto& one) { return one.second.restless != 0; });
  if (projects_.empty()) ordered_.wait(lock, ordered);
  if (!ordered_.wait_for(lock, restless ? kFilesRest : kFilePoll, ordered)) return;
  std::vector<FileOrder> orders = *std::exchange(orders_, std::nullopt);
  lock.unlock();
  auto before = std::exchange(projects_, {});
  for (const FileOrder& order : orders) {
    Watched& known = before[order.bundle.project];
    projects_[order.bundle.project] =
        known.order == order ? std::move(known) : Watched{order, stamps_of(order.bundle)};
  }
}

bool FileWatch::poll(Watched& project) {
  const uint64_t stamps = stamps_of(project.order.bundle);
  if (std::exchange(project.stamps, stamps) != stamps && ++project.restless < kMaxRestlessPolls)
    return false;
  return std::exchange(project.restless, 0) != 0 || read_now().mono >= project.due;
}

void FileWatch::run() {
  for (Reports reports;;) {
    await_orders();
    if (std::erase_if(reports, [&](const auto& one) { return !projects_.contains(one.first); }) !=
        0)
      changed_(reports);
    for (auto& [name, project] : projects_) {
      if (!poll(project)) continue;
      unmark_excluded(project.order.bundle, parent_of(folder_));
      FileReport report = sync_files(folder_, self_, project.order);
      // What was read may be half of a save. The next poll sees the change, and syncs again.
      if (stamps_of(project.order.bundle) != project.stamps) report.edits.clear();
      const bool well = report.state.trouble.empty() && report.state.note.empty();
      // A link under its old order may mark an excluded path once more.
      const bool fresh = project.due == Instant::min();
      project.due = read_now().mono + (well && !fresh ? kParentsPoll : kFileRetry);
      if (std::exchange(reports[name], report) != report) changed_(reports);
    }
  }
}

}  // namespace kith::copier
