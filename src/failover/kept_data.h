#pragma once

// Which copies are only kept, why, and which of them a prune may remove: docs/guides/set-aside.md.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "failover/storage.h"

namespace kith {

/// A volume, or a folder that services write to, on one host.
struct VolumeCopy {
  StorageItem item;
  NodeId node;
  std::string host;
  std::string silent;  ///< why the host was not asked; empty: `facts` are fresh
  bool removed = false;
  StorageFacts facts = {};
  bool last_used = false;  ///< a task last started on this copy, of several
  std::vector<std::string> services = {};
  std::vector<std::string> containers = {};
  /// `primary`, `standby`, `incomplete`, `old` or `kept`; empty for a volume that kith has not
  /// copied.
  std::string role = {};
  std::optional<Duration> lag = {};
  std::optional<KeptCopy> kept = {};  ///< `item` has its name
  WallTime verified = {};
  std::vector<std::string> projects = {};  ///< see VolumeRow
  std::optional<Copy> record = {};         ///< as its host has published it
  bool in_set = false;                     ///< a set has the item, or is about to
  bool written = false;                    ///< a task has run on it

  /// It lies outside Docker's volumes, and the copier deletes it.
  [[nodiscard]] bool of_copier() const { return kept || role == "standby" || role == "incomplete"; }
  /// Without the ID of a KeptCopy.
  [[nodiscard]] const StorageItem& origin() const { return kept ? kept->item : item; }
};

/// A primary copy, as its host has found it just now.
struct CopySource {
  StorageItem item;
  std::string host = {};  ///< its name
  uint64_t seed = 0;
  uint64_t generation = 0;
  bool has_data = false;
  int64_t bytes = -1;  ///< -1: it was not measured in full
  WallTime modified = {};
  Lineage lineage = {};  ///< not sent to other processes
  uint64_t content = 0;  ///< see Copy
};

/// Stands for the item's standby copy in a StorageQuestion, since only its host knows the path. An
/// agent before 0.6.0 finds nothing there.
[[nodiscard]] StorageItem standby_alias(const StorageItem& item);

/// Those of all hosts but `except`. Other data may have taken the name of a primary copy, so its
/// host has to confirm it by answering for the `standby_alias` too.
[[nodiscard]] std::vector<CopySource> copy_sources(
    const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records,
    const std::map<NodeId, StorageAnswer>& answers, const NodeId& except = {});
/// Why a standby or closed copy may be the only or the newest one. Empty if it is neither.
/// `bytes` and `written`: of its files.
[[nodiscard]] std::string why_copy_is_needed(std::span<const CopySource> sources,
                                             const StorageItem& item, const Copy& own,
                                             int64_t bytes, WallTime written);

/// Kept data that has only the files which differ takes the others from its host's copy of the
/// item. Empty if none of `kept` does.
[[nodiscard]] std::string why_kept_data_needs(const StorageItem& item,
                                              std::span<const KeptCopy> kept);

/// For VolumeCopy::in_set.
[[nodiscard]] std::set<StorageItem> items_in_sets(const StoragePlan& plan);

[[nodiscard]] const char* kept_reason(const KeptCopy& kept);
/// Null unless it is kept data: nothing uses or updates it, and kith can delete it.
[[nodiscard]] const char* kept_reason(const VolumeCopy& copy);

struct PruneView {
  std::vector<VolumeCopy> copies;  ///< of all hosts, with sizes
  std::vector<CopySource> sources = {};
  std::vector<std::string> unseen = {};  ///< the names of the hosts that have not answered
  std::set<std::string> named = {};      ///< the user gives these up, whatever they hold
  /// The names that the user has seen listed for removal. None: nobody was asked yet.
  std::optional<std::set<std::string>> agreed = {};
};

struct PruneVerdict {
  VolumeCopy copy;
  std::string stays;  ///< why; empty: it is to be removed
};

/// One verdict for each piece of kept data. The definitions of projects come last.
[[nodiscard]] std::vector<PruneVerdict> plan_prune(const PruneView& view);

}  // namespace kith
