#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <tuple>

#include "state/copier_io.h"
#include "volumes/copier/places.h"
#include "volumes/copier/wire.h"
#include "volumes/tree/freezer.h"
#include "volumes/tree/inventory.h"

namespace kith::volumes {

using Items = std::vector<StorageItem>;

/// The orders that are in force, and how each link is doing. Safe for any thread.
class Links {
 public:
  explicit Links(std::function<void()> changed) : changed_(std::move(changed)) {}

  /// Forgets the links that have no order any more.
  void set_orders(CopyOrders orders, Credentials credentials);
  [[nodiscard]] Credentials credentials() const;
  [[nodiscard]] std::optional<SendOrder> send_order(const Items& items, const NodeId& to) const;
  [[nodiscard]] std::optional<ReceiveOrder> receive_order(const Items& items,
                                                          const NodeId& from) const;
  /// With no items: for any.
  [[nodiscard]] bool expects(const NodeId& from, const Items& items = {}) const;

  /// Does nothing to a link without an order.
  void update(const Items& items, const NodeId& peer, const std::function<void(CopyLink&)>& change);
  [[nodiscard]] std::vector<CopyLink> all() const;

 private:
  mutable std::mutex mutex_;
  CopyOrders orders_;
  std::optional<Credentials> credentials_;
  std::map<std::pair<Items, NodeId>, CopyLink> links_;
  std::function<void()> changed_;
};

/// Gives one thread at a time the right to change an item's files or role.
class ItemLocks {
 public:
  using Hold = std::shared_ptr<void>;
  /// Waits for the holders. Those that gave a session are stopped, and so may this one be.
  [[nodiscard]] Hold hold(const Items& items, Session* yields);

 private:
  std::mutex mutex_;
  std::condition_variable released_;
  std::map<StorageItem, Session*> held_;
};

/// One limit for all that this host sends.
class Bandwidth {
 public:
  /// 0: no limit.
  explicit Bandwidth(int64_t bytes_per_second) : rate_(bytes_per_second) {}
  /// How long to wait before sending this much.
  [[nodiscard]] Duration reserve(size_t bytes);

 private:
  std::mutex mutex_;
  int64_t rate_;
  Instant free_at_ = Instant::min();
};

/// Of the standby copies that this process has scanned. Safe for any thread.
class StandbyInventories {
 public:
  [[nodiscard]] Inventories of(const Items& items) const;
  void put(const StorageItem& item, std::shared_ptr<Inventory> inventory);
  void forget(const StorageItem& item);

 private:
  mutable std::mutex mutex_;
  std::map<StorageItem, std::shared_ptr<Inventory>> known_;
};

/// What the threads of one copier share.
struct CopyHost {
  CopyHost(const std::string& folder, LedgerState state, const std::string& engine_socket,
           int64_t bytes_per_second, const Freezer& shared_freezer,
           const std::function<void()>& changed)
      : engine(engine_socket),
        ledger(folder, std::move(state), changed),
        places(folder, ledger, engine),
        links(changed),
        bandwidth(bytes_per_second),
        freezer(shared_freezer) {}

  /// Of Docker's userns-remap, which shows in the name of its data folder; empty: none.
  [[nodiscard]] std::string user_mapping() const;

  Engine engine;
  Ledger ledger;
  Places places;
  Links links;
  ItemLocks locks;
  StandbyInventories inventories;
  Bandwidth bandwidth;
  const Freezer& freezer;
  // Only within a change of the ledger:
  std::map<StorageItem, Instant> imaged_at;  ///< so that sequence numbers follow the instants
  std::map<StorageItem, uint64_t>
      verified;  ///< the round that this process knows a standby's files to be
};

/// Opens each copy's folder, wherever it is.
[[nodiscard]] Result<std::vector<Fd>> open_copies(const CopyHost& host, const Items& items);
[[nodiscard]] std::vector<int> borrowed(const std::vector<Fd>& fds);

}  // namespace kith::volumes
