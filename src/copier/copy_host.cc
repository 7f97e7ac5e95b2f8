#include "copier/copy_host.h"

#include <algorithm>

#include "io/loop.h"
#include "state/in_place.h"

namespace kith::copier {

Items identity_of_set(const Items& items) {
  const auto anchor = std::ranges::find_if(items, is_anchor);
  return anchor == items.end() ? items : Items{*anchor};
}

/// The items that the set has now.
Items Links::present(const Items& items, const NodeId& peer) const {
  const Items identity = identity_of_set(items);
  for (const auto& [key, link] : links_)
    if (key.second == peer && identity_of_set(key.first) == identity) return key.first;
  return items;
}

void Links::Link::add_up() {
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

void Links::set_orders(CopyOrders orders, Credentials credentials) {
  const std::lock_guard lock(mutex_);
  orders_ = std::move(orders);
  credentials_ = std::move(credentials);
  auto before = std::exchange(links_, {});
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
    Link& link = links_[{order.items, peer}] = {stays ? known->second.whole
                                                      : CopyLink{order.items, peer, sends}};
    for (const LinkPart& part : order.parts) {
      link.parts.push_back({earlier({part.items, peer, sends}), part.joining});
      link.parts.back().link.part = true;
    }
    // A connection with all items reports to the whole link.
    const auto same = [](const Part& a, const Part& b) {
      return a.joining == b.joining && a.link.items == b.link.items;
    };
    if (!link.parts.empty() &&
        (!stays || !std::ranges::equal(link.parts, known->second.parts, same)))
      link.add_up();
  };
  for (const SendOrder& order : orders_.sends) keep(order, order.to, true);
  for (const ReceiveOrder& order : orders_.receives) keep(order, order.from, false);
  changed_();
}

Credentials Links::credentials() const {
  const std::lock_guard lock(mutex_);
  return *credentials_;
}

std::optional<SendOrder> Links::send_order(const Items& items, const NodeId& to) const {
  const std::lock_guard lock(mutex_);
  for (const SendOrder& order : orders_.sends)
    if (order.to == to && order.items == present(items, to)) return order;
  return std::nullopt;
}

std::optional<ReceiveOrder> Links::receive_order(const Items& items, const NodeId& from) const {
  const std::lock_guard lock(mutex_);
  for (const ReceiveOrder& order : orders_.receives)
    if (order.from == from && order.items == present(items, from)) return order;
  return std::nullopt;
}

ReceiveOrder Links::source_of(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  for (const ReceiveOrder& order : orders_.receives)
    if (std::ranges::count(order.items, item) != 0) return order;
  return {};
}

void Links::set_excluded(const FileOrders& orders) {
  const std::lock_guard lock(mutex_);
  excluded_.clear();
  for (const FileOrder& order : orders.projects)
    excluded_.insert(order.bundle.excluded.begin(), order.bundle.excluded.end());
}

bool Links::excludes(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  return excluded_.contains(item.name);
}

Items Links::left() const {
  const std::lock_guard lock(mutex_);
  return orders_.left;
}

void Links::revoke_permits(const Items& items) {
  const std::lock_guard lock(mutex_);
  for (ReceiveOrder& order : orders_.receives)
    for (const StorageItem& item : items) std::erase(order.expendable, item);
}

std::set<NodeId> Links::targets(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  std::set<NodeId> out;
  for (const SendOrder& order : orders_.sends)
    if (std::ranges::count(order.items, item) != 0) out.insert(order.to);
  return out;
}

bool Links::is_user(const StorageItem& item, const std::string& service) const {
  const std::lock_guard lock(mutex_);
  for (const SendOrder& order : orders_.sends)
    if (std::ranges::count(order.items, item) != 0)
      return !order.parts.empty() || std::ranges::count(order.services, service) != 0;
  return !service.empty();
}

Items Links::part_of(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  for (const SendOrder& order : orders_.sends)
    for (const LinkPart& part : order.parts)
      if (std::ranges::count(part.items, item) != 0) return part.items;
  return {};
}

bool Links::goes_on(const ReceiveOrder& begun) const {
  const auto order = receive_order(begun.items, begun.from);
  return order &&
         (order->items == begun.items ||
          std::ranges::count(order->parts, begun.parts.front().items, &LinkPart::items) != 0);
}

bool Links::expects(const NodeId& from, const Items& items) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(orders_.receives, [&](const ReceiveOrder& order) {
    return order.from == from && (items.empty() || order.items == items);
  });
}

