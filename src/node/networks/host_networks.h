#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "overlay/plan/host_events.h"

namespace kith {

/// What the overlay driver has reported of this host.
struct HostNetworks {
  std::map<std::string, uint32_t> up;         ///< by id: its MTU here
  std::map<std::string, std::string> faults;  ///< by id
  std::vector<HostContainer> containers;
  bool containers_listed = false;
  HostRoutes routes;
  std::optional<RulesWritten> rules;
  std::set<std::string> suffixed = {};       ///< of `up`: see overlay/plan/engine_name.h
  std::set<std::string> suffixed_lans = {};  ///< the same of macvlan and ipvlan networks, by name
};

[[nodiscard]] inline const Attachment* attachment_to(const std::vector<Attachment>& attachments,
                                                     const std::string& network) {
  const auto at = std::ranges::find(attachments, network, &Attachment::network);
  return at == attachments.end() ? nullptr : &*at;
}

}  // namespace kith
