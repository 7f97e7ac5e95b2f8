#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "node/context.h"
#include "overlay/plan/reserved_addresses.h"

namespace kith {

/// Which addresses of one overlay network this host may use, at one moment.
class AddressRights {
 public:
  /// `index`: this host's.
  AddressRights(const Context& ctx, const NetworkDoc& network, uint32_t index);

  /// The service that has it as its fixed address; null if there is none.
  [[nodiscard]] const ServiceDoc* reserved_for(Ipv4 address) const;
  /// Reserved, or in use on another host.
  [[nodiscard]] bool taken(Ipv4 address) const;
  /// Slices to borrow from: first those that no other host borrows from.
  [[nodiscard]] std::vector<Ipv4Prefix> spare() const;
  /// The same for a small subnet, address by address.
  [[nodiscard]] std::vector<Ipv4> spare_addresses() const;
  /// Whether a container that has the address may keep it. `service`: its name, or empty.
  [[nodiscard]] bool may_keep(Ipv4 address, const std::string& service) const;

 private:
  [[nodiscard]] const std::map<Ipv4, NodeId>& elsewhere() const;
  [[nodiscard]] std::set<uint32_t> claimed() const;
  [[nodiscard]] bool was_fixed(Ipv4 address, const std::string& service) const;

  const Context& ctx_;
  const NetworkDoc& network_;
  uint32_t index_;
  ReservedAddresses reserved_;
  mutable std::optional<std::map<Ipv4, NodeId>> elsewhere_;  ///< each with its lowest user
};

}  // namespace kith
