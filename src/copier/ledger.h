#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "copier/restore/swap.h"
#include "state/copier_io.h"
#include "state/lineage.h"

namespace kith::copier {

/// One restore's items on this host.
struct Replacement {
  enum class Phase : uint8_t {
    kStaged,
    kClearing,  ///< the old content is leaving, and no new content is in place
    kFilling,   ///< all old content has left
    kDone,
    kAbandoned,  ///< its stages are being deleted
  };
  std::string id;
  Phase phase = Phase::kStaged;
  std::string boot = {};  ///< in which the stages were filled; empty once they are on disk
  std::vector<Swap> swaps = {};
  std::vector<StorageItem> items = {};  ///< those of `swaps`, and all others of their sets
  std::vector<std::string> kept = {};   ///< KeptCopy::id
  std::string project = {};  ///< empty once a later replacement has taken its place as the last one
  std::string undoes = {};   ///< as in StageOrder
  std::vector<Swap> replaced = {};  ///< `swaps`, once their stages are gone
  bool operator==(const Replacement&) const = default;

  [[nodiscard]] bool under_way() const {
    return phase == Phase::kClearing || phase == Phase::kFilling;
  }
};

/// Which names of a parent folder are one rest on this host.
struct RestRecord {
  enum class Moving : uint8_t { kNo, kIn, kOut };  ///< the parent folder
  RestOrder order = {};
  bool ordered = false;  ///< by the agent's last orders
  Moving moving = Moving::kNo;
  /// Since it was installed: the host's own names, or beside another rest the ones that it has
  /// brought. The paths are as in RestOrder, and percent-encoded, because they may not be UTF-8.
  Selection names = {};
  uint64_t layer = 0;                  ///< above that of each rest that it has found in the folder
  std::set<std::string> absorbs = {};  ///< superseded entries that may still have copies here
  /// It came to this host as to a later home, so its first promotion here takes in the host's
  /// names.
  bool joins = false;
  bool operator==(const RestRecord&) const = default;
};

/// Of a path that another host has offered: privacy.h.
struct PrivacyRecord {
  bool original = false;      ///< this host had it first, so its own folders say who may read it
  ParentFolders source = {};  ///< the primary's, while this host's are more open
  bool operator==(const PrivacyRecord&) const = default;
};

struct LedgerState {
  int format = 1;
  Copies copies = {};
  std::vector<KeptCopy> kept = {};
  std::string home = {};  ///< the identity and the path of the folder that it was written in
  std::vector<Replacement> replacements = {};
  /// Of the standbys whose later rounds are durable only in the log: the round that was synced.
  std::map<StorageItem, uint64_t> settled = {};
  std::map<StorageItem, RestRecord> rests = {};
  std::map<StorageItem, PrivacyRecord> privacy = {};
  bool operator==(const LedgerState&) const = default;

  /// kUnavailable while the item's set may be part old and part restored.
  [[nodiscard]] Status check_settled(const StorageItem& item) const;
};

/// The lineage of this host's copies, in a file beside them. Safe for any thread.
class Ledger {
 public:
  /// A missing file is an empty ledger. An unreadable one is an error: it says which data is whose.
  [[nodiscard]] static Result<LedgerState> read(const std::string& folder);

  Ledger(std::string folder, LedgerState state, std::function<void()> changed)
      : folder_(std::move(folder)), state_(std::move(state)), changed_(std::move(changed)) {}

  [[nodiscard]] LedgerState state() const;
  [[nodiscard]] std::optional<Copy> find(const StorageItem& item) const;
  /// Rises with each change.
  [[nodiscard]] uint64_t serial() const { return serial_; }
  /// Answers a question without a copy of the whole state. It must not call the ledger.
  template <class Question>
  [[nodiscard]] auto ask(const Question& question) const {
    const std::lock_guard lock(mutex_);
    return question(state_);
  }
  /// As in LedgerState.
  [[nodiscard]] Status check_settled(const StorageItem& item) const {
    return ask([&](const LedgerState& state) { return state.check_settled(item); });
  }
  enum class Write : uint8_t {
    kRequired,
    kIfPossible,
    kLater,  ///< with any other change, because the log of rounds has this one
  };
  /// Durable when it returns. If `edit` or a required write fails, nothing has changed. For a
  /// primary's captures, the file has a sequence number that lies ahead, so most need no write.
  [[nodiscard]] Status change(const std::function<Status(LedgerState&)>& edit,
                              Write write = Write::kRequired);
  [[nodiscard]] Status put(const StorageItem& item, const Copy& copy);
  [[nodiscard]] Status forget(const StorageItem& item);

 private:
  /// Whether only primaries were captured, within their reserved numbers.
  [[nodiscard]] bool is_reserved(const LedgerState& before, LedgerState next) const;
  [[nodiscard]] Status store(const LedgerState& before, LedgerState next);

  std::string folder_;
  mutable std::mutex mutex_;  ///< of `state_`; never held while writing
  std::mutex writing_;
  std::map<uint64_t, uint64_t> reserved_;  ///< the sequence numbers in the file, by branch
  LedgerState state_;
  std::atomic<uint64_t> serial_ = 1;
  std::function<void()> changed_;
};

}  // namespace kith::copier
