#pragma once

#include <chrono>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/instant.h"
#include "copier/ranges/changed_ranges.h"
#include "copier/tree/event_history.h"
#include "copier/tree/manifest.h"
#include "copier/tree/notifier.h"
#include "copier/tree/open_files.h"
#include "copier/tree/root.h"
#include "copier/tree/second_readings.h"

namespace kith::copier {

/// Paths that may differ from the manifest. True: so may all below it.
using Suspects = std::map<std::string, bool>;
/// Whether a suspect folder above the path includes it.
[[nodiscard]] bool covered(const Suspects& suspects, std::string path);

/// Knows where one tree differs from its manifest, without reading a file. It walks the tree only
/// at first, after lost events, and while it has no watches: docs/design/volumes.md.
class Changes {
 public:
  /// How long a store to a mapped page is expected to take after it has moved the stamp.
  static constexpr Duration kLongestStall = std::chrono::seconds(10);

  /// What `look` finds.
  struct Moved {
    bool any = false;
    int64_t bytes = 0;   ///< that a pass would read, with an allowance for each name
    int64_t growth = 0;  ///< of the copy, if nothing were removed
    int64_t renamed = 0;
    int64_t removed = 0;                           ///< names, also the old ones of renames
    bool rewritten = false;                        ///< a file has another size or modification time
    bool emptied = false;                          ///< all names that the top folder had are gone
    std::pair<int64_t, std::string> largest = {};  ///< the file with most of `bytes`
    int64_t for_names = 0;                         ///< the allowances in `bytes`
  };

  /// Without a notifier, each look walks the tree. All must outlive this.
  explicit Changes(Manifest& manifest, Notifier* notifier = nullptr,
                   RangeSupport* ranges = nullptr);

  [[nodiscard]] Manifest& manifest() const { return manifest_; }
  [[nodiscard]] ChangedRanges& ranges() { return ranges_; }
  [[nodiscard]] EventHistory& history() { return history_; }
  [[nodiscard]] SecondReadings& second_readings() { return second_readings_; }
  /// As of the last look.
  [[nodiscard]] FileSystem file_system() const { return file_system_; }
  /// Only the copier writes to a tree at rest, so its stamps alone count.
  void set_at_rest(bool at_rest);
  [[nodiscard]] bool at_rest() const { return at_rest_; }

  /// `brief`: it fails with kUnavailable instead of beginning a walk that the next look can spare.
  /// It also does so at `until`.
  [[nodiscard]] Result<Moved> look(const Root& root, bool brief = false, Instant until = kNever);
  void suspect(const std::string& path) { suspects_.emplace(path, false); }
  /// The next look walks the tree.
  void suspect_all() { suspects_[""] = true; }
  /// Undoes the manifest's changes since its last commit.
  void roll_back();
  void commit(Manifest::Write write = Manifest::Write::kNow);
  /// Around a frozen pass. `undo` returns to the state before it, as if it had sent nothing.
  void begin_try();
  void end_try(bool undo);
  /// False only if the tree is known to equal the manifest. It does not touch the tree's disk.
  [[nodiscard]] bool may_differ();
  [[nodiscard]] bool watched() const { return watch_.has_value(); }
  /// As Watch::set_alarm. Without a watch it never rings.
  void set_alarm(std::function<void()> alarm) {
    if (watch_) watch_->set_alarm(std::move(alarm));
  }
  /// Whether each look walks the tree.
  [[nodiscard]] bool blind() const { return !watch_ || (!at_rest_ && !listed_ && opened_lost_); }
  /// Why each look walks the tree, with the fix; empty if it does not.
  [[nodiscard]] const std::string& slowed() const {
    return unwatched_.empty() ? unlisted_ : unwatched_;
  }

  /// Whether some file has another name outside the tree, through which a write causes no event.
  /// Walks and sweeps find that out.
  [[nodiscard]] bool linked_outside() const { return linked_outside_; }
  void note_links(const Manifest::Known& known, const struct stat& info);
  /// Before all names are noted again.
  void forget_links() { linked_outside_ = false; }

  /// After a look that has found nothing: all paths that the next one would examine, as long as
  /// this is `undisturbed`. Nothing if it has more to do.
  [[nodiscard]] std::optional<std::set<std::string>> polled(const Root& root);
  /// As of the last Notifier::catch_up.
  [[nodiscard]] bool undisturbed() const;

  /// Whether the next look needs a new list of the writers' open files.
  [[nodiscard]] bool wants_open_files(Now now);
  /// The list was begun at `now`, after the last `wants_open_files`.
  void set_open_files(const Result<OpenFiles>& files, Now now);

