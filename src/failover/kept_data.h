#pragma once

// Which copies are only kept, why, and which of them a prune may remove: docs/guides/kept-data.md.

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

/// A primary copy on a host that has answered just now.
struct CopySource {
  StorageItem item;
  std::string host = {};  ///< its name
  uint64_t seed = 0;
  uint64_t generation = 0;
  Lineage lineage = {};  ///< not sent to other processes
  NodeId node = {};
};
using CopySources = std::multimap<StorageItem, CopySource>;

/// Asks whether a primary has each file of one host's copy.
struct CopyComparison {
  StorageItem item;
  NodeId source = {};
  std::string source_name = {};
};
/// For each copy of one host that was compared: what its primary lacks, or why that is not known.
/// Empty: the primary has every file, in the same version.
using Differences = std::map<StorageItem, std::string>;
/// Such a text, for a host that has failed to do its part. kNotFound: it lacks the route.
/// kConflict: it lacks the data.
[[nodiscard]] std::string not_compared(const std::string& host, const Error& error);

/// Stands for the item's standby copy in a StorageQuestion, since only its host knows the path.
[[nodiscard]] StorageItem standby_alias(const StorageItem& item);

/// Those of all hosts but `except`.
[[nodiscard]] CopySources copy_sources(
    const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records,
    const std::map<NodeId, StorageAnswer>& answers, const NodeId& except = {});
/// With the primary that a standby or closed copy was last updated from. The error says why there
/// is none.
[[nodiscard]] Result<CopyComparison> comparison_for(const CopySources& sources,
                                                    const StorageItem& item, const Copy& own);
/// Why a standby or closed copy may have files that exist nowhere else. Empty if it has none.
[[nodiscard]] std::string why_copy_is_needed(const CopySources& sources, const Differences& found,
                                             const StorageItem& item, const Copy& own);

/// Kept data that has only the files which differ takes the others from its host's copy of the
/// item. Empty if none of `kept` does.
[[nodiscard]] std::string why_kept_data_needs(const StorageItem& item,
                                              std::span<const KeptCopy> kept);

/// Kept data on the host of `theirs` that a start there would damage, because it still shares files
/// with the copy of one of these ordered items. One that lacks room comes first. Null if none does.
[[nodiscard]] const KeptCopy* kept_before_move(const CopiesDoc& theirs,
                                               std::span<const StorageItem> items);
/// The same as a clause, with the fix; empty if there is none.
[[nodiscard]] std::string why_move_waits(const CopiesDoc& theirs,
                                         std::span<const StorageItem> items);

/// For VolumeCopy::in_set.
[[nodiscard]] std::set<StorageItem> items_in_sets(const StoragePlan& plan);

[[nodiscard]] const char* kept_reason(const KeptCopy& kept);
/// Null unless it is kept data: nothing uses or updates it, and kith can delete it.
[[nodiscard]] const char* kept_reason(const VolumeCopy& copy);

struct PruneView {
  std::vector<VolumeCopy> copies;  ///< of all hosts, with sizes
  CopySources sources = {};
  std::map<NodeId, Differences> compared = {};
  std::vector<std::string> unseen = {};  ///< the names of the hosts that have not answered
  std::set<std::string> named = {};      ///< the user gives these up, whatever they hold
  /// The names that the user has seen listed for removal. None: nobody was asked yet.
  std::optional<std::set<std::string>> agreed = {};
};

struct PruneVerdict {
  VolumeCopy copy;
  std::string stays;  ///< why; empty: it is to be removed
};

/// By their hosts, the copies whose verdicts depend on PruneView::compared.
[[nodiscard]] std::map<NodeId, std::vector<CopyComparison>> comparisons_for(const PruneView& view);
/// One verdict for each piece of kept data. The definitions of projects come last.
[[nodiscard]] std::vector<PruneVerdict> plan_prune(const PruneView& view);

}  // namespace kith
