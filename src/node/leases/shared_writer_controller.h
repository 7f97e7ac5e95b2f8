#pragma once

#include <optional>
#include <vector>

#include "node/controller.h"
#include "node/edits/edit.h"

namespace kith {

/// Keeps ServiceDoc::shared_writer true for the services that run here, and so gives them a lease
/// once the cluster can vote: docs/design/failover.md.
class SharedWriterController final : public Controller {
 public:
  explicit SharedWriterController(Context& ctx) : ctx_(ctx) {}

  void amend(Situation& situation) const override;
  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override;

 private:
  [[nodiscard]] bool all_upgraded() const;
  [[nodiscard]] size_t able_to_vote() const;
  [[nodiscard]] std::optional<SharedWriter> wanted(const StorageView& view,
                                                   const StorageView::Service& service) const;

  Context& ctx_;
  std::vector<WriteSharedWriter> edits_;  ///< that the last pass has found due
  size_t writing_ = 0;
  Instant not_before_ = Instant::min();
};

}  // namespace kith
