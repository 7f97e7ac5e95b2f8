#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/context.h"
#include "state/backup.h"

namespace kith {

// What the APIs are told. cluster/cluster.h describes each answer.

class Peers;

namespace query {

[[nodiscard]] StatusReport status(const Context& ctx, const Peers& peers, Now now);
[[nodiscard]] std::vector<NodeEntry> nodes(const Context& ctx, Now now);
[[nodiscard]] std::vector<ServiceEntry> services(const Context& ctx);
[[nodiscard]] std::vector<DataEntry> data(const Context& ctx, DataKind kind);
[[nodiscard]] std::optional<TaskRecord> task(const Context& ctx, const std::string& id);
/// `lost`: also those that a dead host ran.
[[nodiscard]] std::vector<TaskRecord> tasks(const Context& ctx, bool lost);
[[nodiscard]] std::vector<TaskRecord> history(const Context& ctx);
[[nodiscard]] Result<Explanation> explain(const Context& ctx, const SlotKey& slot);
[[nodiscard]] std::vector<ConflictEntry> conflicts(const Context& ctx);
[[nodiscard]] BackupSnapshot backup(const Context& ctx);

}  // namespace query

}  // namespace kith
