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

void Links::set_orders(CopyOrders orders, Credentials credentials) {
  const std::lock_guard lock(mutex_);
  orders_ = std::move(orders);
  credentials_ = std::move(credentials);
  links_ = links_of(orders_, links_);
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

std::optional<Endpoint> Links::address_of(const NodeId& peer) const {
  const std::lock_guard lock(mutex_);
  const auto order = std::ranges::find(orders_.sends, peer, &SendOrder::to);
  return order == orders_.sends.end() ? std::nullopt : std::optional(order->address);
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
  link->second.update(part, part == items, change);
  changed_();
}

std::vector<CopyLink> Links::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<CopyLink> out;
  for (const auto& [key, link] : links_) {
    out.push_back(link.whole);
    for (const auto& part : link.parts) out.push_back(part.link);
  }
  return out;
}

void Links::stay_current(const Items& items, const NodeId& peer,
                         const std::vector<const Items*>& parts, Instant at) {
  const std::lock_guard lock(mutex_);
  for (auto& [key, link] : links_) {
    if (key.second != peer || key.first != present(items, peer)) continue;
    for (auto& part : link.parts)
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
