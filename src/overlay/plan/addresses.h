#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "base/ipv4.h"
#include "base/result.h"
#include "overlay/plan/address_plan.h"

namespace kith {

/// Chooses addresses for a host's new containers. One that became free is given again as late as
/// can be, so that nobody who still holds on to it reaches another.
class AddressGiver {
 public:
  /// Nothing: all of the slice are in use.
  [[nodiscard]] std::optional<Ipv4> give(const std::string& network_id, const Ipv4Prefix& slice,
                                         const std::function<bool(Ipv4)>& in_use);

 private:
  std::map<std::string, Ipv4> last_;  ///< by network
};

}  // namespace kith
