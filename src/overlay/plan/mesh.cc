#include "overlay/plan/mesh.h"

#include "base/hash.h"

namespace kith {

Ipv4 mesh_address(const NodeId& node) {
  return kMeshRange.at(stable_hash(ByteView(node.key)) % (kMeshRange.size() / 2) * 2);
}

bool in_mesh(const std::string& address) {
  if (!address.starts_with("24")) return false;  // it is asked for every datagram
  const auto parsed = Ipv4::parse(address);
  return parsed && kMeshRange.contains(*parsed);
}

}  // namespace kith
