#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <tuple>

#include "copier/clearance.h"
#include "copier/control.h"
#include "copier/file_mounts.h"
#include "copier/output/output_holds.h"
#include "copier/places.h"
#include "copier/points/points.h"
#include "copier/receive/quiet_streams.h"
#include "copier/receive/round_log.h"
#include "copier/rehearsal.h"
#include "copier/send/lookout.h"
#include "copier/trackers.h"
#include "copier/tree/freezer.h"
#include "copier/wire.h"
#include "state/link_progress.h"

namespace kith::copier {

using Items = std::vector<StorageItem>;

/// A unit with an anchor stays the same set while its other items change.
[[nodiscard]] Items identity_of_set(const Items& items);

/// The orders that are in force, and how each link is doing. A link is found by any items with the
/// identity of its set. Safe for any thread.
class Links {
 public:
  explicit Links(std::function<void()> changed) : changed_(std::move(changed)) {}

  /// Forgets the links that have no order any more.
  void set_orders(CopyOrders orders, Credentials credentials);
  [[nodiscard]] Credentials credentials() const;
  [[nodiscard]] std::optional<SendOrder> send_order(const Items& items, const NodeId& to) const;
  [[nodiscard]] std::optional<ReceiveOrder> receive_order(const Items& items,
                                                          const NodeId& from) const;
  /// The order that brings the item here; an empty one if there is none.
  [[nodiscard]] ReceiveOrder source_of(const StorageItem& item) const;
  [[nodiscard]] Items left() const;
  /// The paths and volumes that projects exclude. An order can bring them for a while longer.
  void set_excluded(const FileOrders& orders);
  [[nodiscard]] bool excludes(const StorageItem& item) const;
  /// These copies have caught up, so they are not expendable until the agent says so again.
  void revoke_permits(const Items& items);
  /// The hosts that the item is sent to.
  [[nodiscard]] std::set<NodeId> targets(const StorageItem& item) const;
  /// Of a host that anything is sent to.
  [[nodiscard]] std::optional<Endpoint> address_of(const NodeId& peer) const;
  /// Whether that is one of the item's services. Without an order to send it, any service is.
  [[nodiscard]] bool is_user(const StorageItem& item, const std::string& service) const;
  /// The items that are sent at one instant with that one. None without an order.
  [[nodiscard]] Items part_of(const StorageItem& item) const;
  /// Whether a connection that began under that order, for its only part, is still wanted.
  [[nodiscard]] bool goes_on(const ReceiveOrder& begun) const;
  /// Exactly these. With no items: for any.
  [[nodiscard]] bool expects(const NodeId& from, const Items& items = {}) const;

  /// Does nothing to a link without an order. If `part` is a LinkPart of it, that is changed, and
  /// the link becomes the sum of its parts.
  void update(const Items& items, const NodeId& peer, const std::function<void(CopyLink&)>& change,
              const Items& part = {});
  /// Raises CopyLink::current_at of those LinkParts.
  void stay_current(const Items& items, const NodeId& peer, const std::vector<const Items*>& parts,
                    Instant at);
  [[nodiscard]] std::vector<CopyLink> all() const;

 private:
  [[nodiscard]] Items present(const Items& items, const NodeId& peer) const;

  mutable std::mutex mutex_;
  CopyOrders orders_;
  std::set<std::string> excluded_;
  std::optional<Credentials> credentials_;
  LinkTable links_;
  std::function<void()> changed_;
};

/// Gives one thread at a time the right to change an item's files or role.
class ItemLocks {
 public:
  using Hold = std::shared_ptr<void>;
  /// Waits for the holders. Those that gave a session are stopped, and so may this one be.
  [[nodiscard]] Hold hold(const Items& items, Session* yields);
  /// Keeps the item's role as it is for a moment, and stops no session. Null if a job has the item.
  [[nodiscard]] Hold pin(const StorageItem& item);

 private:
  std::mutex mutex_;
  std::condition_variable released_;
  std::map<StorageItem, Session*> held_;
  std::set<StorageItem> pinned_;
};

/// One limit for all that this host sends, or scrubs.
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

/// What is known of primary copies that are not at their paths. Safe for any thread.
class Displaced {
 public:
  struct Item {
    std::string path = {};                ///< that it was renamed to while it was in use
    std::optional<TreeSize> copied = {};  ///< what a standby has of it
  };
  [[nodiscard]] Item of(const StorageItem& item) const;
  void change(const StorageItem& item, const std::function<void(Item&)>& edit);
  void forget(const StorageItem& item);

 private:
  mutable std::mutex mutex_;
  std::map<StorageItem, Item> items_;
};

/// What the threads of one copier share.
struct CopyHost {
  /// `most_watches`: as for Notifier.
  CopyHost(const CopierSetup& setup, LedgerState state, std::string boot_id,
           const Freezer& shared_freezer, const std::function<void()>& changed,
           size_t most_watches = 0)
      : engine(setup.engine_socket),
        ledger(copies_folder(setup.docker_root), std::move(state), changed),
        places(copies_folder(setup.docker_root), ledger, engine, setup.data_dir),
        links(changed),
        trackers(places.folder(), most_watches, setup.ranges),
        points(setup, ledger, places),
        bandwidth(setup.bytes_per_second),
        scrub_budget(setup.scrub_bytes_per_second),
        scrub_interval(setup.scrub_interval),
        max_freeze(setup.max_freeze),
        boot(std::move(boot_id)),
        freezer(shared_freezer),
        output(*this, changed) {}

  /// Of Docker's userns-remap, which shows in the name of its data folder; empty: none.
  [[nodiscard]] std::string user_mapping() const;

  Engine engine;
  Ledger ledger;
  Places places;
  mutable Rehearsal rehearsal{ledger, places, engine};
  RoundLog log{places.folder()};
  Links links;
  Displaced displaced;
  FileMounts file_mounts;
  ItemLocks locks;
  std::mutex parts_begin;
  /// How often the watchdog has frozen containers. It does not say whose, so each is for all sets.
  std::atomic<uint32_t> freeze_alarms = 0;
  Trackers trackers;
  Points points;
  Lookout lookout{ledger, links, trackers.notifier()};
  QuietStreams quiet_streams{links};
  Bandwidth bandwidth;
  Bandwidth scrub_budget;
  Bandwidth audit_budget{2 << 20};
  const Duration scrub_interval;
  const Duration max_freeze;
  Duration clearance_comes = kClearanceComes;  ///< for a checkpoint
  const std::string boot;
  const Freezer& freezer;
  /// So that sequence numbers follow the instants. Only within a change of the ledger.
  std::map<StorageItem, Instant> captured_at;
  OutputHolds output;
};

/// Opens each copy, wherever it is.
[[nodiscard]] Result<std::vector<Root>> open_copies(const CopyHost& host, const Items& items);

}  // namespace kith::copier
