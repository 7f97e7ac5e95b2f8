#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "fake_copiers.h"
#include "projects/operations/steps.h"
#include "snapshots/restore_plan.h"

namespace kith::sim {

class FakeCalls;

/// The one volume of a simulated project.
[[nodiscard]] inline StorageItem data_of(const std::string& project) {
  return {StorageItem::Kind::kVolume, project + "_data"};
}

/// All tags have one digest, so that no run waits for a standby to confirm another image.
[[nodiscard]] inline std::string with_digest(const std::string& image) {
  return image + "@sha256:" + std::string(64, 'a');
}
[[nodiscard]] inline bool has_tag(const std::string& image, const std::string& tag) {
  return image.find(":" + tag + "@") != std::string::npos;
}

/// Each host's steps of a restore, as snapshots/restic/restore_steps takes them. It plans and fits
/// the definitions with the product's functions.
class FakeRestores {
 public:
  using Reply = std::function<void(const Result<std::string>&)>;

  FakeRestores(World& world, FakeCopiers& copiers, FakeCalls& calls)
      : world_(world), copiers_(copiers), calls_(calls) {}

  /// The project's snapshot has its present services, with the tag 1 in place of 2.
  void take_snapshot(size_t host, const std::string& project);
  /// Of a protected host, on its primary. Gives the items that it has.
  [[nodiscard]] Result<std::vector<StorageItem>> take_unit_snapshot(size_t host,
                                                                    const std::string& unit);
  /// What `kith snapshot restore` would submit there. `member`: as in RestoreRecord.
  [[nodiscard]] Result<Operation> plan(size_t host, const std::string& project,
                                       const std::string& member = {});
  [[nodiscard]] RestoreRecord latest(size_t host, const std::string& project) const;
  /// kUnavailable: ask again.
  void take(size_t host, const op::RestoreCall& call, const Reply& reply);
  /// A stage that was not synced is gone.
  void lose_power(size_t host);

  /// Whether the folder descends from a snapshot's data.
  [[nodiscard]] bool is_restored(const Folder& folder) const;
  [[nodiscard]] size_t replacements() const { return marks_.size(); }
  /// Downloads that are neither in place nor deleted.
  [[nodiscard]] size_t stages() const;

  std::vector<std::string> shown;  ///< the lines of the last plan
  bool refuses = false;            ///< to replace data
  /// What the host that gets a protected host's data has.
  std::function<StorageAnswer(size_t host, const StorageQuestion&)> answer;
  /// Writes a protected host's data and definitions as its snapshot has them.
  std::function<void(size_t host, const RestoreRecord&, const std::vector<StorageItem>&)> put_back;

 private:
  using Attempt = std::pair<size_t, std::string>;  ///< a host, and RestoreRecord::id
  enum class Stage : uint8_t { kFilling, kFilled, kSynced, kInPlace };
  struct Download {
    uint64_t life = 0;
    Instant ends;
  };

  [[nodiscard]] RestoreSite site(size_t host, const std::string& project) const;
  [[nodiscard]] RestoreSource source_of(const RestoreRecord& record) const;
  [[nodiscard]] std::vector<StorageItem> items_of(const RestoreRecord& record) const;
  [[nodiscard]] Status check_current(size_t host, const RestoreRecord& record,
                                     RestoreRecord::Phase from) const;
  [[nodiscard]] Status check_swappable(size_t host, const StorageItem& item) const;
  void replace_in_unit(size_t host, const RestoreRecord& record);
  [[nodiscard]] Result<std::string> download(size_t host, const RestoreRecord& record);
  [[nodiscard]] Status replace(size_t host, const RestoreRecord& record);
  void await_publication(size_t host, const StorageItem& item, const Reply& reply);
  void define(size_t host, const RestoreRecord& record, const Reply& reply);

  World& world_;
  FakeCopiers& copiers_;
  FakeCalls& calls_;
  std::map<std::string, RestoreSource> snapshots_;  ///< by project
  std::map<Attempt, Stage> stages_;
  std::map<Attempt, Download> downloads_;
  std::set<uint64_t> marks_;  ///< the writes that stand for a snapshot's data
  size_t attempts_ = 0;
};

}  // namespace kith::sim
