#pragma once

#include <chrono>
#include <limits>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/instant.h"
#include "volumes/ranges/changed_ranges.h"
#include "volumes/tree/manifest.h"
#include "volumes/tree/notifier.h"
#include "volumes/tree/open_files.h"
#include "volumes/tree/root.h"

namespace kith::volumes {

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
  /// Only the copier writes to a tree at rest, so its stamps alone count.
  void set_at_rest(bool at_rest);
  [[nodiscard]] bool at_rest() const { return at_rest_; }

  /// `brief`: it fails with kUnavailable instead of beginning a walk that the next look can spare.
  [[nodiscard]] Result<Moved> look(const Root& root, bool brief = false);
  void suspect(const std::string& path) { suspects_.emplace(path, false); }
  /// The next look walks the tree.
  void suspect_all() { suspects_[""] = true; }
  /// Undoes the manifest's changes since its last commit.
  void roll_back();
  void commit(Manifest::Write write = Manifest::Write::kNow);
  /// False only if the tree is known to equal the manifest. It does not touch the tree's disk.
  [[nodiscard]] bool may_differ();
  [[nodiscard]] bool watched() const { return watch_.has_value(); }
  /// Why each look walks the tree, with the fix; empty if it does not.
  [[nodiscard]] const std::string& slowed() const {
    return unwatched_.empty() ? unlisted_ : unwatched_;
  }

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
  /// Has those read again whose stores are over, by the last list of open files.
  void confirm();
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
  /// Of a settled file that is read now.
  [[nodiscard]] Trust trust_in(const struct stat& info, bool was_unread);

 private:
  class Look;

  void collect();
  void renew_watch(const Root& root);
  void note_event(const std::string& path, uint8_t flags);
  void recheck(const std::function<bool(const Manifest::Known&)>& chosen);

  Manifest& manifest_;
  Notifier* notifier_;
  ChangedRanges ranges_;
  std::optional<Watch> watch_;
  Instant watch_again_at_ = Instant::min();
  std::string unwatched_;
  Suspects suspects_ = {{"", true}};
  Moved moved_;
  bool at_rest_ = false;
  bool passed_ = false;            ///< since the last commit
  std::set<std::string> written_;  ///< by the events since then
  FileSystem file_system_ = FileSystem::kTested;
  bool missed_events_;       ///< since a file in the manifest was read
  bool overflowed_ = false;  ///< the watch has ever lost events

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
};

}  // namespace kith::volumes
