#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "engine/docker/image_supply.h"
#include "snapshots/restic/restore_job.h"

namespace kith {

/// Of the parts that go to that host.
[[nodiscard]] std::vector<DataTree> trees_for(const NodeId& host, const RestoreRecord& record,
                                              const RestoreSource& source);

/// This host's engine, and those of the hosts with its architecture.
[[nodiscard]] ImageEngines image_engines(Loop& loop, Cluster& cluster);

/// Brings a snapshot to this host, and touches nothing that runs. After a success, the data is
/// verified and on disk. The answer has `losses` if the record skips some, `lacking` for the
/// images that it has done without, and `adds` as in Staging.
class RestoreDownload : public RestoreWork {
 public:
  explicit RestoreDownload(OpenSnapshot snapshot);

  /// Gets the images, and then stages this host's parts unless the record is past that.
  /// `note`: as in StageOrder. `members`: see `members_`.
  void start(std::vector<ImageRequest> images, std::string note,
             std::map<std::string, UnitProject> members);
  /// Instead, only gets the images.
  void start_images(std::vector<ImageRequest> images);
  /// Instead, goes on from a review that has asked for it.
  void refill(Staging staging);

 private:
  // The steps, in order.
  void next_image();
  void load_build(const ImagePin& pin);
  void tag_build(const ImagePin& pin, const Result<HttpResponse>& loaded);
  void lacks_image(const ImagePin& pin, const std::string& why);
  void begin_data();
  void compare();
  void fill();
  void fill_from_points();
  void review();

  void ask_copier(StageOrder order, void (RestoreDownload::*then)());
  void reviewed();
  void give_up(const std::string& why);
  /// Those of that part that need files of the snapshot.
  [[nodiscard]] std::vector<DataTree> wanted(size_t part) const;
  [[nodiscard]] std::string fill_lines(size_t part);

  ImageEngines engines_;
  std::vector<ImageRequest> images_;  ///< still to get
  /// The projects of a protected host that the cluster does not have. Nothing runs that the
  /// restore would stop, so one whose image is missing gets its data, and waits for the image.
  std::map<std::string, UnitProject> members_;
  std::vector<std::string> lacking_;  ///< a sentence for each such image
  bool with_data_ = true;
  std::string note_;
  Staging staging_;
  bool apart_ = false;  ///< each tree has a run of its own
  std::string losses_;
  std::vector<std::string> lost_;  ///< of restore points
  std::unique_ptr<ImageSupply> supply_;
  ImageArchive archive_;
  HttpCall call_;
};

}  // namespace kith
