#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "report/entries.h"

namespace kith {

class ClusterCopies;
class HostEvidence;
struct CopyComparison;
struct DiskUse;
struct FailoverInput;

/// The cluster's storage as the API sees it; the agent implements it. Callbacks never come from
/// within the call.
class ClusterStorage {
 public:
  virtual ~ClusterStorage() = default;

  [[nodiscard]] virtual ClusterCopies& copies() = 0;
  [[nodiscard]] virtual HostEvidence& evidence() = 0;
  /// Looks at this host. kUnavailable: it has no engine, or that does not answer.
  virtual void probe(StorageQuestion question, std::function<void(Result<StorageAnswer>)> done) = 0;
  /// Compares copies of this host with their primaries, file by file. Gives their `Differences`.
  virtual void compare_copies(std::vector<CopyComparison> wanted,
                              std::function<void(std::map<StorageItem, std::string>)> done) = 0;
  /// The primary's part of that, for one piece of the other host's list. Gives JSON for that host.
  virtual void match_files(const StorageItem& item, Bytes piece,
                           std::function<void(Result<std::string>)> done) = 0;
  /// What services with these specs name.
  [[nodiscard]] virtual std::vector<StorageItem> items_of(
      std::span<const std::string> specs) const = 0;
  /// See Node::preview.
  [[nodiscard]] virtual Result<std::vector<ServicePreview>> preview(
      std::span<const std::string> specs, const StorageSurvey& survey) = 0;
  /// What the cluster remembers of each host, also of those that were removed.
  [[nodiscard]] virtual std::map<NodeId, std::shared_ptr<const StorageDoc>> remembered() const = 0;
  /// The services that name each item.
  [[nodiscard]] virtual std::map<StorageItem, std::set<std::string>> users() const = 0;
  virtual void forget(const NodeId& node, const StorageItem& item,
                      std::function<void(Status)> done) = 0;
  /// The other slots that `move_slot` would move with this one. Nothing if its new host has to take
  /// the request, because it moves without a change of its home.
  [[nodiscard]] virtual std::optional<std::vector<SlotKey>> moved_with(
      const SlotKey& slot) const = 0;
  /// Whether a move there would copy anonymous volumes, or be refused because it cannot.
  [[nodiscard]] virtual bool carries_volumes(const SlotKey& slot, const NodeId& to) const = 0;
  [[nodiscard]] virtual FailoverInput placement() const = 0;
  /// This host's, as far as they can be measured.
  [[nodiscard]] virtual std::vector<DiskUse> disks() const = 0;
  /// Deletes the overwritten version that this host keeps.
  virtual void dismiss(const ConflictEntry& conflict) = 0;
};

}  // namespace kith
