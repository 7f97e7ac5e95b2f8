#pragma once

#include <map>
#include <optional>
#include <string>

#include "failover/storage.h"
#include "node/controller.h"
#include "projects/promotions.h"

namespace kith {

/// Judges which writes each promotion on this host gives up, and publishes that. The history,
/// status and alerts all have their figure from here: src/history/README.md.
class PromotionLog {
 public:
  /// What the heir knows of the old primary's end.
  struct Ending {
    Instant silent_since;  ///< it was first suspected
    Instant leased_since;  ///< this host has the lease; kNever: it has none
  };

  PromotionLog(Context& ctx, const LocalLeases& leases) : ctx_(ctx), leases_(leases) {}

  /// Before the job that makes this host the set's primary.
  [[nodiscard]] Promotions judge(const CopySet& set, const CopyJob& job, const CopierFacts& facts,
                                 const Ending& ending);
  /// Before a job of the primary, which may take a part of a unit on.
  [[nodiscard]] Promotions judge_parts(const CopySet& set, const CopyJob& job,
                                       const CopierFacts& facts);
  /// After either job. Publishes those that it has promoted.
  void promoted(Promotions judged, const CopierFacts& facts);
  /// Repeats a write that has failed.
  void advance();

 private:
  [[nodiscard]] Promotion judge_one(const CopySet& set, const std::string& key,
                                    const WorkloadData& data, const CopierFacts& facts,
                                    const Ending& ending) const;

  Context& ctx_;
  const LocalLeases& leases_;
  /// By item: what a start on its copy would give up, as of the last takeover. The connection that
  /// has measured it ends then.
  std::map<StorageItem, Promotion> left_;
  std::map<std::string, StorageItem> leads_;  ///< of the workloads that it has judged
  Promotions unwritten_;
  Instant write_at_ = Instant::min();
};

}  // namespace kith
