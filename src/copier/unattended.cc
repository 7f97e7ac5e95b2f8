#include "copier/unattended.h"

#include <algorithm>
#include <thread>
#include <utility>

#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr Duration kUnattendedInterval = std::chrono::seconds(1);
/// For the last round over a link that reports an error.
constexpr Duration kLastRoundPatience = std::chrono::seconds(45);
/// The same while a shutdown waits for it.
constexpr Duration kStopPatience = std::chrono::seconds(10);
constexpr Duration kStopPoll = std::chrono::milliseconds(200);
/// How often Docker is asked for new containers of a dormant order.
constexpr Duration kDormantInterval = std::chrono::seconds(10);

class UnattendedOrder {
 public:
  explicit UnattendedOrder(SendOrder order) : order_(std::move(order)) {}

  [[nodiscard]] const SendOrder& order() const { return order_; }

  [[nodiscard]] bool dormant() const { return dormant_; }

  /// `asks_docker`: even if it is dormant.
  void update(const CopyHost& host, bool asks_docker) {
    order_.idle =
        processes_of(groups_).empty() && ((dormant_ && !asks_docker) || !find_writers(host));
    idle_since_ = order_.idle ? std::min(idle_since_, read_now().mono) : kNever;
    dormant_ = order_.idle && (dormant_ || has_sent_all(host.links.all()));
  }

  /// Whether the copier may exit, which it was asked to do at that time.
  [[nodiscard]] bool may_end(const std::vector<CopyLink>& links, Instant asked) const {
    return dormant_ || std::ranges::any_of(links, [&](const CopyLink& link) {
             return is_own(link) &&
                    ((!order_.idle && link.current_at > asked) ||
                     (!link.error.empty() && read_now().mono > asked + kStopPatience));
           });
  }

 private:
  [[nodiscard]] bool is_own(const CopyLink& link) const {
    return !link.part && link.peer == order_.to && link.items == order_.items;
  }

  [[nodiscard]] bool has_sent_all(const std::vector<CopyLink>& links) const {
    const auto has_ended = [this](const CopyLink& link) {
      // A round that began earlier may not be one of the idle order.
      return is_own(link) &&
             (link.current_at > idle_since_ + kUnattendedInterval ||
              (!link.error.empty() && read_now().mono > idle_since_ + kLastRoundPatience));
    };
    return std::ranges::any_of(links, has_ended);
  }

  [[nodiscard]] bool is_writer(const CopyHost& host, const Engine::Container& container) const {
    const auto writes = [&](const StorageItem& item) {
      return host.places.is_used_by(container, item, host.ledger.find(item).value_or(Copy{}).path,
                                    true) ||
             container.writes_entry(item, order_.items);
    };
    return std::ranges::count(order_.services, container.service) != 0 ||
           std::ranges::any_of(order_.items, writes);
  }

  /// If Docker is silent, only the end of the containers that it has named shows that none writes.
  bool find_writers(const CopyHost& host) {
    const auto running = host.engine.running();
    if (!running) return groups_.empty() && !order_.idle;
    bool found = false;
    for (const Engine::Container& container : *running) {
      if (!is_writer(host, container)) continue;
      if (!std::exchange(found, true)) groups_.clear();
      if (auto group = host.engine.freezer(container)) groups_.push_back(std::move(*group));
    }
    return found;
  }

  SendOrder order_;
  /// The freezers of the last writers that Docker has named. One that starts again has the same.
  std::vector<std::string> groups_;
  Instant idle_since_ = kNever;
  bool dormant_ = false;
};

}  // namespace

CopyOrders hurried(CopyOrders orders, LeaseAlarm alarm) {
  for (SendOrder& order : orders.sends) {
    if (alarm == LeaseAlarm::kNone || order.hand_over != 0 || order.interval == Duration{})
      continue;
    order.interval = std::min(order.interval, kUnattendedInterval);
  }
  return orders;
}

void follow_containers(const CopyHost& host, Session& session, const std::vector<SendOrder>& orders,
                       const std::function<void(std::vector<SendOrder>)>& changed) {
  std::vector<UnattendedOrder> all(orders.begin(), orders.end());
  std::vector<SendOrder> told = orders;
  Instant asked = read_now().mono;
  const auto follow = [&] {
    const bool asks_docker = read_now().mono >= asked + kDormantInterval;
    if (asks_docker) asked = read_now().mono;
    std::vector<SendOrder> current;
    for (UnattendedOrder& one : all) {
      one.update(host, asks_docker);
      if (!one.dormant()) current.push_back(one.order());
    }
    if (current != told) changed(told = std::move(current));
  };
  do follow();
  while (session.sleep(kUnattendedInterval));

  const Instant stopped = read_now().mono;
  const auto may_end = [&](const UnattendedOrder& one) {
    return one.may_end(host.links.all(), stopped);
  };
  for (follow();
       !std::ranges::all_of(all, may_end) && read_now().mono < stopped + kLastRoundPatience;
       follow())
    std::this_thread::sleep_for(kStopPoll);
}

}  // namespace kith::copier
