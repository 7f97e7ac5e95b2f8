#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "failover/forecast.h"
#include "state/image_pin.h"

namespace kith {

/// Gathers which hosts should have the image of each service: those that run it, and those that the
/// forecast names for the loss of any one host. Each forecast costs one placement, so the caller
/// makes them one at a time.
class StandbyPlan {
 public:
  /// `pins`: by service name.
  StandbyPlan(std::vector<NodeView> nodes, const Assignment& assignment,
              std::map<std::string, ImagePin> pins);

  [[nodiscard]] bool done() const { return failures_.empty(); }
  /// Adds the forecast for one more host.
  void add_loss(HostLoss& loss);
  /// Once it is done: the services whose image `node` should have.
  [[nodiscard]] std::set<std::string> services_of(const NodeId& node) const;

 private:
  [[nodiscard]] std::set<NodeId> with_keepers(const ImagePin& pin,
                                              const std::set<NodeId>& hosts) const;

  std::vector<NodeView> nodes_;
  std::map<std::string, ImagePin> pins_;
  std::map<std::string, std::set<NodeId>> hosts_;  ///< by service name
  std::set<NodeId> failures_;                      ///< still to forecast
};

}  // namespace kith
