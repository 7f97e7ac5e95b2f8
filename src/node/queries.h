#pragma once

#include <optional>
#include <string>
#include <vector>

#include "node/context.h"
#include "state/backup.h"

namespace kith {

// What the APIs are told. cluster/cluster.h describes each answer.

class Peers;
class ServiceIndex;

namespace query {

[[nodiscard]] StatusReport status(const Context& ctx, const Peers& peers, Now now);
[[nodiscard]] std::vector<NodeEntry> nodes(const Context& ctx, Now now);
[[nodiscard]] std::vector<ServiceEntry> services(const Context& ctx, ServiceIndex& index);
[[nodiscard]] std::vector<ServiceEntry> services_matching(const Context& ctx, ServiceIndex& index,
                                                          std::string_view key);
[[nodiscard]] std::vector<DataEntry> data(const Context& ctx, DataKind kind,
                                          std::string_view key = {});
[[nodiscard]] std::optional<TaskRecord> task(const Context& ctx, const std::string& id);
/// `lost`: also those that a dead host ran. `only`: the name of a service; empty: all.
[[nodiscard]] std::vector<TaskRecord> tasks(const Context& ctx, bool lost,
                                            const std::string& only = {});
[[nodiscard]] std::vector<TaskRecord> history(const Context& ctx, const std::string& only = {});
[[nodiscard]] std::vector<TaskRecord> tasks_matching(const Context& ctx, const TaskTest& wanted);
[[nodiscard]] Result<Explanation> explain(const Context& ctx, const SlotKey& slot);
[[nodiscard]] std::vector<ConflictEntry> conflicts(const Context& ctx);
[[nodiscard]] BackupSnapshot backup(const Context& ctx);

}  // namespace query

}  // namespace kith
