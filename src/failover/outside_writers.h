#pragma once

// Whether a container that kith does not run endangers a service's data.

#include <set>
#include <span>
#include <string>
#include <vector>

#include "failover/reason.h"
#include "failover/storage.h"

namespace kith {

/// A service that is deployed, or is about to be.
struct DataOwner {
  std::string name;
  std::string stack;
  std::string image;
  std::vector<StorageItem> writes;
  std::set<NodeId> hosts;  ///< whose copies of those it uses
};

[[nodiscard]] DataOwner data_owner(const ServiceSpec& spec, std::span<const StorageNeed> needs,
                                   std::set<NodeId> hosts);
/// The deployed services that write to storage, stopped ones included.
[[nodiscard]] std::vector<DataOwner> data_owners(const StorageView& view, const StoragePlan& plan);

/// What one host has answered.
struct SurveyedHost {
  NodeId id;
  std::string name;
  const StorageAnswer& answer;

  /// Shared storage is the same data on every host.
  [[nodiscard]] bool shares(const StorageItem& item) const;
};

/// Whether the container mounts the item, or a path in it, for writing.
[[nodiscard]] bool writes_into(const StorageUser& container, const StorageItem& item);

/// kOutsideWriter, kSecondInstance, kSecondWriter or none, about one item that `owner` writes.
[[nodiscard]] Reason judge_container(const StorageUser& container, const SurveyedHost& host,
                                     const DataOwner& owner, const StorageItem& item);
/// The worst reason of each container that has one.
[[nodiscard]] std::vector<Reason> outside_writers(const SurveyedHost& host,
                                                  std::span<const DataOwner> owners);
/// Different programs often share a folder on purpose. Two instances of one never should.
[[nodiscard]] bool is_second_instance(const Reason& reason);

}  // namespace kith
