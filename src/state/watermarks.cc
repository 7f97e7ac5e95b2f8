#include "state/watermarks.h"

#include <algorithm>
#include <utility>

#include "base/defects.h"
#include "state/wire.h"

namespace kith {

void Watermarks::add(Stamp stamp, const std::set<NodeId>& hosts) {
  size_t count = 0;
  for (const Mark& mark : marks_) count += mark.hosts.size();
  Mark joined{{}, stamp};
  std::erase_if(marks_, [&](const Mark& mark) {
    const auto shared = [&](const NodeId& host) { return hosts.contains(host); };
    if (std::ranges::none_of(mark.hosts, shared)) return false;
    joined.hosts.insert(mark.hosts.begin(), mark.hosts.end());
    joined.stamp = std::max(joined.stamp, mark.stamp);
    return true;
  });
  for (const NodeId& host : hosts)
    if (count < kMaxHosts && joined.hosts.insert(host).second) ++count;
  if (joined.hosts.empty()) return;
  const auto place = std::ranges::find_if(
      marks_, [&](const Mark& mark) { return *joined.hosts.begin() < *mark.hosts.begin(); });
  marks_.insert(place, std::move(joined));
}

void Watermarks::add(const Watermarks& other) {
  for (const Mark& mark : other.marks_) add(mark.stamp, mark.hosts);
}

Stamp Watermarks::of(const NodeId& author, const Watermarks& other) const {
  if (defective(Defect::kAbsenceDeletes)) return latest();
  Watermarks joined = *this;
  for (const Mark& mark : other.marks_) joined.add({}, mark.hosts);
  for (const Mark& mark : joined.marks_)
    if (mark.hosts.contains(author)) return mark.stamp;
  return {};
}

Stamp Watermarks::latest() const {
  Stamp stamp;
  for (const Mark& mark : marks_) stamp = std::max(stamp, mark.stamp);
  return stamp;
}

Bytes Watermarks::encode() const {
  wire::Buffer buffer;
  wire::Packer packer(buffer);
  packer.pack_array(static_cast<uint32_t>(marks_.size()));
  for (const Mark& mark : marks_) {
    packer.pack_array(static_cast<uint32_t>(1 + mark.hosts.size()));
    packer.pack(mark.stamp.value);
    for (const NodeId& host : mark.hosts) wire::pack_node(packer, host);
  }
  return buffer.take();
}

std::optional<Watermarks> Watermarks::decode(ByteView bytes) {
  const auto handle = wire::parse(bytes);
  if (!handle) return std::nullopt;
  Watermarks watermarks;
  wire::Elements marks(handle->get());
  size_t count = 0;
  while (marks.left() > 0) {
    wire::Elements fields(*marks.next());
    Stamp stamp;
    fields >> stamp.value;
    count += fields.left();
    if (fields.left() == 0 || count > kMaxHosts) return std::nullopt;
    std::set<NodeId> hosts;
    for (NodeId host; fields.good() && fields.left() > 0; hosts.insert(host)) fields >> host;
    if (!fields.good()) return std::nullopt;
    watermarks.add(stamp, hosts);
  }
  return marks.good() ? std::optional(std::move(watermarks)) : std::nullopt;
}

}  // namespace kith
