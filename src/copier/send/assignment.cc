#include "copier/send/assignment.h"

#include <algorithm>

namespace kith::copier {

std::vector<Items> connections_of(const SendOrder& order) {
  if (order.parts.empty()) return {order.items};
  std::vector<Items> out;
  Items going;
  for (const LinkPart& part : order.parts) {
    out.push_back(part.items);
    if (!part.stays) going.insert(going.end(), part.items.begin(), part.items.end());
  }
  std::ranges::sort(going);
  return order.hand_over != 0 || order.interval == Duration{} ? std::vector<Items>{going} : out;
}

std::optional<SendOrder> Assignment::latest() const {
  auto now = host.links.send_order(set, to);
  if (!now) return now;
  now->items = items;
  // The connection that carries a handover ends when the parts that go with it change.
  if (share.kind != Share::Kind::kAll ||
      (now->hand_over != 0 && !now->parts.empty() && connections_of(*now).front() != items))
    now->hand_over = 0;
  if (!share.has_all()) now->verify = 0;
  return now;
}

}  // namespace kith::copier
