#pragma once

// What each promotion of a copy has cost, as the promoted host has judged it:
// src/history/README.md. No decision depends on it.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/write_loss.h"
#include "state/storage.h"

namespace kith {

struct CopySet;

/// The name of each host's action record.
constexpr const char* kPromotionsAction = "promotions";

struct Promotion {
  uint64_t branch = 0;  ///< that it began, in WorkloadData::lead
  uint64_t parent = 0;  ///< the branch that the copy had followed
  NodeId from = {};
  int64_t at_ms = 0;
  WriteLoss loss = {};
  bool presumed = false;        ///< the bound holds only if `from` stopped when it fell silent
  bool on_copy = false;         ///< by `kith start --on-copy`
  bool outlived_agent = false;  ///< `from` still sent its writes after it fell silent
  bool operator==(const Promotion&) const = default;
};
/// A host's last one of each workload, which is a service or `UNIT/PROJECT`.
using Promotions = std::map<std::string, Promotion>;

/// Beyond the limit of an action record, it leaves out the oldest.
[[nodiscard]] std::string to_json(Promotions promotions);
/// Skips what it cannot read.
[[nodiscard]] Promotions promotions_in(const std::string& body);
[[nodiscard]] WriteLoss worst_loss(const Promotions& promotions);

struct WorkloadData {
  StorageItem lead;  ///< its lineage stands for all of `items`
  std::vector<StorageItem> items;
};
/// The workloads of a set, each with the items whose writes are its own.
[[nodiscard]] std::map<std::string, WorkloadData> workloads_of(const CopySet& set);

}  // namespace kith
