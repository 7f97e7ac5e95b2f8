#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "fake_output.h"
#include "state/copier_io.h"
#include "state/link_progress.h"
#include "world.h"

namespace kith::sim {

constexpr std::string_view kUsbDisk = "/mnt/usb/";
constexpr size_t kAnonymousNameSize = 64;

[[nodiscard]] inline bool is_anonymous(const StorageItem& item) {
  return item.kind == StorageItem::Kind::kVolume && item.name.size() == kAnonymousNameSize;
}

/// The files of one volume on one host, as the writes that made them.
struct Folder {
  std::string root;
  std::vector<uint64_t> writes = {};
  bool torn = false;  ///< it is being written directly, and is no state that ever existed

  [[nodiscard]] Hash128 digest(uint64_t seed) const;
  [[nodiscard]] bool within(const Folder& other) const;
};

/// Every host's volumes and copier. It takes the steps of copier/ one at a time, so that a
/// fault can come between any two, and decides by state/lineage.h as that does.
class FakeCopiers final : public Checker {
 public:
  /// What outlasts a crash.
  struct Disk {
    Copies ledger;
    std::vector<KeptCopy> kept;
    std::map<StorageItem, Folder> volumes;
    std::map<StorageItem, Folder> standbys;
    std::map<std::string, Folder> aside;  ///< by KeptCopy::id
    bool read_only = false;
    // Only with a unit.
    std::set<StorageItem> markers;    ///< in the places of standby copies
    std::set<StorageItem> sheltered;  ///< Docker refuses to delete them
    bool usb_missing = false;         ///< the disk of the folders below `missing_top`
    std::string_view missing_top = kUsbDisk;
    bool in_fstab = true;  ///< that disk. Otherwise nothing says that it is missing.

    [[nodiscard]] bool lacks_disk_of(const StorageItem& item) const {
      return usb_missing && item.name.starts_with(missing_top);
    }
    /// What a container would mount; null if nothing is there.
    [[nodiscard]] const Folder* in_place(const StorageItem& item) const;
  };
  /// What a checker is told.
  struct Events {
    std::function<void(size_t host, const StorageItem&, uint64_t write)> written;
    /// Before the folder is changed or deleted. `source`: null if it is deleted.
    std::function<void(size_t host, const StorageItem&, const Folder& old, const Folder* source)>
        replaced;
    std::function<void(size_t host, const CopyJob&)> promoted;
    std::function<void(const StorageItem&, const Folder&)> handed_over;
    /// By its owner.
    std::function<void(const StorageItem&, const Folder&)> deleted;
  } events;
  /// What the copiers ask of the hosts of a unit, and tell its checker.
  struct UnitHooks {
    /// Whether a round may carry these items to the peer.
    std::function<bool(size_t host, size_t peer, const std::vector<StorageItem>&)> cleared;
    std::function<bool(size_t host, const StorageItem&)> in_use;
    /// Even a stopped container keeps Docker from deleting a volume.
    std::function<bool(size_t host, const StorageItem&)> is_held;
    /// The standby has got a round.
    std::function<void(size_t host, const std::vector<StorageItem>&)> captured;
    /// By CopyJob::Kind::kSetAside.
    std::function<void(size_t host, const StorageItem&)> sets_aside;
  };
  std::optional<UnitHooks> unit;
  FakeOutput output;

  explicit FakeCopiers(World& world);

  void stepped(World& world, size_t host) override;
  void now_and_then(World& world) override;
  void kill(size_t host);
  /// Adds each copy, and each connection that is behind, to the history.
  void tell_state() const;
  [[nodiscard]] const Disk& disk(size_t host) const { return disks_[host]; }
  void set_read_only(size_t host, bool read_only) { disks_[host].read_only = read_only; }
  /// The copier finds that the owner has put other content in the place of a primary copy.
  void replace(size_t host, const StorageItem& item) {
    disks_[host].ledger.at(item).content = ++last_write_;
    disks_[host].volumes.at(item).writes.push_back(last_write_);
  }
  /// A restore replaces the primary copy. The old data is kept, so this counts as one more write,
  /// which it gives.
  uint64_t restore(size_t host, const StorageItem& item, const CopyRank& highest) {
    note_restore(disks_[host].ledger.at(item), highest, rng_);
    return disks_[host].volumes.at(item).writes.emplace_back(++last_write_);
  }
  /// Makes what is in its place the primary copy, as after a restore. Nothing without a copy.
  void outrank(size_t host, const StorageItem& item, const CopyRank& highest);
  [[nodiscard]] bool in_use(size_t host, const StorageItem& item) const;
  /// Unless it exists.
  Folder& create(size_t host, const StorageItem& item);
  /// By something that is no task. Gives the write.
  uint64_t write(size_t host, const StorageItem& item);
  /// By its owner.
  void remove(size_t host, const StorageItem& item);
  void remove_marker(size_t host, const StorageItem& item) { disks_[host].markers.erase(item); }
  void set_usb_missing(size_t host, bool missing) { disks_[host].usb_missing = missing; }
  /// Which disk the next `set_usb_missing` takes away.
  void choose_disk(size_t host, std::string_view top, bool in_fstab) {
    disks_[host].missing_top = top;
    disks_[host].in_fstab = in_fstab;
  }
  /// No round with one of these items ends before that time.
  std::map<StorageItem, Instant> slow_until;
  /// Hosts whose containers write nothing.
  std::set<size_t> idle;
  /// Hosts whose copiers answer nothing.
  std::set<size_t> hung;
  /// No copier reaches another, although the agents do.
  bool blocked = false;
  /// Of a first copy, in steps of 100 ms.
  uint64_t copy_steps = 30;
  /// Added to the start of each connection.
  Duration scan_time{};
  Duration promotion_time{};

