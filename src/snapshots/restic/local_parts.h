#pragma once

#include "snapshots/restic/part_upload.h"

namespace kith {

/// This host's uploads, one for each project and repository, and what they leave on its disks.
class LocalParts {
 public:
  LocalParts(Loop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster) {}

  /// The upload runs for as long as the caller holds it. kConflict: the project has one.
  [[nodiscard]] Result<std::shared_ptr<PartUpload>> start(PartOrder order, SnapshotSink sink);
  /// Deletes the checkpoints and saved builds of the projects that have no part here any more.
  void tidy();
  [[nodiscard]] bool anything_left() const { return !stored().empty(); }

 private:
  struct Project {
    std::weak_ptr<PartUpload> upload;
    std::shared_ptr<UploadMemory> memory = std::make_shared<UploadMemory>();
  };

  /// The projects that may have left something, from this host's action record.
  [[nodiscard]] std::set<std::string> stored() const;
  void store(const std::set<std::string>& projects);
  /// The checkpoint of an upload that has ended early.
  void release(const std::string& project);
  void remove_volumes(std::vector<std::string> names, const std::set<std::string>& gone);

  Loop& loop_;
  Cluster& cluster_;
  std::map<std::string, Project> projects_;  ///< by `upload_key`
  std::shared_ptr<RepositoryKeys> first_keys_ = std::make_shared<RepositoryKeys>();
  std::shared_ptr<RepositoryKeys> second_keys_ = std::make_shared<RepositoryKeys>();
  HttpCall call_;
  CallbackGuard guard_;
};

}  // namespace kith
