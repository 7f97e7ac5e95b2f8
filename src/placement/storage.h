#pragma once

// Where storage lets each slot run: docs/design/storage.md. A pure function, whose result is an
// input of `assign`.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "placement/view.h"
#include "state/storage.h"

namespace kith {

struct StorageView {
  /// A node of the roster, or one that was removed and is remembered.
  struct Host {
    NodeId id;
    const NodeView* node = nullptr;   ///< null: it was removed
    const StorageDoc* doc = nullptr;  ///< null: nothing is remembered
    bool reports = true;              ///< false: its agent is too old to report storage
  };
  /// A task that is present, also on a host that is down.
  struct Task {
    uint32_t slot = 0;
    NodeId node;
    bool running = false;
    Term term = 0;
  };
  /// A service with needs, or one whose namespaces another joins.
  struct Service {
    const ServiceDoc* doc = nullptr;
    const StorageNeeds* needs = nullptr;
    std::map<NodeId, const StorageReport*> reports = {};
    std::vector<Task> tasks = {};
    std::vector<std::pair<uint32_t, NodeId>> refusals = {};  ///< slots, and who cannot run them
  };
  std::vector<Host> hosts;        ///< ordered by id
  std::vector<Service> services;  ///< ordered by (created, id)
  /// For an edit or a preview: a missing report is not waited for, and a slot without a home gets
  /// choices instead of a home.
  bool drafting = false;
};

/// Why a task cannot start, for people. It begins with what it waits for.
struct StorageWait {
  std::string text;
  bool checking = false;  ///< only for hosts' reports, which take moments
  /// The volumes of which a person has to choose a copy; hosts measure those.
  std::vector<StorageItem> copies = {};
  explicit operator bool() const { return !text.empty(); }
};

/// A slot of a pinned service.
struct SlotStorage {
  NodeId home;             ///< none: any of `choices`
  bool tentative = false;  ///< it has not run yet, so its home may still change
  /// Of the tentative slot that decides its group's host, unless the data does: the hosts that
  /// would do.
  std::vector<NodeId> choices = {};
  StorageWait waits = {};
  std::string reason = {};  ///< why there: `volume db is there`
};

struct ServiceStorage {
  StorageLimits limits;
  bool own_copies = false;                ///< each host has its own copy of what all slots mount
  std::map<uint32_t, SlotStorage> slots;  ///< of a pinned service; the rest is of the others
  std::vector<NodeId> startable;          ///< `limits.hosts` without those that may yet say no
  std::map<NodeId, std::string> lacks;    ///< why not on the other hosts
  bool sent = false;  ///< `kith move` has chosen its host, and it has not run there yet
  StorageWait waits;  ///< if no host that is up can start it
  std::string reason;

  /// Whether a task of the slot may start there now.
  [[nodiscard]] bool allows(uint32_t slot, const NodeId& node) const;
  [[nodiscard]] const StorageWait& wait_of(uint32_t slot) const;
};

struct StoragePlan {
  std::map<std::string, ServiceStorage, std::less<>> services;
  /// Slots that run on one host. Index 0 stands for every slot of a service that is not pinned.
  std::vector<std::vector<SlotKey>> groups;

  /// Null: storage has no say in this service.
  [[nodiscard]] const ServiceStorage* find(std::string_view service) const;
  /// Empty if the slot is in none.
  [[nodiscard]] std::vector<SlotKey> group_of(const SlotKey& slot) const;
  /// The document as `assign` is to see it.
  [[nodiscard]] ServiceDoc limited(ServiceDoc doc) const;
};

/// Equal views give equal plans.
[[nodiscard]] StoragePlan plan_storage(const StorageView& view);

/// `1.2 GB`
[[nodiscard]] std::string size_text(int64_t bytes);

}  // namespace kith
