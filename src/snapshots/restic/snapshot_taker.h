#pragma once

#include <list>

#include "snapshots/restic/local_parts.h"

namespace kith {

/// Takes one snapshot, on any host: plans it, asks each host for its part, and records the outcome.
/// The host of the first part admits one snapshot of a project at a time.
class SnapshotTaker {
 public:
  /// `run` needs only its project, series and kind.
  SnapshotTaker(Loop& loop, Cluster& cluster, LocalParts& local, SnapshotSetting setting,
                SnapshotRun run, SnapshotSink sink);

  [[nodiscard]] const SnapshotRun& run() const { return run_; }
  [[nodiscard]] const std::string& repository_id() const { return setting_.repository_id; }
  /// Records nothing, and calls the sink at once.
  void cancel(const std::string& why);

 private:
  struct Part {
    SnapshotNews news;
    std::shared_ptr<PartUpload> upload;
    HttpCall call;
    std::string unread;
    bool asked = false;
  };

  void find_volumes();
  void add_volumes(const NodeId& host, const std::string& list);
  void begin();
  void ask(size_t index);
  void ask_peer(size_t index, const PartOrder& order);
  void heard(size_t index, const SnapshotNews& news);
  void begin_again(Duration wait, const SnapshotNews& news);
  void finish(SnapshotNews news);
  void tell(const SnapshotNews& news) const { SnapshotSink{sink_}(news); }

  Loop& loop_;
  Cluster& cluster_;
  LocalParts& local_;
  SnapshotSetting setting_;
  SnapshotRun run_;
  SnapshotSink sink_;
  Timer attempt_;
  std::list<HttpCall> searches_;
  std::vector<FoundVolume> found_;
  SnapshotPlan plan_;
  std::vector<Part> parts_;
  uint32_t repeats_ = 0;
  CallbackGuard guard_;  ///< of one attempt
};

}  // namespace kith
