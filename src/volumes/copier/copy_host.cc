#include "volumes/copier/copy_host.h"

#include <algorithm>

#include "io/loop.h"

namespace kith::volumes {

void Links::set_orders(CopyOrders orders, Credentials credentials) {
  const std::lock_guard lock(mutex_);
  orders_ = std::move(orders);
  credentials_ = std::move(credentials);
  auto before = std::exchange(links_, {});
  const auto keep = [&](const Items& items, const NodeId& peer, bool sends) {
    const auto known = before.find({items, peer});
    links_[{items, peer}] = known != before.end() && known->second.sends == sends
                                ? known->second
                                : CopyLink{items, peer, sends};
  };
  for (const SendOrder& order : orders_.sends) keep(order.items, order.to, true);
  for (const ReceiveOrder& order : orders_.receives) keep(order.items, order.from, false);
  changed_();
}

Credentials Links::credentials() const {
  const std::lock_guard lock(mutex_);
  return *credentials_;
}

std::optional<SendOrder> Links::send_order(const Items& items, const NodeId& to) const {
  const std::lock_guard lock(mutex_);
  for (const SendOrder& order : orders_.sends)
    if (order.items == items && order.to == to) return order;
  return std::nullopt;
}

std::optional<ReceiveOrder> Links::receive_order(const Items& items, const NodeId& from) const {
  const std::lock_guard lock(mutex_);
  for (const ReceiveOrder& order : orders_.receives)
    if (order.items == items && order.from == from) return order;
  return std::nullopt;
}

ReceiveOrder Links::source_of(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  for (const ReceiveOrder& order : orders_.receives)
    if (std::ranges::count(order.items, item) != 0) return order;
  return {};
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
      return std::ranges::count(order.services, service) != 0;
  return !service.empty();
}

bool Links::expects(const NodeId& from, const Items& items) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(orders_.receives, [&](const ReceiveOrder& order) {
    return order.from == from && (items.empty() || order.items == items);
  });
}

void Links::update(const Items& items, const NodeId& peer,
                   const std::function<void(CopyLink&)>& change) {
  const std::lock_guard lock(mutex_);
  const auto link = links_.find({items, peer});
  if (link == links_.end()) return;
  change(link->second);
  changed_();
}

std::vector<CopyLink> Links::all() const {
  const std::lock_guard lock(mutex_);
  std::vector<CopyLink> out;
  for (const auto& [key, link] : links_) out.push_back(link);
  return out;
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
    return free;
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
    auto root = open_copy(path, *copy);
    if (!root) return fail(root.error());
    out.push_back(std::move(*root));
  }
  return out;
}

}  // namespace kith::volumes
