#pragma once

#include <map>
#include <string>
#include <vector>

#include "copier/content.h"
#include "copier/send/assignment.h"
#include "copier/send/item_watch.h"
#include "copier/send/writers.h"
#include "copier/tree/instant_capture.h"

namespace kith::copier {

/// The items of one sender: what each host records of them, and which of them a round can include.
/// All lists are by item.
class SentItems {
 public:
  explicit SentItems(const Assignment& job);

  /// Before a connection. Fails unless this host is their primary.
  [[nodiscard]] Status read_ledger();
  /// That they are still the branches which the standby was offered.
  [[nodiscard]] Status check_primary(const LedgerState& state) const;
  /// By a restore or by the owner, since the connection began. The next one offers that.
  [[nodiscard]] bool replaced() const;

  /// The standby has a whole copy of this branch, which can stay as it is.
  [[nodiscard]] bool follows(size_t index) const;
  /// The standby has yet to get a restore, which keeps the old data on the primary.
  [[nodiscard]] bool after_restore(size_t index) const;
  [[nodiscard]] bool was_given_up(size_t index) const;
  /// Those that the standby has no whole copy of, if it follows all others.
  [[nodiscard]] Items added() const;
  [[nodiscard]] std::vector<Hash128> digests() const;

  /// Without the items that are in trouble, if the others can go on. A handover needs all.
  /// `checks`: also whether each can be sent at all.
  [[nodiscard]] Result<std::vector<Source>> open(bool checks = false);
  /// For brief rounds, which share their sources until the next `open`. A container's mounts stay
  /// what they are, whatever happens to their paths.
  [[nodiscard]] Result<Sources> open_once();
  /// At the end of a connection.
  void close();
  // As of the last `open`:
  [[nodiscard]] const std::map<size_t, Error>& left_out() const { return left_out_; }
  [[nodiscard]] bool complete() const { return left_out_.empty(); }
  /// Whether writes may have been left out.
  [[nodiscard]] bool behind() const;
  /// An item is not at its path.
  [[nodiscard]] bool displaced() const { return displaced_; }
  /// An item holds back the others.
  [[nodiscard]] bool held() const { return held_; }
  [[nodiscard]] const std::string& content_flaw() const { return content_flaw_; }

  std::vector<Copy> capture;  ///< this host's records, as of the last capture
  std::vector<Copy> theirs;   ///< the standby's; empty until it has greeted
  /// Only during a connection. Their manifests are what the standby has.
  std::vector<TrackerHold> trackers;
  std::vector<ItemWatch> watches;
  SetWriters writers;

 private:
  [[nodiscard]] Result<Content> open_item(size_t index, bool checks);
  [[nodiscard]] Status check_sendable(size_t index, const Root& root);
  [[nodiscard]] bool unused_since_crash(size_t index);
  [[nodiscard]] bool holds_back(size_t index);

  const Assignment& job_;
  std::vector<std::string> unreadable_;  ///< a path
  std::vector<Source> shared_;
  std::map<size_t, Error> left_out_;
  std::string content_flaw_;
  bool displaced_ = false;
  bool held_ = false;
};

}  // namespace kith::copier
