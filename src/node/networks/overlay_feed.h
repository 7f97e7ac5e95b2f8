#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "membership/swim.h"
#include "node/store/catalog.h"
#include "overlay/plan/overlay_view.h"

namespace kith {

/// Keeps a host's OverlayView up with the records and with who is alive. Makes anew only what has
/// changed: most news are of a single task, or of no overlay network at all.
class OverlayFeed {
 public:
  /// `own`: this host, which knows itself better than the records do.
  OverlayFeed(const NodeId& self, OverlayHost own);

  /// `index`: this host's. False: the view is as it was.
  bool update(const Catalog& catalog, const Swim& swim, std::optional<uint32_t> index,
              bool addresses_lead, Instant now);
  /// The next `update` reports it as a change.
  void reached(Reachability reach) {
    view_.reach = std::move(reach);
    layout_.reset();
  }
  /// Likewise.
  void follow(const Ways& ways) {
    if (view_.ways == ways) return;
    view_.ways = ways;
    layout_.reset();
  }
  [[nodiscard]] const OverlayView& view() const { return view_; }

 private:
  /// What all but the hosts' records follows from.
  struct Layout {
    uint64_t catalog = 0;
    uint64_t swim = 0;
    std::optional<uint32_t> index;
    bool addresses_lead = true;
    bool operator==(const Layout&) const = default;
  };

  void update_hosts(const Catalog& catalog, const Swim& swim);
  void update_records(const NodeId& node, const Catalog& catalog, const Swim& swim, Instant now);
  [[nodiscard]] bool gone(const NodeId& node) const;

  OverlayHost own_;
  OverlayView view_;
  std::optional<Layout> layout_;
  uint64_t attached_changes_ = 0;
  std::set<NodeId> gone_;      ///< of those that have said something
  std::set<NodeId> returned_;  ///< were gone, and may still have tasks from before
};

}  // namespace kith
