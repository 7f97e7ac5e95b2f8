#include "volumes/copier/unattended.h"

#include <algorithm>
#include <thread>

#include "io/loop.h"

namespace kith::volumes {
namespace {

constexpr Duration kUnattendedInterval = std::chrono::seconds(1);
/// For the last round over a link that reports an error.
constexpr Duration kLastRoundPatience = std::chrono::seconds(45);

class UnattendedOrder {
 public:
  explicit UnattendedOrder(SendOrder order) : order_(std::move(order)) {}

  [[nodiscard]] const SendOrder& order() const { return order_; }

  void update(const CopyHost& host) {
    order_.idle = processes_of(groups_).empty() && !find_writers(host);
    idle_since_ = order_.idle ? std::min(idle_since_, read_now().mono) : kNever;
  }

  [[nodiscard]] bool is_over(const std::vector<CopyLink>& links) const {
    const auto has_ended = [this](const CopyLink& link) {
      // A round that began earlier may not be one of the idle order.
      return !link.part && link.peer == order_.to && link.items == order_.items &&
             (link.current_at > idle_since_ + kUnattendedInterval ||
              (!link.error.empty() && read_now().mono > idle_since_ + kLastRoundPatience));
    };
    return order_.idle && std::ranges::any_of(links, has_ended);
  }

 private:
  [[nodiscard]] bool is_writer(const CopyHost& host, const Engine::Container& container) const {
    const auto writes = [&](const StorageItem& item) {
      return container.mounts(item, host.ledger.find(item).value_or(Copy{}).path, true) ||
             container.writes_entry(item, order_.items);
    };
    return std::ranges::count(order_.services, container.service) != 0 ||
           std::ranges::any_of(order_.items, writes);
  }

  /// If Docker is silent, only the end of the containers that it has named shows that none writes.
  bool find_writers(const CopyHost& host) {
    const auto running = host.engine.running();
    if (!running) return groups_.empty() && !order_.idle;
    groups_.clear();
    bool found = false;
    for (const Engine::Container& container : *running) {
      if (!is_writer(host, container)) continue;
      found = true;
      if (auto group = host.engine.freezer(container)) groups_.push_back(std::move(*group));
    }
    return found;
  }

  SendOrder order_;
  std::vector<std::string> groups_;  ///< the freezers of its writers, as of Docker's last answer
  Instant idle_since_ = kNever;
};

}  // namespace

CopyOrders hurried(CopyOrders orders, LeaseAlarm alarm) {
  for (SendOrder& order : orders.sends) {
    if (alarm == LeaseAlarm::kNone || order.hand_over != 0 || order.interval == Duration{})
      continue;
    order.interval = std::min(order.interval, kUnattendedInterval);
    order.frozen = order.frozen || alarm == LeaseAlarm::kFrozen;
  }
  return orders;
}

void follow_containers(const CopyHost& host, const std::vector<SendOrder>& orders,
                       const std::function<void(std::vector<SendOrder>)>& changed) {
  std::vector<UnattendedOrder> left(orders.begin(), orders.end());
  for (std::vector<SendOrder> told = orders; !told.empty();
       std::this_thread::sleep_for(kUnattendedInterval)) {
    for (UnattendedOrder& one : left) one.update(host);
    const std::vector<CopyLink> links = host.links.all();
    std::erase_if(left, [&](const UnattendedOrder& one) { return one.is_over(links); });
    std::vector<SendOrder> current;
    std::ranges::transform(left, std::back_inserter(current), &UnattendedOrder::order);
    if (current != told) changed(told = std::move(current));
  }
}

}  // namespace kith::volumes
