#include "copier/work_space.h"

#include <fcntl.h>

#include <algorithm>

#include "copier/checkpoint/checkpoint_store.h"
#include "io/loop.h"
#include "state/host_paths.h"

namespace kith::copier {
namespace {

constexpr Duration kToMeasureWorkSpace = std::chrono::seconds(5);

class WorkSpaceMeter {
 public:
  /// As `du` does. A path counts once.
  void add(WorkSpace::Kind kind, const std::string& name, const std::string& path) {
    if (!seen_.insert(path).second) return;
    WorkSpace& sum = sums_.try_emplace({kind, name}, WorkSpace{kind, name}).first->second;
    add_blocks(AT_FDCWD, path, sum);
  }

  [[nodiscard]] std::vector<WorkSpace> sums() const {
    std::vector<WorkSpace> out;
    for (const auto& [key, sum] : sums_)
      if (sum.bytes != 0) out.push_back(sum);
    return out;
  }

 private:
  void add_blocks(int parent, const std::string& name, WorkSpace& sum) const {
    struct stat info {};
    if (fstatat(parent, name.c_str(), &info, AT_SYMLINK_NOFOLLOW) != 0) return;
    const bool is_folder = S_ISDIR(info.st_mode);
    sum.bytes += int64_t{info.st_blocks} * 512 /
                 (is_folder ? 1 : static_cast<int64_t>(std::max<nlink_t>(info.st_nlink, 1)));
    const Fd folder = is_folder ? open_folder(parent, name) : Fd();
    if (folder && !each_name(folder.get(), [&](const char* inner) -> Status {
          if (read_now().mono > until_) return fail("it takes too long");
          return add_blocks(folder.get(), inner, sum), Status{};
        }))
      sum.partial = true;
  }

  Instant until_ = read_now().mono + kToMeasureWorkSpace;
  std::set<std::string> seen_;
  std::map<std::pair<WorkSpace::Kind, std::string>, WorkSpace> sums_;
};

std::vector<std::string> paths_in(const std::string& folder) {
  std::vector<std::string> out;
  if (const auto open = open_root(folder))
    (void)each_name(open->get(),
                    [&](const char* name) { return out.push_back(folder + "/" + name), Status{}; });
  return out;
}

}  // namespace

std::vector<WorkSpace> measure_work_space(const CopyHost& host) {
  using enum WorkSpace::Kind;
  WorkSpaceMeter meter;
  const LedgerState state = host.ledger.state();
  for (const Replacement& one : state.replacements)
    for (const Swap& swap : one.swaps)
      if (one.phase != Replacement::Phase::kDone) meter.add(kRestore, swap.item.name, swap.stage);
  for (const auto& [item, copy] : state.copies)
    if (copy.role == CopyRole::kStandby) meter.add(kRounds, {}, host.places.stage(item, copy));
  for (const std::string& path : paths_in(host.places.folder())) {
    const std::string name = split_path(path).second;
    const auto is = [&](std::string_view prefix) { return name.starts_with(prefix); };
    const auto keeps = [&](const KeptCopy& kept) { return path_within(kept.path, path); };
    if (is("copy-") || is(kPointsPrefix) || std::ranges::any_of(state.kept, keeps)) continue;
    if (is(kCheckpointPrefix)) {
      for (const std::string& entry : paths_in(path))
        if (entry != views_folder(path))
          meter.add(kCheckpoint, name.substr(kCheckpointPrefix.size()), folder_of_entry(entry));
    } else {
      const bool rounds = is("rounds-") || is("journal-") || is("stage-");
      meter.add(rounds ? kRounds : is(kRestoreFolder) ? kRestore : kOther, {}, path);
    }
  }
  std::vector<WorkSpace> out = meter.sums();
  if (const int64_t bytes = host.points.bytes(); bytes != 0) out.push_back({kPoints, {}, bytes});
  return out;
}

}  // namespace kith::copier
