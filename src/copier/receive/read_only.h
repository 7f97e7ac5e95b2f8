#pragma once

// A standby copy that is the host's own folder or file, and stays where its programs use it:
// README.md, "Read-only items". Its manifest is the last capture that both hosts had, and not what
// is on the disk. The caller holds the item.

#include <map>
#include <optional>
#include <string>

#include "copier/copy_host.h"
#include "copier/messages.h"
#include "copier/tree/journal.h"

namespace kith::copier {

/// Before a job: marks its CopyJob::at_own_path that are no longer the primary, and closes those
/// that it would retire or set aside.
[[nodiscard]] Status close_in_place(CopyHost& host, const CopyJob& job);

/// The item's record if it is to stay at `path`, where containers find it. A folder that the ledger
/// does not know gets a new one.
[[nodiscard]] std::optional<Copy> record_in_place(const CopyHost& host, const StorageItem& item,
                                                  const std::string& path);

/// The item's record if it belongs in place, and it or its disk is not there.
[[nodiscard]] std::optional<Copy> record_if_missing(const CopyHost& host, const StorageItem& item);
[[nodiscard]] bool is_missing(const CopyHost& host, const StorageItem& item, const Copy& copy);
/// With the fix. `own_name`: of this host.
[[nodiscard]] std::string missing_text(const StorageItem& item, const Copy& copy,
                                       const std::string& own_name);

struct InPlace {
  TrackerHold tracker;
  bool apart = false;        ///< rounds cannot be applied: it has changes of its own, or is missing
  std::string missing = {};  ///< its `missing_text`, if so
};
/// Makes `own` a standby of `source`, and changes none of its files.
[[nodiscard]] Result<InPlace> stand_by_in_place(CopyHost& host, const StorageItem& item, Copy own,
                                                const Copy& source, OpSink& progress);

/// Fails one round with kConflict if it would overwrite or remove what was changed on this host.
class OwnChanges {
 public:
  /// Both must outlive this.
  OwnChanges(Manifest& manifest, const Root& root) : manifest_(manifest), root_(root) {}

  /// Before the manifest follows the op.
  [[nodiscard]] Status check(const Op& op);
  /// Before the commit: that nothing was changed since its op was checked.
  [[nodiscard]] Status check_again() const;
  [[nodiscard]] bool has_ops() const { return has_ops_; }

 private:
  /// Further names of a round are checked only once.
  static constexpr size_t kMaxClaims = 100'000;

  [[nodiscard]] Status change(const std::string& path, const Op& op);
  [[nodiscard]] Status claim(const std::string& path, bool removes);
  [[nodiscard]] bool unchanged(const std::string& path, const Name& name);

  Manifest& manifest_;
  const Root& root_;
  /// What the round replaces, with all below it, and a hash of the stamps that it had.
  std::map<std::string, Hash128> claims_;
  std::optional<Manifest> hashes_;
  bool has_ops_ = false;
};

/// Before a committed journal is applied, maybe after a reboot: keeps each file that it would
/// replace, and that was written since.
[[nodiscard]] Status keep_later_writes(CopyHost& host, const Journal& journal,
                                       const Message& commit);
/// After it: a single file has been written in its stage, and is renamed into its place.
[[nodiscard]] Status place_single_files(const CopyHost& host, const Message& commit);

}  // namespace kith::copier
