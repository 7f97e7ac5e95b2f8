#pragma once

#include "unit_host.h"
#include "wishes.h"

namespace kith::sim {

/// The checker `unit`: README.md. It also makes the containers' writes.
class UnitChecker final : public Checker {
 public:
  UnitChecker(World& world, FakeCopiers& copiers, UnitHost::Fleet& fleet, Wishes& wishes);

  /// The host whose gate is open.
  [[nodiscard]] std::optional<size_t> server() const;
  /// Every host is up, and reaches the others.
  [[nodiscard]] bool all_well() const;
  /// A project should run, and does not yet.
  [[nodiscard]] bool awaits_start() const;
  /// The first hosts are in the cluster. The last one may have been removed.
  [[nodiscard]] size_t members() const { return members_; }
  /// All has been well for long enough since the members last changed.
  [[nodiscard]] bool is_steady() const { return steady_; }
  /// As an agent that is up knows it.
  [[nodiscard]] std::optional<size_t> home() const;
  /// No host has a later primary copy.
  [[nodiscard]] bool has_newest(const StorageItem& item, size_t host) const;
  [[nodiscard]] bool runs(const Wish& wish, size_t host) const;
  /// Why the unit is not at home, protected, and as its owner wants it. Empty if it is.
  [[nodiscard]] std::string unfinished() const;
  /// Why a standby does not have the project as its owner has left it. Empty if one has.
  [[nodiscard]] std::string_view unsettled(const Wish& wish, size_t serving) const;

  /// The write is in a rest that has left the unit, and so stays in the files of that host.
  [[nodiscard]] bool stays_behind(uint64_t write) const { return staying_.contains(write); }

  // What the owner does.
  void power_fails(size_t host);
  void shuts_down(size_t host);
  void deletes(size_t host, const StorageItem& item);
  /// It accepts the loss of what the standby lacks of that project's part.
  void accepts_loss(const std::string& project);
  /// It may be deleted from now on.
  void abandons(const StorageItem& item) { deleted_.insert(item); }
  /// Before it prunes the images there.
  void prunes_images(size_t host);
  /// Before a prune removes a container of the project there.
  /// Before a prune deletes the newest copy of its anonymous volume there.
  void prunes_volume(size_t host, const Wish& wish);
  void changes_members(size_t members);
  /// kith has accepted the command.
  void starts_on_copy(size_t host, const std::string& project);
  /// kith has refused to restore it from a snapshot of `then`.
  void restore_is_refused(const std::string& project, const Wishes& then, const std::string& why);
  /// Before the wishes of `returning` become those of `then`. It writes the data among `items`.
  void restores(size_t host, const std::string& project, const Wishes& then,
                const std::set<std::string>& returning, const std::vector<StorageItem>& items);

  void now_and_then(World& world) override;
  void said(World& world, size_t host, const ClusterEvent& event) override;

  /// False: faults come that it is not told of. Any of them then excuses a loss or a wait.
  bool knows_faults = true;

 private:
  struct Write {
    Instant at;
    Duration served;
    std::string app;
    uint64_t version;
  };
  /// What a user has seen of an item.
  struct Content {
    std::vector<uint64_t> writes = {};
    size_t host = 0;  ///< of the last change
    Instant changed_at = Instant::min();
    Instant given_up_at = Instant::min();  ///< by its owner, or with its disk
    bool left = false;                     ///< a failover has done without it
    std::vector<uint64_t> given_up = {};   ///< the writes that its owner last gave up for a copy
    Duration on_copy_since = {};           ///< as `served_`
    uint64_t restore = 0;                  ///< the write that stands for the last one
  };
  struct Progress {
    Instant healthy_since = kNever;
    bool must_follow = false;  ///< it was healthy when its host stopped serving
    Instant due_since = kNever;
    Instant servable_since = kNever;  ///< on a host that has the permit
    Instant blocked_since = kNever;   ///< that host's port is taken
  };

  void passed(size_t host, const protected_host::Inspected& container);
  void started(size_t host, const protected_host::Inspected& container);
  void write(size_t host, const protected_host::Inspected& container);
  void note_write(size_t host, const StorageItem& item, const std::string& app, uint64_t version);
  void check_content(size_t host, const StorageItem& item);
  void check_standby(size_t host, const std::vector<StorageItem>& items);
  void check_removal(size_t host, const protected_host::Inspected& container, bool replaced);
  void check_edit(size_t host, const HostUnit& before, const HostUnit& next);
  void follow_rests(size_t host, const HostUnit& before, const HostUnit& next);
  void check_progress(const Wish& wish, std::optional<size_t> serving);
  void check_words(const std::string& text);
  void check_reports(const SimHost& host);
  void check_copies(const Wish& wish, size_t standby);
  void check_preparation(size_t host);
  void note_disorder(size_t host);
  void follow(Wish& wish, size_t serving);

  [[nodiscard]] uint64_t version_in(const Folder& folder, const std::string& app) const;
  [[nodiscard]] bool is_well(size_t host) const;
  [[nodiscard]] bool has_majority(size_t host) const;
  [[nodiscard]] bool has_all_it_reads(const Wish& wish, size_t host) const;
  [[nodiscard]] bool can_start(const Wish& wish, size_t host) const;
  [[nodiscard]] bool in_trouble(const Wish& wish) const;
  [[nodiscard]] const std::string& name(size_t host) const { return world_.host(host).name(); }
  [[nodiscard]] FakeDocker& docker(size_t host) const { return fleet_.hosts[host]->docker; }

  World& world_;
  FakeCopiers& copiers_;
  UnitHost::Fleet& fleet_;
  Wishes& wishes_;
  Rng rng_;
  std::map<uint64_t, Write> writes_;
  std::map<StorageItem, Content> contents_;
  std::map<std::string, Progress> progress_;
  bool rest_released_ = false;  ///< it has left the unit on the host that has it
  std::set<uint64_t> staying_;
  std::set<StorageItem> deleted_;        ///< by the owner, at some time
  std::set<std::string> pruned_;         ///< images
  std::vector<Instant> disorder_at_;     ///< by host: its last power cut, or moment without contact
  std::vector<Instant> usb_seen_at_;     ///< by host: the last time that it ran with that disk
  std::vector<Instant> idle_at_;         ///< by host: the last time that it had no task
  std::vector<Instant> informed_since_;  ///< by host: it knows that the other one serves
  size_t members_;
  bool steady_ = true;
  Instant well_since_ = kNever;
  Duration max_lag_{};
  Instant next_report_ = {};
  Instant next_step_ = Instant::min();
  Duration served_{};  ///< in which some host had the permit. No lag grows at other times.
};

}  // namespace kith::sim
