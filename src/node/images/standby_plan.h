#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "placement/assign.h"
#include "state/image_pin.h"

namespace kith {

/// Works out which hosts should have the image of each service: those that run it, and those that
/// would if any one host failed. Each failure costs one placement, so the work is done in steps.
class StandbyPlan {
 public:
  /// `pins`: by service name. `assignment` is that of `view`.
  StandbyPlan(PlacementView view, const Assignment& assignment,
              std::map<std::string, ImagePin> pins);

  [[nodiscard]] bool done() const { return failures_.empty(); }
  /// Simulates the failure of one host.
  void step();
  /// Once it is done: the services whose image `node` should have.
  [[nodiscard]] std::set<std::string> services_of(const NodeId& node) const;

 private:
  void add_targets(const Assignment& assignment);
  [[nodiscard]] std::set<NodeId> with_keepers(const ImagePin& pin,
                                              const std::set<NodeId>& hosts) const;

  PlacementView view_;
  Ring ring_;
  std::map<std::string, ImagePin> pins_;
  std::map<std::string, std::set<NodeId>> hosts_;  ///< by service name
  std::set<uint32_t> failures_;                    ///< still to simulate; indexes of nodes
};

}  // namespace kith
