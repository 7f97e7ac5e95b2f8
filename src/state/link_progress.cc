#include "state/link_progress.h"

#include <algorithm>
#include <optional>

#include "state/in_place.h"

namespace kith {

void LinkProgress::add_up() {
  whole = {std::move(whole.items), whole.peer, whole.sends, false, kNever, true};
  whole.verified = UINT64_MAX;
  const bool all_join = std::ranges::all_of(parts, &Part::joining);
  for (const auto& [part, joining] : parts) {
    whole.greeted = whole.greeted || part.greeted;
    if (!joining || all_join) whole.current_at = std::min(whole.current_at, part.current_at);
    whole.caught_up = whole.caught_up && part.caught_up;
    whole.total_bytes += part.total_bytes;
    whole.read_bytes += part.read_bytes;
    whole.sent_bytes += part.sent_bytes;
    whole.pauses += part.pauses;
    whole.ranges = whole.ranges || part.ranges;
    whole.held = whole.held || part.held;
    whole.flawed = whole.flawed || part.flawed;
    whole.wants_room = whole.wants_room || part.wants_room;
    whole.backlog += part.backlog;
    whole.last_pause = std::max(whole.last_pause, part.last_pause);
    whole.longest_pause = std::max(whole.longest_pause, part.longest_pause);
    whole.verified = std::min(whole.verified, part.verified);
    if (whole.error.empty()) whole.lasting = part.lasting;
    for (const auto text : {&CopyLink::error, &CopyLink::difference, &CopyLink::flaw,
                            &CopyLink::slowed, &CopyLink::whole_reads})
      if ((whole.*text).empty()) whole.*text = part.*text;
  }
}

void LinkProgress::update(const std::vector<StorageItem>& connection, bool has_all,
                          const std::function<void(CopyLink&)>& change) {
  const auto own =
      std::ranges::find_if(parts, [&](const Part& one) { return one.link.items == connection; });
  if (own != parts.end()) {
    change(own->link);
    add_up();
  } else if (!parts.empty() && is_anchor(parts.front().link.items.front()) &&
             std::ranges::any_of(connection, is_anchor)) {
    // It is the only connection, and carries several parts.
    change(parts.front().link);
    auto items = std::exchange(whole, parts.front().link).items;
    whole.items = std::move(items);
    whole.part = false;
  } else if (parts.empty() || has_all) {
    change(whole);
  }
}

LinkTable links_of(const CopyOrders& orders, const LinkTable& before) {
  LinkTable out;
  // A part's lag outlasts a change of its items, or of those of another part.
  const auto earlier = [&](CopyLink part) {
    std::optional<Instant> oldest;
    for (const auto& [key, link] : before)
      for (const auto& [old, joining] : link.parts) {
        if (old.peer != part.peer || old.sends != part.sends) continue;
        if (old.items == part.items) return old;
        if (std::ranges::find_first_of(old.items, part.items) != old.items.end())
          oldest = std::min(oldest.value_or(kNever), old.current_at);
      }
    part.current_at = oldest.value_or(part.current_at);
    return part;
  };
  const auto keep = [&](const auto& order, const NodeId& peer, bool sends) {
    const auto known = before.find({order.items, peer});
    const bool stays = known != before.end() && known->second.whole.sends == sends;
    LinkProgress& link = out[{order.items, peer}] = {stays ? known->second.whole
                                                           : CopyLink{order.items, peer, sends}};
    for (const LinkPart& part : order.parts) {
      link.parts.push_back({earlier({part.items, peer, sends}), part.joining});
      link.parts.back().link.part = true;
    }
    // A connection with all items reports to the whole link.
    const auto same = [](const auto& a, const auto& b) {
      return a.joining == b.joining && a.link.items == b.link.items;
    };
    if (!link.parts.empty() &&
        (!stays || !std::ranges::equal(link.parts, known->second.parts, same)))
      link.add_up();
  };
  for (const SendOrder& order : orders.sends) keep(order, order.to, true);
  for (const ReceiveOrder& order : orders.receives) keep(order, order.from, false);
  return out;
}

}  // namespace kith
