#pragma once

#include <memory>
#include <string>
#include <vector>

#include "copier/tree/capturer.h"
#include "copier/tree/freezer.h"

namespace kith::copier {

/// How much processor time this thread has used.
[[nodiscard]] Duration thread_time();

/// One tree of a set.
struct Source {
  Changes& changes;
  Root root;
  Pass how = {};
};
using Sources = std::span<const Source>;

[[nodiscard]] inline bool is_on_zfs(const Source& source) {
  return source.changes.file_system() == FileSystem::kZfs;
}

/// Of the trees of a set that are on ZFS. They end with this.
class Snapshots {
 public:
  virtual ~Snapshots() = default;
  /// Once, while the writers are frozen.
  [[nodiscard]] virtual Status take() = 0;
  /// That tree as it was then. It must be closed before this ends.
  [[nodiscard]] virtual Result<Root> open(const Source& source) = 0;
};

/// For Owner::torn.
[[nodiscard]] std::string stays_locked(const std::string& database);

/// Takes captures of trees that are being written to, each as of one instant. It freezes the
/// writers only if passes without that keep finding changes, and only briefly while more passes
/// promise a shorter pause.
class InstantCapturer {
 public:
  static constexpr Duration kShortPause = std::chrono::milliseconds(10);
  static constexpr Duration kPauseBudget = std::chrono::milliseconds(100);

  /// What its captures so far have shown of this host and these trees.
  struct Experience {
    bool sink_is_slow = false;
    Duration walk_time{};
    bool met_lock = false;  ///< the last pass may have read a database during a commit
    Instant wary_until = Instant::min();  ///< after an overrun, estimates count one thread
    double bytes_per_second = 200e6;  ///< of reading and hashing; a small computer's until measured
    bool took_snapshots = false;      ///< for the last capture
    std::string snapshot_fault = {};  ///< why the last try has failed
    Instant snapshots_again_at = Instant::min();
    Instant busy_until = Instant::min();  ///< brief captures freeze at once
    Instant frozen_at = Instant::min();
  };

  /// What the owner of a round does for it.
  class Owner {
   public:
    virtual ~Owner() = default;
    /// Before each attempt. The instant lies after the last call. `sends`: a pass follows, for what
    /// the last look has found.
    [[nodiscard]] virtual Status attempt(bool /*sends*/) { return {}; }
    /// The freezers of all that write to the trees now.
    [[nodiscard]] virtual Result<std::vector<std::string>> writers() = 0;
    /// Of those writers.
    [[nodiscard]] virtual Result<OpenFiles> open_files() = 0;
    /// The manifest is the trees as of `at`. False asks for a later instant.
    [[nodiscard]] virtual Result<bool> taken(Instant /*at*/) { return true; }
    [[nodiscard]] virtual Status sleep(Duration time) = 0;
    /// The sink's other end can begin with the ops so far.
    [[nodiscard]] virtual Status flush() { return {}; }
    virtual void paused(Duration /*time*/) {}
    /// Even for an overdue capture. A longer one would meet the freezer's watchdog.
    [[nodiscard]] virtual Duration longest_pause() const { return Freezer::kLongest * 9 / 10; }
    /// That pause is not enough, so there is no capture. Gives the reason, with the fix.
    [[nodiscard]] virtual std::string refuse_pause();
    /// Whether `snapshots` may spare a long pause.
    [[nodiscard]] virtual bool has_snapshots() const { return false; }
    /// Before the freeze.
    [[nodiscard]] virtual Result<std::unique_ptr<Snapshots>> snapshots(Sources /*sources*/) {
      return fail("it takes no snapshots");
    }
    /// A look that finds nothing does not show that nothing was written.
    [[nodiscard]] virtual bool needs_freeze() { return false; }
    /// Before the look of a frozen pass.
    virtual void frozen(const std::vector<std::string>& /*writers*/) {}
    /// Something that cannot be frozen has written to that tree. True: the capture is taken anyway.
    [[nodiscard]] virtual bool accepts_race(uint8_t /*item*/) { return false; }
    /// Why a database in that tree is in the middle of a transaction whose journal no capture has,
    /// with the fix; empty if none is. This one knows only a tree that is a single file.
    [[nodiscard]] virtual std::string torn(const Source& source);
    /// A look or a pass has failed at that tree, or at the sink.
    virtual void failed_at(uint8_t /*item*/) {}
  };

