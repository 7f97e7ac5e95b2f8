#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "state/service_spec.h"

namespace kith {

/// A port that hosts relay to each other.
struct RelayWish {
  const PortSpec* port = nullptr;
  bool keeps_number = false;  ///< older agents relay it too, under its published number
};

/// The receiving host tells services apart by port alone. A port is relayed under its published
/// number, unless another has that number on another address. Then it gets a free one from a hash
/// of its address, so that hosts whose views differ for a moment do not mix the services up. A
/// range for which there is no room is left out.
[[nodiscard]] std::map<const PortSpec*, uint16_t> relay_ports(const std::vector<RelayWish>& wishes);

}  // namespace kith
