#pragma once

#include <map>
#include <string>
#include <vector>

#include "node/context.h"

namespace kith {

/// Keeps this host's CopiesDoc equal to what its copier and its controller know.
class CopiesRecord {
 public:
  /// A trouble that passes within this is not published, and one that stays is reworded no more
  /// often.
  static constexpr Duration kTroubleSettles = std::chrono::seconds(4);
  static constexpr Duration kTroubleStays = std::chrono::seconds(60);
  /// The figures of a backlog change every second, and are published no more often than this.
  static constexpr Duration kBacklogStays = std::chrono::seconds(10);

  explicit CopiesRecord(Context& ctx) : ctx_(ctx) {}

  /// Null: there is none yet.
  [[nodiscard]] const CopiesDoc* written() const;
  /// The document for these facts, before the sets add to it. It has nothing that changes with
  /// every round.
  [[nodiscard]] CopiesDoc draft(const CopierFacts& facts) const;
  /// The item is kept for these services from now on.
  void mark(const StorageItem& item, const std::vector<uint64_t>& since) { marks_[item] = since; }
  /// `doc.troubles` and `doc.backlogs` are those of this moment.
  void want(CopiesDoc doc);
  /// Whether the cluster has been told all that `want` was given.
  [[nodiscard]] bool settled() const { return !wanted_ && !writing_; }

  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const {
    return wanted_ && !writing_ ? not_before_ : kNever;
  }

 private:
  struct Trouble {
    Instant due;
    std::string shown = {};
  };
  void calm_troubles(CopiesDoc& doc);
  void calm_backlogs(CopiesDoc& doc);
  void publish_unstored(Now now);

  Context& ctx_;
  std::map<StorageItem, std::vector<uint64_t>> marks_;
  std::map<std::string, Trouble> troubles_;
  std::vector<PublishedBacklog> backlogs_;
  Instant backlogs_due_ = Instant::min();
  std::optional<CopiesDoc> wanted_;
  bool writing_ = false;
  bool refused_ = false;  ///< the last write
  Instant not_before_ = Instant::min();
};

}  // namespace kith
