#pragma once

#include <functional>

#include "failover/storage.h"

namespace kith {

/// Publishes why the host of `doc` cannot get an image of that part, and a kImageRefusal once its
/// copy is behind. While the rounds go on, no container needs that image. `primary`: may be null.
void describe_blocked(const CopySet& set, const PartFate& part, const std::string& why,
                      const CopiesDoc* primary, CopiesDoc& doc);

using ItemsByProject = std::map<std::string, std::vector<StorageItem>>;
/// The items whose lag is each project's. Data that projects only read goes by its own name.
[[nodiscard]] ItemsByProject unit_items_by_project(const CopySet& set);

/// What this host's copier has found wrong with single parts of one unit. The other parts, and the
/// host itself, count as sound.
class PartChecks {
 public:
  using Failures = std::map<StorageItem, std::string>;

  /// The check of these items before a start has ended.
  void resumed(const std::vector<StorageItem>& items, const CopyJobEnd& end);
  /// True if that has changed something.
  bool probed(const CopyJobEnd& end);
  /// Of the last job that is repeated until it works.
  void job_failed(Failures failed) { of_job_ = std::move(failed); }

  /// To be checked again.
  [[nodiscard]] std::vector<StorageItem> held() const;
  [[nodiscard]] bool all_well() const {
    return held_.empty() && of_probe_.empty() && of_job_.empty() && !link_fails_;
  }
  /// Adds the trouble of each item and part. `doc` must have those of the record before it.
  /// `name_if_up`: empty for a host that is down.
  void describe(const CopySet& set, const CopierFacts& facts, CopiesDoc& doc,
                const std::function<std::string(const NodeId&)>& name_if_up);

 private:
  Failures held_;
  Failures of_probe_;
  Failures of_job_;
  bool link_fails_ = false;
  bool begun_ = false;
};

/// Why the host should let a standby take over: it cannot use a part that the standby could run.
/// Empty if there is none.
[[nodiscard]] std::string lost_part(const CopySet& set, const NodeId& host);

}  // namespace kith
