#pragma once

#include <map>
#include <optional>
#include <string>

#include "node/controller.h"

namespace kith {

/// Gives this host's copier the files of the projects that it has a part in, publishes the edits
/// of mounted ones, and holds tasks until theirs are current: src/copier/project/README.md.
class FilesController final : public Controller {
 public:
  /// Between two versions of a project that this host publishes by itself.
  static constexpr Duration kPublishPause = std::chrono::seconds(2);

  FilesController(Context& ctx, const LocalTasks& tasks);

  void handle(const CopierFacts& facts);

  void document_changed(const std::string& key, const ServiceDoc* before, Now now) override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return wake_at_; }
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override;
  void describe_failover(FailoverInput& input) const override;
  void report(StatusReport& report) const override;

 private:
  /// This host's part in a project. A later one takes precedence.
  enum class Part : uint8_t {
    kKeeps,
    kRests,  ///< it is the primary, and runs no task
    kStarts,
    kRuns,
    /// Its tasks have stopped for a handover. The changed order makes the copier look once more,
    /// and PrimaryRole waits until what that finds is published.
    kHandsOver,
  };
  using Parts = std::map<std::string, Part>;
  struct Project {
    FileBundle bundle;
    Instant publish_at = Instant::min();
    Instant publishes_until = Instant::min();
    std::vector<uint64_t> heard;  ///< the latest versions that it has had or heard of
    NodeId ahead;                 ///< that reports a version which has not arrived here
    Instant ahead_until = Instant::min();

    /// False if it was known.
    bool hear(uint64_t version);
  };

  void load(const std::string& key);
  void hear_versions(const CopiesDoc& doc);
  void load_mounts(const std::string& service);
  /// Null unless the service's stack has project files.
  [[nodiscard]] const FileBundle* bundle_of(const std::string& service) const;
  /// Whether the cluster lacks one of the service's `mounts_`.
  [[nodiscard]] bool lacks_mounts(const std::string& service) const;
  [[nodiscard]] const ProjectFilesState* state_on(const NodeId& host,
                                                  const std::string& project) const;
  [[nodiscard]] Parts parts() const;
  /// Without `with_files`, only the changes of parent folders.
  void publish_edits(Project& project, bool with_files);
  [[nodiscard]] Reason doubt(const SlotKey& slot, const NodeId& host) const;

  Context& ctx_;
  const LocalTasks& tasks_;
  std::map<std::string, Project> projects_;
  std::map<std::string, std::vector<std::string>> mounts_;  ///< of project files, by service
  std::optional<Parts> ordered_ = Parts{};  ///< none: the copier's orders are outdated
  bool copier_up_ = false;
  std::string copier_fault_;
  std::map<std::string, FileReport> reports_;
  Instant wake_at_ = kNever;
};

}  // namespace kith
