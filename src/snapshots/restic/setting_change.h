#pragma once

#include <list>

#include "cluster/host_calls.h"
#include "probes/image_resolver.h"
#include "snapshots/records.h"
#include "snapshots/restic/restic.h"

namespace kith {

/// Gives the repository's ID, as this host sees it. `renewed`, which must outlive the run, gets the
/// tokens that rclone renews.
[[nodiscard]] ResticRun open_repository(Loop& loop, Cluster& cluster, Repository repository,
                                        ResticRun::Done done, Repository* renewed = nullptr);
/// In a new secret, and then removes the older ones.
void store_snapshot_setting(Cluster& cluster, const SnapshotSetting& setting,
                            const Cluster::Done& done);
/// Removes the secrets whose numbers are below `number`, the oldest first.
void remove_snapshot_secrets(Cluster& cluster, bool second, uint64_t number,
                             const Cluster::Done& done);

/// Tries a setting on every reachable host, and then stores it. The old one holds until then.
class SettingChange {
 public:
  struct Choice {
    bool tries = true;        ///< false: nothing about the repository has changed
    bool existing = false;    ///< a missing repository is an error
    bool force = false;       ///< only this host has to reach it
    bool names_keep = false;  ///< it sets the retention
  };
  /// With what a user should know. It may destroy the change.
  using Done = std::function<void(const Result<std::vector<std::string>>&)>;

  SettingChange(Loop& loop, Cluster& cluster, ImageResolver& images, SnapshotSetting setting,
                Choice choice, Done done);

 private:
  // The steps, in order.
  void resolve_image(ImageResolver& images);
  void open();
  void initialise();
  void ask_others();
  void list_keys();
  void look_for_snapshots();
  void store(SnapshotControl control);

  [[nodiscard]] SnapshotControl known_control() const;
  void end(const Status& status);

  Loop& loop_;
  Cluster& cluster_;
  SnapshotSetting setting_;
  Choice choice_;
  Done done_;
  bool created_ = false;
  std::vector<std::string> keys_;
  std::vector<std::string> notes_;
  std::list<HttpCall> calls_;
  ResticRun run_;
  CallbackGuard guard_;
};

}  // namespace kith