void Links::update(const Items& items, const NodeId& peer,
                   const std::function<void(CopyLink&)>& change, const Items& part) {
  const std::lock_guard lock(mutex_);
  const auto link = links_.find({present(items, peer), peer});
  if (link == links_.end()) return;
  std::vector<Part>& parts = link->second.parts;
  const auto own = std::ranges::find_if(parts, [&](auto& one) { return one.link.items == part; });
  if (own != parts.end()) {
    change(own->link);
    link->second.add_up();
  } else if (!parts.empty() && is_anchor(parts.front().link.items.front()) &&
             std::ranges::any_of(part, is_anchor)) {
    // It is the only connection, and carries several parts.
    change(parts.front().link);
    link->second.whole = parts.front().link;
    link->second.whole.items = link->first.first;
    link->second.whole.part = false;
  } else if (parts.empty() || part == items) {
    change(link->second.whole);
  }
  changed_();
}

std::vector<CopyLink> Links::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<CopyLink> out;
  for (const auto& [key, link] : links_) {
    out.push_back(link.whole);
    for (const Part& part : link.parts) out.push_back(part.link);
  }
  return out;
}

void Links::stay_current(const Items& items, const NodeId& peer,
                         const std::vector<const Items*>& parts, Instant at) {
  const std::lock_guard lock(mutex_);
  for (auto& [key, link] : links_) {
    if (key.second != peer || key.first != present(items, peer)) continue;
    for (Part& part : link.parts)
      if (std::ranges::any_of(parts, [&](const Items* one) { return *one == part.link.items; }))
        part.link.current_at = std::max(part.link.current_at, at);
    if (!link.parts.empty()) link.add_up();
    changed_();
  }
}

ItemLocks::Hold ItemLocks::pin(const StorageItem& item) {
  const std::lock_guard lock(mutex_);
  const auto holder = held_.find(item);
  if ((holder != held_.end() && holder->second == nullptr) || !pinned_.insert(item).second)
    return {};
  return {this, [this, item](void*) {
            const std::lock_guard releasing(mutex_);
            pinned_.erase(item);
            released_.notify_all();
          }};
}

ItemLocks::Hold ItemLocks::hold(const Items& items, Session* yields) {
  std::unique_lock lock(mutex_);
  released_.wait(lock, [&] {
    bool free = true;
    for (const StorageItem& item : items)
      if (const auto holder = held_.find(item); holder != held_.end()) {
        if (holder->second != nullptr) holder->second->stop();
        free = false;
      }
    return free && std::ranges::none_of(items, [&](auto& item) { return pinned_.contains(item); });
  });
  for (const StorageItem& item : items) held_[item] = yields;
  return {this, [this, items](void*) {
            const std::lock_guard releasing(mutex_);
            for (const StorageItem& item : items) held_.erase(item);
            released_.notify_all();
          }};
}

Duration Bandwidth::reserve(size_t bytes) {
  if (rate_ == 0) return {};
  const std::lock_guard lock(mutex_);
  const Instant now = read_now().mono;
  const Instant begins = std::max(now, free_at_);
  free_at_ = begins + Duration(static_cast<int64_t>(bytes) * 1'000'000'000 / rate_);
  return begins - now;
}

Displaced::Item Displaced::of(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  return items_.contains(item) ? items_.at(item) : Item{};
}

void Displaced::change(const StorageItem& item, const std::function<void(Item&)>& edit) {
  const std::lock_guard lock(mutex_);
  edit(items_[item]);
}

void Displaced::forget(const StorageItem& item) {
  const std::lock_guard lock(mutex_);
  items_.erase(item);
}

std::string CopyHost::user_mapping() const {
  const std::string name = split_path(split_path(places.folder()).first).second;
  return name.find_first_not_of("0123456789.") == std::string::npos ? name : "";
}

Result<std::vector<Root>> open_copies(const CopyHost& host, const Items& items) {
  std::vector<Root> out;
  for (const StorageItem& item : items) {
    const auto copy = host.ledger.find(item);
    const std::string path = copy ? host.places.locate(item, *copy) : "";
    if (path.empty()) return gone(item);
    if (Status same = host.places.check_same_place(item, *copy); !same) return fail(same.error());
    auto root = host.places.open(item, path, *copy);
    if (!root) return fail(root.error());
    out.push_back(std::move(*root));
  }
  return out;
}

}  // namespace kith::copier