 private:
  using Items = std::vector<StorageItem>;
  struct Stream {
    enum class Step : uint8_t { kOffer, kCopy, kRounds, kClose, kOver } step = Step::kOffer;
    Instant not_before = Instant::min();
    uint64_t peer_life = 0;
    uint64_t round = 0;
    bool exact = false;
    bool idle = false;
    Instant waits_since = kNever;  ///< for a clearance
    bool for_replies = false;      ///< this round is not due yet
    bool slow = false;             ///< a round has not ended
  };
  using Failed = std::map<StorageItem, std::string>;
  struct Process {
    uint64_t agent_life = 0;
    uint64_t life = 0;
    bool wanted = false;
    bool up = false;
    bool lost_power = false;
    Instant starts_at = Instant::min();
    CopyOrders orders;
    std::optional<Items> left;  ///< of the orders that it has followed last
    std::vector<CopyJob> jobs;
    Instant promotes_at = Instant::min();
    std::vector<CopyJobEnd> done;
    LinkTable links;
    /// Of each link that sends, by the items of each connection. True: it is the only one.
    std::map<LinkTable::key_type, std::map<std::pair<Items, bool>, Stream>> streams;
    bool news = true;         ///< its facts may have changed
    bool probes_only = true;  ///< of `done`
    CopierFacts told;
  };

  void command(size_t host, const CopierCommand& command);
  void order_output(size_t host, const OutputOrders& orders);
  void close_connections(size_t host);
  void set_orders(Process& process, const CopyOrders& orders);
  void follow_docker(size_t host);
  void step(size_t host);
  void report(size_t host);
  [[nodiscard]] Folder* locate(size_t host, const StorageItem& item);
  [[nodiscard]] Status open_content(size_t host, const StorageItem& item);
  void storage_changed(size_t host);
  void keep(size_t host, const StorageItem& item, std::map<StorageItem, Folder>& from);
  void set_aside(size_t host, const StorageItem& item);

  void step_stream(size_t host, const SendOrder& order, const Items& items, Stream& stream,
                   LinkProgress& link);
  [[nodiscard]] Status send(size_t host, const SendOrder& order, const Items& items, Stream& stream,
                            LinkProgress& link);
  [[nodiscard]] Status offer(size_t host, size_t peer, const Items& items, bool exact);
  [[nodiscard]] Status send_capture(size_t host, size_t peer, const Items& items, Stream& stream);

  [[nodiscard]] Status run_parts(size_t host, const CopyJob& job, Failed& failed);
  [[nodiscard]] Status run(size_t host, const CopyJob& job);
  [[nodiscard]] Status take(size_t host, const CopyJob& job);
  void unmark(size_t host, const StorageItem& item);
  void unmark_dropped(size_t host, const CopyJob& job);
  [[nodiscard]] Status probe(size_t host, const Items& items);
  [[nodiscard]] bool has_own_writes(size_t host, const CopyJob& job);
  [[nodiscard]] Status promote(size_t host, const CopyJob& job);
  [[nodiscard]] Status claim(size_t host, const CopyJob& job);

  World& world_;
  Rng rng_;
  std::vector<Disk> disks_;
  std::vector<Process> processes_;
  /// By host: the commands of an agent that may not reach the copier yet, with its life.
  std::vector<std::pair<uint64_t, std::vector<CopierCommand>>> unsent_;
  uint64_t last_write_ = 0;
  Instant next_step_ = Instant::min();
};

/// By CopySet::Phase: what the checker `lineage` counts.
inline constexpr std::array<std::string_view, 13> kPhaseNames = {
    "phase unclaimed", "phase split",          "phase serving",        "phase contested",
    "phase unheard",   "phase copying",        "phase handing over",   "phase promoting",
    "phase arrived",   "phase awaiting lease", "phase awaiting delay", "phase host down",
    "phase fencing"};

/// Gives every host a copier, and puts the checkers `lineage` and `succession` in the place of
/// those that know only services which stay with their data.
FakeCopiers& add_copiers(World& world);
[[nodiscard]] std::unique_ptr<Checker> check_lineage(World& world, FakeCopiers& copiers);
[[nodiscard]] std::unique_ptr<Checker> check_commits(World& world, FakeCopiers& copiers);
[[nodiscard]] std::unique_ptr<Checker> check_succession(const FakeCopiers& copiers);

}  // namespace kith::sim
