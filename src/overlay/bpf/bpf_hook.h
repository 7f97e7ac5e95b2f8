#pragma once

#include <cstdint>

#include "overlay/bpf/bpf.h"
#include "overlay/netlink/netlink_socket.h"

namespace kith {

/// Where packets of a device pass programs: as they come from it, before its bridge has them, or as
/// they leave by it.
enum class BpfSide : uint8_t { kIn, kOut };

/// The one program that kith has there, beside whatever others have. It stays until its device
/// goes. The kernel's own list (tcx) where there is one, from 6.6 on, and tc's filters elsewhere,
/// which cost each packet more.
class BpfHook {
 public:
  BpfHook(NetlinkSocket& socket, int device, BpfSide side)
      : socket_(socket), device_(device), side_(side) {}

  [[nodiscard]] uint32_t program_id() const;  ///< 0: none
  /// In one step: what was there before goes. 0: done, else the errno.
  [[nodiscard]] int attach(const BpfObject& program) const;
  [[nodiscard]] int detach() const;

 private:
  [[nodiscard]] NetlinkBytes filter(uint16_t type, uint16_t flags) const;

  NetlinkSocket& socket_;
  int device_;
  BpfSide side_;
};

}  // namespace kith
