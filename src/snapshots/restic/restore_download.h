#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "engine/docker/image_supply.h"
#include "snapshots/restic/restic.h"
#include "snapshots/restore_plan.h"

namespace kith {

/// The name of the restic job that fills the staging folders of that attempt.
[[nodiscard]] std::string download_job_name(const RestoreRecord& record);
/// Of the parts that go to that host.
[[nodiscard]] std::vector<DataTree> trees_for(const NodeId& host, const RestoreRecord& record,
                                              const RestoreSource& source);

/// Brings a snapshot to this host, and touches nothing that runs. Destroying it cancels it.
class RestoreDownload : public std::enable_shared_from_this<RestoreDownload> {
 public:
  RestoreDownload(Loop& loop, Cluster& cluster, Repository repository, RestoreRecord record,
                  std::shared_ptr<const RestoreSource> source);

  /// Gets the images, and then stages this host's parts unless the record is past that.
  void start(std::vector<ImageRequest> images);
  /// Instead, writes all parts to a folder.
  void start_into(const std::string& folder);

  /// Nothing while it runs. After a success, the data is verified and on disk.
  [[nodiscard]] const std::optional<Status>& outcome() const { return outcome_; }
  [[nodiscard]] const std::string& progress() const { return progress_; }

 private:
  void begin_data();
  void stage(std::vector<DataTree> trees);
  void fill(const std::vector<DataTree>& staged);
  [[nodiscard]] std::string restore_line(const RestorePart& part, const std::string& target) const;
  void run_restore(ResticJob job);
  void next_image();
  void load_build(const ImagePin& pin);
  void tag_build(const ImagePin& pin, const Result<HttpResponse>& loaded);
  void end(Status outcome);

  Loop& loop_;
  Cluster& cluster_;
  Repository repository_;
  RestoreRecord record_;
  std::shared_ptr<const RestoreSource> source_;
  ImageEngines engines_;
  std::vector<ImageRequest> images_;  ///< still to get
  std::unique_ptr<ImageSupply> supply_;
  ResticRun restic_;
  HttpCall call_;
  std::string progress_ = "Downloading";
  std::optional<Status> outcome_;
};

}  // namespace kith