  /// What was read during a pause and does not fit in memory goes to a file in `spill_folder`.
  InstantCapturer(Owner& owner, const Freezer& freezer, std::string spill_folder,
                  Freezer::Lane lane = Freezer::Lane::kRounds)
      : owner_(owner), freezer_(freezer), spill_folder_(std::move(spill_folder)), lane_(lane) {}

  /// Sends all but the manifests' pending entries. From `overdue` on it accepts a long pause.
  /// kRefused from Owner::refuse_pause: the longest pause would not be enough. The sink then has
  /// all that the manifests have, so another call can go on from there.
  [[nodiscard]] Status take(Sources sources, OpSink& sink, Instant overdue);
  /// After a look, for a few changes: it waits for no clock and no disk, so a later `take` has to
  /// read those files again. False: that has to go on from here.
  [[nodiscard]] Result<bool> take_briefly(Sources sources, OpSink& sink,
                                          const Changes::Moved& moved);
  /// For `take_briefly`. Nothing if there is too much to examine.
  [[nodiscard]] Result<std::optional<Changes::Moved>> look_briefly(Sources sources);
  /// Whether that look has found more files than are worth reading again and again.
  [[nodiscard]] static bool wants_settling(const Changes::Moved& moved);
  /// The two steps of `take` that need no freeze.
  [[nodiscard]] Result<Changes::Moved> look(Sources sources);
  [[nodiscard]] Status pass(Sources sources, OpSink& sink);
  /// As Changes::confirm, with a new list of open files.
  void confirm(Sources sources, Changes::Rereading when = Changes::Rereading::kInPass);

  /// The last pass has spent most of its time waiting for its sink.
  [[nodiscard]] bool sink_is_slow() const { return experience.sink_is_slow; }
  /// What the last look has spent on trees that each look walks, also a frozen one.
  [[nodiscard]] Duration walk_time() const { return experience.walk_time; }

  Experience experience;  ///< an owner may pass it on to the capturer of its next round

 private:
  class HeldOps;

  [[nodiscard]] Result<bool> read_running(Sources sources, OpSink& sink);
  void list_open_files(Sources sources, bool anyway);
  [[nodiscard]] Result<Changes::Moved> look_at_all(Sources sources, bool brief, Instant until);
  /// `at`: when the writers were frozen. With `snapshots`, it reads no tree on ZFS.
  [[nodiscard]] Status read_frozen(Sources sources, HeldOps& held, Duration budget, Instant at,
                                   Snapshots* snapshots);
  [[nodiscard]] Status take_snapshots(Sources sources, Snapshots& snapshots);
  [[nodiscard]] Result<bool> read_snapshots(Sources sources, Snapshots& snapshots, HeldOps& held);
  [[nodiscard]] Result<bool> frozen_pass(Sources sources, HeldOps& held, Duration budget,
                                         bool by_snapshots);
  /// After a look. `needs_pause`: more passes would not shorten it.
  [[nodiscard]] bool snapshots_are_shorter(bool needs_pause) const;
  /// For a while, pauses do without snapshots. Gives kUnavailable.
  [[nodiscard]] tl::unexpected<Error> snapshots_failed(const Error& why);
  /// `budget`: of a pause.
  [[nodiscard]] int64_t readable_in(Duration budget) const;

  Owner& owner_;
  const Freezer& freezer_;
  std::string spill_folder_;
  Freezer::Lane lane_;
  int64_t on_zfs_ = 0;  ///< of the bytes that the last look has found
};

}  // namespace kith::copier
