#include "store/watermarks.h"

#include <algorithm>

#include "base/defects.h"
#include "state/wire.h"

namespace kith {

void Watermarks::raise(const NodeId& host, Stamp stamp) {
  if (stamp == Stamp{} || (by_host_.size() >= kMaxHosts && !by_host_.contains(host))) return;
  by_host_[host] = std::max(by_host_[host], stamp);
  latest_ = std::max(latest_, stamp);
}

void Watermarks::raise(const Watermarks& other) {
  for (const auto& [host, stamp] : other.by_host_) raise(host, stamp);
}

Stamp Watermarks::of(const NodeId& host) const {
  if (defective(Defect::kAbsenceDeletes)) return latest_;
  const auto at = by_host_.find(host);
  return at == by_host_.end() ? Stamp{} : at->second;
}

Bytes Watermarks::encode() const {
  wire::Buffer buffer;
  wire::Packer packer(buffer);
  packer.pack_array(static_cast<uint32_t>(2 * by_host_.size()));
  for (const auto& [host, stamp] : by_host_) {
    wire::pack_node(packer, host);
    packer.pack(stamp.value);
  }
  return buffer.take();
}

std::optional<Watermarks> Watermarks::decode(ByteView bytes) {
  const auto handle = wire::parse(bytes);
  if (!handle) return std::nullopt;
  Watermarks watermarks;
  wire::Elements fields(handle->get());
  while (fields.left() > 0) {
    NodeId host;
    Stamp stamp;
    fields >> host >> stamp.value;
    watermarks.raise(host, stamp);
  }
  return fields.good() ? std::optional(std::move(watermarks)) : std::nullopt;
}

}  // namespace kith