  /// Whether some files were read while a store may have been under way.
  [[nodiscard]] bool has_unconfirmed();
  enum class Rereading : uint8_t {
    kInPass,
    kBetweenRounds,  ///< by `second_readings`, unless a writer has the file open
  };
  /// Has those read again whose stores are over, by the last list of open files.
  void confirm(Rereading when = Rereading::kInPass);
  /// Trusts those that nobody has had open for writing since they were read. Only for a manifest
  /// that had none when this was made. `files`: listed after the last pass.
  void trust_unopened(const OpenFiles& files);
  /// Has them all read again: the writers have stopped.
  void confirm_all();
  /// A power cut can keep a write and lose its timestamp. This has the likeliest files read again.
  void doubt_after_crash();
  void doubt_all();
  /// Has each file read again that may have got a store without an event since it was read.
  /// `files`: of the frozen writers.
  void doubt_open(const OpenFiles& files);
  /// The next look has each open file read again whose last reading may have raced with a store.
  /// A commit since then may have promised that store.
  void doubt_racing_stores() { doubts_stores_ = true; }
  /// The writers are frozen, so each store that has moved a stamp has dirtied its page too.
  void note_freeze();

  // For a pass:
  /// What the last look has found.
  [[nodiscard]] Suspects take_suspects();
  [[nodiscard]] const Moved& last_look() const { return moved_; }
  void watch(int folder, const std::string& path);
  /// Whether no event has come since the last look.
  [[nodiscard]] bool quiet() { return !watch_ || watch_->quiet(); }
  [[nodiscard]] bool renamed_since_look(const std::string& path) {
    return watch_ && watch_->renamed(path);
  }
  [[nodiscard]] bool is_open(uint64_t inode) const { return open_.writable.contains(inode); }
  /// Whether `keeps_content` is worth asking. `known`: the entry of that path.
  [[nodiscard]] bool may_keep_content(const std::string& path, const Manifest::Known& known,
                                      const Name& name);
  /// Whether nothing has written to the file since it was read, so that only its metadata is new.
  /// The clock must have ticked since its ctime.
  [[nodiscard]] bool keeps_content(const std::string& path, const Manifest::Known& known,
                                   const struct stat& info);
  /// Before a file is settled and read, so that the events of earlier writes do not have it read
  /// once more. True: its entry may have changed.
  bool hear_writes(const std::string& path);
  /// A pass has recorded all that it was given.
  void caught_up();
  /// Of a settled file that is read now.
  [[nodiscard]] Trust trust_in(const struct stat& info, bool was_unread);

 private:
  class Look;

  void collect();
  void renew_watch(const Root& root);
  void lose_watch(const Error& why);
  [[nodiscard]] bool explained(const std::string& path, const Manifest::Known& known,
                               const Name& name);
  void note_event(const std::string& path, uint8_t flags);
  void recheck(Trust trust, const std::function<bool(const Manifest::Known&)>& chosen);

  Manifest& manifest_;
  Notifier* notifier_;
  ChangedRanges ranges_;
  std::optional<Watch> watch_;
  Instant watch_again_at_ = Instant::min();
  std::optional<size_t> folders_;  ///< as counted since the watch was lost
  std::string unwatched_;
  EventHistory history_;
  bool spares_readings_ = false;  ///< the last look has counted on `keeps_content`
  SecondReadings second_readings_;
  Suspects suspects_ = {{"", true}};
  Suspects before_try_;
  Selection selection_;  ///< of the last look's root
  Moved moved_;
  bool at_rest_ = false;
  bool passed_ = false;            ///< since the last commit
  std::set<std::string> written_;  ///< by the events since then
  FileSystem file_system_ = FileSystem::kTested;
  bool missed_events_;       ///< since a file in the manifest was read
  bool overflowed_ = false;  ///< the watch has ever lost events
  bool linked_outside_ = false;

  OpenFiles open_;
  Now listed_at_{Instant::min(), {}};
  bool listed_ = false;  ///< the last try has worked
  std::string unlisted_;
  std::set<std::string> opened_;         ///< since `open_` was listed
  std::set<std::string> opened_before_;  ///< by a process that the list may have missed
  std::set<std::string> stored_to_;  ///< changed without an event, by a process that is not listed
  bool opened_lost_ = true;
  bool lists_again_ = false;
  bool opened_before_lost_ = true;

  bool doubts_stores_ = false;
  bool read_unlisted_ = true;  ///< a file that was read since the last list may have been open
  std::pair<int64_t, int64_t> frozen_at_;  ///< the last time, by the clock of the stamps
  std::set<uint64_t> unraced_;  ///< of `open_`: read after a freeze that followed their change
};

}  // namespace kith::copier
