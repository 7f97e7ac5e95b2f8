#pragma once

#include <memory>
#include <string>
#include <vector>

#include "engine/docker/image_supply.h"
#include "snapshots/restic/restore_job.h"

namespace kith {

/// Of the parts that go to that host.
[[nodiscard]] std::vector<DataTree> trees_for(const NodeId& host, const RestoreRecord& record,
                                              const RestoreSource& source);

/// Brings a snapshot to this host, and touches nothing that runs. After a success, the data is
/// verified and on disk. The answer has `losses` if the record skips some, and `adds` as in
/// Staging.
class RestoreDownload : public RestoreWork {
 public:
  explicit RestoreDownload(OpenSnapshot snapshot);

  /// Gets the images, and then stages this host's parts unless the record is past that.
  /// `note`: as in StageOrder.
  void start(std::vector<ImageRequest> images, std::string note);
  /// Instead, only gets the images.
  void start_images(std::vector<ImageRequest> images);
  /// Instead, goes on from a review that has asked for it.
  void refill(Staging staging);

 private:
  // The steps, in order.
  void next_image();
  void load_build(const ImagePin& pin);
  void tag_build(const ImagePin& pin, const Result<HttpResponse>& loaded);
  void lacks_image(const std::string& why);
  void begin_data();
  void compare();
  void fill();
  void review();

  void ask_copier(StageOrder order, void (RestoreDownload::*then)());
  void reviewed();
  void give_up(const std::string& why);
  /// Those of that part that need files of the snapshot.
  [[nodiscard]] std::vector<DataTree> wanted(size_t part) const;
  [[nodiscard]] std::string fill_lines(size_t part);

  ImageEngines engines_;
  std::vector<ImageRequest> images_;  ///< still to get
  bool with_data_ = true;
  std::string note_;
  Staging staging_;
  bool apart_ = false;  ///< each tree has a run of its own
  std::string losses_;
  std::unique_ptr<ImageSupply> supply_;
  ImageArchive archive_;
  HttpCall call_;
};

}  // namespace kith
