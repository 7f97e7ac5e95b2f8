#pragma once

// All restore points of a host: README.md.

#include <atomic>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <thread>

#include "copier/control.h"
#include "copier/places.h"
#include "copier/points/point_view.h"
#include "copier/session.h"
#include "copier/trackers.h"

namespace kith::copier {

/// Begins the name of an item's folder of points, or of a link to it, in the copier's folder.
constexpr std::string_view kPointsPrefix = "points-";

/// Safe for any thread. Whatever goes wrong here costs points, and never a round or a promotion.
class Points {
 public:
  using Items = std::vector<StorageItem>;
  /// The copies may change while this exists.
  using Guard = std::vector<std::shared_ptr<void>>;
  using ReadOps = std::function<Status(OpSink&)>;

  enum class Occasion : uint8_t {
    kDue,
    kDemand,       ///< it has the latest definitions, and stays for a day
    kReplacement,  ///< a round is about to replace an item's content. It stays for kEarlierStays.
  };

  /// Someone waits for the next point of a receiver.
  using Demand = std::shared_ptr<std::promise<Result<PointSeries>>>;
  /// It becomes readable when there are `demands`.
  struct Bell {
    Items items;
    Fd fd;
    std::vector<Demand> demands = {};
  };

  Points(const CopierSetup& setup, const Ledger& ledger, const Places& places)
      : percent_(setup.points_percent),
        interval_(setup.points_interval),
        ledger_(ledger),
        places_(places) {}
  ~Points() { stopping_ = true; }

  // Of a standby. The caller holds the items.

  /// From the agent. No point is taken of an item without one.
  void note(const Items& items, PointNote note);
  /// Whether to `take` one now. `taken`: when this connection last did.
  [[nodiscard]] bool is_due(const Items& items, Instant taken);
  /// Of the whole copies as they are. Their rounds must be settled.
  [[nodiscard]] Result<PointSeries> take(const Items& items, Occasion occasion);
  /// For as long as the caller receives these items.
  [[nodiscard]] std::shared_ptr<Bell> bell_for(const Items& items);
  [[nodiscard]] std::vector<Demand> demands_of(Bell& bell);
  /// Before a round's ops are applied to the open `roots`. After a failure they must not be.
  [[nodiscard]] Result<Guard> save(const Items& items, const std::vector<int>& roots,
                                   const std::vector<std::string>& stages, const ReadOps& read);
  /// Before the copy changes in any other way.
  [[nodiscard]] Status cut_off(const StorageItem& item);
  /// Before a promotion. It goes on by itself after half a second.
  void seal(const Items& items, Trackers& trackers);
  /// Before a standby copy is set aside, because its owner has deleted or replaced the item.
  void outlive(const StorageItem& item, Trackers& trackers);
  void discard(const StorageItem& item);
  /// Whether the file has another name here.
  [[nodiscard]] bool holds(const StorageItem& item, uint64_t inode) const;

  /// Frees that much on the descriptor's disk, if all its points together would. False if it has
  /// not.
  bool make_room(int disk, int64_t bytes);
  /// The older half on the disks of these copies, which a write has found full. False if there
  /// were none.
  bool drop_beside(const Items& items);
  /// Every few seconds: deletes what has expired or is in the way, and refreshes the mirrors.
  void tend(WallTime now);

  /// Has the item's receiver take a lasting one between two rounds, and waits for that.
  [[nodiscard]] Result<PointSeries> demand(const StorageItem& item);

  [[nodiscard]] std::vector<PointSeries> list();
  /// The keys of those that any point needs.
  [[nodiscard]] std::set<std::string> images() const;
  [[nodiscard]] int64_t bytes() const;
  /// kInvalid unless all of them still have it.
  [[nodiscard]] Result<Items> items_of(int64_t at);
  [[nodiscard]] Result<PointNote> note_of(int64_t at);
  /// The point then stays for a day, so that a restore can be undone.
  [[nodiscard]] Result<std::unique_ptr<PointView>> view(const StorageItem& item, int64_t at);

  /// For the job that fills a replacement's stages. It stops the one before it.
  [[nodiscard]] std::shared_ptr<Session> session_for(const std::string& replacement);

 private:
  using Store = std::shared_ptr<PointStore>;

  [[nodiscard]] std::string home_of(const StorageItem& item) const;
  [[nodiscard]] Store find(const StorageItem& item);
  [[nodiscard]] Store adopt(const std::string& home, const StorageItem& item);
  [[nodiscard]] Result<Store> create(const StorageItem& item, const Copy& copy);
  [[nodiscard]] std::vector<Store> all();
  [[nodiscard]] std::vector<Store> loaded() const;
  [[nodiscard]] Items with_points(const Items& items) const;
  [[nodiscard]] std::optional<PointNote> note_at(const StorageItem& item, int64_t time);
  [[nodiscard]] Point next_point(const Items& items);
  [[nodiscard]] Status check_chain(PointStore& store) const;
  [[nodiscard]] Result<Root> open_copy_of(const StorageItem& item) const;
  [[nodiscard]] int64_t share_of(dev_t disk, int64_t size) const;
  [[nodiscard]] int64_t used_on(dev_t disk) const;
  [[nodiscard]] int64_t spare_on(int disk) const;
  [[nodiscard]] bool drop_oldest(dev_t disk);
  void keep_within_share(int disk);
  void seal_one(const Store& store, Point point, const std::optional<PointNote>& note, Root root,
                TrackerHold tracker, const std::function<void()>& ready);

  const int percent_;
  const Duration interval_;
  const Ledger& ledger_;
  const Places& places_;
  mutable std::mutex mutex_;             ///< of the following; never held while waiting for a store
  std::map<std::string, Store> stores_;  ///< by home
  std::map<StorageItem, std::vector<std::shared_ptr<const PointNote>>> notes_;  ///< the latest few
  std::set<StorageItem> updated_;  ///< their images have changed since their last point
  std::set<int64_t> named_;        ///< the times that were given to points
  std::map<std::string, std::weak_ptr<Session>> sessions_;
  std::vector<std::weak_ptr<Bell>> bells_;
  std::atomic<bool> stopping_ = false;
  std::atomic<size_t> sealers_at_work_ = 0;
  std::list<std::jthread> sealers_;
};

}  // namespace kith::copier
