#pragma once

#include <set>

#include "cluster/host_calls.h"
#include "io/timer.h"
#include "snapshots/definitions.h"
#include "snapshots/plan.h"
#include "snapshots/restic/build_export.h"

namespace kith {

/// How a part, or a whole snapshot, is getting on. As JSON, it is one line of the API's answer.
struct SnapshotNews {
  enum class State : uint8_t { kRunning, kWaiting, kGood, kFailed };
  State state = State::kRunning;  ///< kWaiting: for another snapshot of the project
  std::string error = {};         ///< before the end: what it waits for
  std::string id = {};
  int64_t bytes = 0;  ///< read so far
  int64_t total = 0;
  int64_t uploaded = 0;
  std::vector<std::string> left_out = {};
  bool gaps = false;    ///< as in Snapshot
  bool costly = false;  ///< as in Setback
  bool again = false;   ///< it has failed, or begins anew, in a way that another attempt can mend
  std::vector<std::string> failing = {};  ///< as in Snapshot

  [[nodiscard]] bool ends() const { return state == State::kGood || state == State::kFailed; }
  [[nodiscard]] std::string line() const;
  [[nodiscard]] static SnapshotNews read(std::string_view line);
  /// Of LocalParts::start.
  [[nodiscard]] static SnapshotNews refusal(const Error& why) {
    return {why.code == ErrorCode::kConflict ? State::kWaiting : State::kFailed, why.message};
  }
};
/// Never called from within a call. It may destroy what calls it.
using SnapshotSink = std::function<void(const SnapshotNews&)>;

/// Each repository has its own upload of a project, so that a slow one does not hold up the other.
[[nodiscard]] std::string upload_key(const std::string& project, bool second);
/// Of an upload's checkpoint, restic job and volume of builds.
[[nodiscard]] std::string snapshot_work_name(const std::string& key);
[[nodiscard]] std::string builds_volume(const std::string& key);

/// What a host remembers of a project from one upload to the next.
struct UploadMemory {
  std::set<std::string> exported;  ///< the keys of the builds that are known to be in its volume
  Copying copying = Copying::kBusy;
  bool unseen = false;  ///< Docker has not found the last checkpoint
  /// A checkpoint that has yet to be released.
  std::optional<std::pair<CheckpointOrder, std::vector<DataTree>>> held;
};

/// The names of a repository's key files, by which a checkpoint recognises it.
struct RepositoryKeys {
  std::map<std::string, std::string> env;  ///< with which they were listed
  std::string repository_id;
  std::vector<std::string> names;
};

/// Stores this host's part of one snapshot. Destroying it cancels it.
class PartUpload {
 public:
  PartUpload(Loop& loop, Cluster& cluster, const SnapshotSetting& setting, PartOrder order,
             std::shared_ptr<UploadMemory> memory, std::shared_ptr<RepositoryKeys> keys,
             SnapshotSink sink);

 private:
  // The steps, in order.
  void exclude(const std::vector<std::string>& patterns);
  void measure();
  void add_measured(StorageAnswer& answer);
  void list_keys();
  void take_checkpoint();
  void describe(const Checkpoint& checkpoint);
  void export_builds();
  void upload(bool after_lock);
  void confirm();
  void uploaded(const std::string& output);

  [[nodiscard]] std::string script(bool after_lock) const;
  void upload_failed(const Error& error);
  /// Has the next attempt copy more, or gives up.
  void spoiled(const std::string& why);
  void try_again(Copying copying, const std::string& why);
  void watch();
  void tell(const SnapshotNews& news);
  void give_up(const std::string& why) { tell({SnapshotNews::State::kFailed, why}); }

  Loop& loop_;
  Cluster& cluster_;
  Repository repository_;
  PartOrder order_;
  std::vector<StorageItem> planned_;  ///< its items, before any was excluded
  std::set<std::string> lacks_;       ///< as in Snapshot
  std::set<std::string> has_;
  std::set<std::string> failing_;
  std::shared_ptr<UploadMemory> memory_;
  std::shared_ptr<RepositoryKeys> keys_;
  SnapshotSink sink_;
  std::string key_;
  std::string name_;
  std::string root_;
  CheckpointOrder checkpoint_;
  bool detached_ = false;   ///< as in Checkpoint
  bool confirmed_ = false;  ///< restic has read one instant
  PartContents contents_;
  Definitions definitions_;
  Instant checkpoint_by_ = kNever;
  Timer watch_;
  std::unique_ptr<BuildExport> export_;
  ResticRun run_;
  CallbackGuard guard_;
};

}  // namespace kith
