#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "base/ipv4.h"
#include "state/records.h"

namespace kith {

/// One container on one overlay network: what packets need of its record, which is thousands of
/// times a change, and so without a string.
struct Attached {
  uint64_t network = 0;    ///< stable_hash of its id
  uint64_t service = 0;    ///< likewise; 0: of none
  uint64_t container = 0;  ///< likewise, of the task or the standalone container
  Ipv4 address;
  Mac mac;
  bool running = false;
  bool healthy = false;      ///< runs, and its health check, if it has one, passes
  bool checked = false;      ///< it has a health check
  bool stopping = false;     ///< told to stop, or about to be
  bool starting = false;     ///< runs, and awaits its first passed health check
  bool unconfirmed = false;  ///< see HostRecords::unconfirmed
  Instant since{};           ///< when it was first seen healthy here
};

/// What one host says that it runs, until it says something else: equal pointers are equal records.
struct HostRecords {
  using Tasks = std::vector<std::shared_ptr<const TaskRecord>>;
  using Containers = std::vector<std::shared_ptr<const ContainerRecord>>;
  Tasks tasks;                         ///< by id; some ended
  Containers containers;               ///< by id
  std::vector<Attached> attached;      ///< by address
  std::vector<Instant> healthy_since;  ///< of each task; kNever: it is not
  /// Ids of tasks that the host reported before it was lost, and not since its agent started again.
  /// It may have rebooted in between.
  std::set<std::string> unconfirmed;

  [[nodiscard]] bool empty() const { return tasks.empty() && containers.empty(); }
};
using RecordsByHost = std::map<NodeId, std::shared_ptr<const HostRecords>>;

/// `before`: what the host said until now; null: nothing. Both are in order.
[[nodiscard]] std::shared_ptr<const HostRecords> host_records(
    HostRecords::Tasks tasks, HostRecords::Containers containers, const HostRecords* before,
    Instant now, std::set<std::string> unconfirmed = {});

}  // namespace kith
