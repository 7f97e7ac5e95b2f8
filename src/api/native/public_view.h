#pragma once

#include "cluster/cluster.h"

namespace kith {

/// The cluster as an unauthenticated client sees it: without specs and document bodies, and without
/// the text of task failures, which can quote a command, an environment value, a template or the
/// output of a health check.
class PublicView final : public ClusterReader {
 public:
  explicit PublicView(const ClusterReader& cluster) : cluster_(cluster) {}

  [[nodiscard]] std::vector<ServiceEntry> services() const override;
  [[nodiscard]] std::vector<TaskRecord> tasks() const override;
  [[nodiscard]] std::vector<TaskRecord> history() const override;
  [[nodiscard]] Result<Explanation> explain(const SlotKey& slot) const override;
  [[nodiscard]] std::vector<ConflictEntry> conflicts() const override;

  // These hold nothing private.
  [[nodiscard]] StatusReport status() const override { return cluster_.status(); }
  [[nodiscard]] std::vector<NodeEntry> nodes() const override { return cluster_.nodes(); }
  [[nodiscard]] std::vector<KeyEntry> keys() const override { return cluster_.keys(); }
  [[nodiscard]] std::vector<MoveEntry> planned_moves() const override {
    return cluster_.planned_moves();
  }
  [[nodiscard]] Result<NameReport> name(std::string_view asked,
                                        std::string_view network) const override {
    return cluster_.name(asked, network);
  }

 private:
  const ClusterReader& cluster_;
};

/// An event as an unauthenticated client sees it.
[[nodiscard]] ClusterEvent public_event(ClusterEvent event);

}  // namespace kith
