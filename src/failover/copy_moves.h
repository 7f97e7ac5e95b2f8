#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "failover/storage.h"

namespace kith {

/// What a user asks of `kith move`.
struct MoveWish {
  SlotKey slot;
  NodeId to;  ///< a host that is up
  bool no_copy = false;
  std::vector<StorageItem> binds = {};  ///< folders that are to go too
  std::set<std::string> leaves = {};    ///< as in TransferDoc
};

/// How the slot's data gets to the other host. Nothing: a change of its home is all that it takes.
/// `plan` is that of `view`. An error says why it may not move, and what to do.
[[nodiscard]] Result<std::optional<TransferDoc>> plan_transfer(const StorageView& view,
                                                               const StoragePlan& plan,
                                                               const MoveWish& wish);

/// What a move takes out of use, because its target lacks it, or may overwrite.
struct DiscardedWrites {
  std::string text;  ///< whole sentences, which name the data and its host
  /// The newer data has standby copies, its host is up, and the target is not a whole standby.
  bool rollback = false;
  std::vector<StorageItem> items = {};
  bool second_writer = false;  ///< an unreachable host may still write to its shared storage
  /// For a move without a transfer: each service that it concerns, and the host with those writes.
  std::map<std::string, NodeId> services = {};
};
/// Nothing if the move takes every write along, or would be refused. Only the anonymous volumes of
/// `services` count, since `view` lacks a service that has nothing else.
[[nodiscard]] std::optional<DiscardedWrites> discarded_writes(
    const StorageView& view, const StoragePlan& plan, const MoveWish& wish,
    std::span<const ServiceDoc> services = {});

/// False if it runs alone already, or if every host is up and can store its records.
[[nodiscard]] bool may_need_alone_start(const StorageView& view, const CopySet& set);
/// The promotion that `kith start --alone` begins with. Nothing: the set has no copies.
[[nodiscard]] Result<std::optional<TransferDoc>> plan_alone_start(const StorageView& view,
                                                                  const StoragePlan& plan,
                                                                  const SlotKey& slot,
                                                                  const NodeId& host);

}  // namespace kith
