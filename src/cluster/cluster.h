#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "base/result.h"
#include "io/stream.h"
#include "placement/view.h"
#include "report/entries.h"
#include "state/action_record.h"
#include "state/backup.h"
#include "state/data_doc.h"
#include "state/ingress.h"
#include "state/leave.h"
#include "state/network_doc.h"
#include "state/records.h"

namespace kith {

class ClusterStorage;
struct Operation;
enum class OperationSignal : uint8_t;

/// All that a public route may read. An unauthenticated client gets it through PublicView.
class ClusterReader {
 public:
  virtual ~ClusterReader() = default;

  [[nodiscard]] virtual StatusReport status() const = 0;
  /// Ordered by name, then id.
  [[nodiscard]] virtual std::vector<NodeEntry> nodes() const = 0;
  /// Ordered by name.
  [[nodiscard]] virtual std::vector<ServiceEntry> services() const = 0;
  /// Every copy that is not hidden, what became of the last ones, and one task in state pending,
  /// with the reason in `error`, for every slot that has no copy. Ordered by (slot, created
  /// descending).
  [[nodiscard]] virtual std::vector<TaskRecord> tasks() const = 0;
  /// The same as Swarm shows them: what a dead host ran is there as it was last heard of, to be
  /// shut down; and of a slot with more than kMaxHistory tasks, the eldest that have ended are left
  /// out.
  [[nodiscard]] virtual std::vector<TaskRecord> history() const = 0;
  // For a route about one object. Each gives a part of the list above that has all that was asked
  // for, and perhaps more. The agent's take no longer in a cluster with more services.
  /// Those that `key` may mean, as an id, a name or the beginning of an id.
  [[nodiscard]] virtual std::vector<ServiceEntry> services_matching(
      std::string_view /*key*/) const {
    return services();
  }
  /// By the service's name; empty: all.
  [[nodiscard]] virtual std::vector<TaskRecord> service_tasks(const std::string&) const {
    return tasks();
  }
  [[nodiscard]] virtual std::vector<TaskRecord> service_history(const std::string&) const {
    return history();
  }

  [[nodiscard]] virtual Result<Explanation> explain(const SlotKey& slot) const = 0;
  [[nodiscard]] virtual std::vector<ConflictEntry> conflicts() const = 0;
  /// `network`: its name; empty: all of them. kNotFound: there is no such network.
  [[nodiscard]] virtual Result<NameReport> name(std::string_view name,
                                                std::string_view network) const = 0;

  /// What would make the load even, in order; of services that are left alone too.
  [[nodiscard]] virtual std::vector<MoveEntry> planned_moves() const = 0;

  /// The primary first.
  [[nodiscard]] virtual std::vector<KeyEntry> keys() const = 0;
};

/// The cluster as the APIs see it; the agent implements it. Everything is on the loop's thread.
/// Reads are of this node's view at this moment. An edit's callback comes once it is on this node's
/// disk (or was refused), never from within the call.
class Cluster : public ClusterReader {
 public:
  [[nodiscard]] virtual NodeId self() const = 0;
  /// By its whole id; also one that is hidden because its host is dead.
  [[nodiscard]] virtual std::optional<TaskRecord> task(const std::string& id) const = 0;

  /// Of `tasks`, at least those that have a record and pass the test. It copies no others.
  [[nodiscard]] virtual std::vector<TaskRecord> tasks_matching(const TaskTest&) const {
    return tasks();
  }
  /// As `services_matching`.
  [[nodiscard]] virtual std::vector<DataEntry> data_matching(DataKind kind,
                                                             std::string_view /*key*/) const {
    return data(kind);
  }

  using Created = std::function<void(Result<std::string>)>;  ///< the new object's Docker id
  using Done = std::function<void(Status)>;
  /// `spec_json` was validated and normalised. kConflict: the name is taken.
  virtual void create_service(std::string spec_json, Created done) = 0;
  /// kConflict: `expected_index` is not the current Version.Index any more. With `rollback`,
  /// `spec_json` is ignored and spec and previous spec change places.
  virtual void update_service(std::string_view id, uint64_t expected_index, std::string spec_json,
                              bool rollback, Done done) = 0;
  virtual void remove_service(std::string_view id, Done done) = 0;
  /// Another home of a slot with storage; any other slot is taken over by this node, `to`.
  virtual void move_slot(const SlotKey& slot, const NodeId& to, Done done) = 0;
  /// Ordered by name.
  [[nodiscard]] virtual std::vector<DataEntry> data(DataKind kind) const = 0;
  /// `base64` and `templating`, as in DataDoc, were checked. kConflict: the name is taken.
  virtual void create_data(DataKind kind, std::string name,
                           std::map<std::string, std::string> labels, std::string base64,
                           std::string templating, Created done) = 0;
  /// Of what was made, only labels change.
  virtual void update_data(DataKind kind, std::string_view id, uint64_t expected_index,
                           std::map<std::string, std::string> labels, Done done) = 0;
  /// kInvalid, with the names: services use it.
  virtual void remove_data(DataKind kind, std::string_view id, Done done) = 0;
  /// See `action_records`. No event tells of a change.
  [[nodiscard]] virtual std::vector<ActionRecord> actions(std::string_view prefix) const = 0;
  /// Replaces this host's record.
  virtual void write_action(std::string name, std::string body, Done done) = 0;
  /// kNotFound: there is none.
  virtual void remove_action(std::string name, const NodeId& host, Done done) = 0;
  /// This host takes them on, all or none. Gives their IDs, with spaces between them. kConflict:
  /// another operation is in the way.
  virtual void begin_operations(std::vector<Operation> operations, Created done) = 0;
  /// To an operation of this host. It is not stored, so its sender watches the record.
  virtual void signal_operation(const std::string& id, OperationSignal signal) = 0;
  /// Ends the project's operations that have failed or whose owner is down, and removes its
  /// unreadable records. kNotFound: there is none.
  virtual void dismiss_operations(const std::string& project, Done done) = 0;
  [[nodiscard]] virtual OwnPorts own_ports() const = 0;
  /// Ordered by name.
  [[nodiscard]] virtual std::vector<NetworkEntry> networks() const = 0;
  /// kConflict: the name is taken. kInvalid, with both prefixes: the subnet is taken.
  virtual void create_network(NewNetwork network, Created done) = 0;
  /// Calls back when `networks` knows of the containers that this host's engine has by now.
  virtual void look_at_networks(std::function<void()> done) = 0;
  /// Tests the paths to the other hosts now. `status` shows them as `testing` until that is done.
  virtual void test_paths() {}
  /// kInvalid, with the names: services or containers use it.
  virtual void remove_network(std::string_view id, Done done) = 0;
  /// What becomes of each if all are made in this order, as far as one can tell. Nothing changes.
  [[nodiscard]] virtual std::vector<Status> rehearse(std::vector<StackEdit> edits) = 0;
  /// For a container that this host's engine is about to make: once the networks are here.
  using Attached = std::function<void(Result<std::vector<Attachment>>)>;
  virtual void attach(std::vector<AttachWish> wishes, Attached done) = 0;
  virtual void update_node(const NodeId& node, uint64_t expected_index, Availability availability,
                           std::map<std::string, std::string> labels, Done done) = 0;
  /// Forgets a node. kConflict unless it is dead or has left, or with `ban`: then its identity is
  /// refused from now on, and the cluster's key rotated without it.
  virtual void remove_node(const NodeId& node, bool ban, Done done) = 0;

  /// Each gives the id of the key it is about. `key`: 32 bytes in base64; empty: a fresh one.
  virtual void add_key(std::string_view key, Created done) = 0;
  /// kConflict, with the names: nodes that are here lack it.
  virtual void use_key(std::string_view id, bool force, Created done) = 0;
  /// kConflict: it is the primary; or, with the names, rostered nodes may have no newer one.
  virtual void remove_key(std::string_view id, bool force, Created done) = 0;
  /// Adds a fresh key, makes it the primary once all who are here have it, and removes the others
  /// once all nodes use it. Done when the first step is.
  virtual void rotate_keys(Created done) = 0;
  /// Every document that people asked for.
  [[nodiscard]] virtual BackupSnapshot backup() const = 0;
  /// The keys that may open a backup. The first encrypts new ones.
  [[nodiscard]] virtual std::vector<ClusterKey> backup_keys() const = 0;
  struct RestoreChoice {
    bool dry_run = false;
    bool force = false;  ///< over what was edited since
    bool skip_unreadable = false;
    bool replace = false;  ///< see RestoreDocuments
  };
  /// Puts a backup's documents back, all or none; gives what became of each, a line each.
  /// kConflict, a line each: what was edited since.
  virtual void restore(Backup contents, const RestoreChoice& choice, Created done) = 0;
  /// Says goodbye and ends the agent. kConflict: it does so already, or, unless `force`, kClean
  /// would take what no other host in reach knows. Another failure: it left, but not all was
  /// cleaned up.
  virtual void leave(Leave how, bool force, Done done) = 0;

  using EventSink = std::function<void(const ClusterEvent&)>;
  /// Destroying the subscription ends it. What an event tells of shows in `nodes` and `tasks`
  /// already, unless it has changed again.
  class Subscription {
   public:
    virtual ~Subscription() = default;
  };
  [[nodiscard]] virtual std::unique_ptr<Subscription> subscribe(EventSink sink) = 0;
  /// The newest kMaxRecentEvents, oldest first.
  [[nodiscard]] virtual std::vector<ClusterEvent> recent_events() const = 0;

  /// `request`: a UnitRequest. Gives the plan. `done` may be called from within the call.
  virtual void protect_host(const std::string& /*request*/, const Created& done) {
    done(fail(ErrorCode::kInvalid, "this host runs no containers. Run that on a Docker host"));
  }

  /// `request`: an protected_host::RehearsalRequest. Gives this host's verdicts, in the same way.
  virtual void rehearse(const std::string& /*request*/, const Created& done) {
    done(fail(ErrorCode::kInvalid, "this host runs no containers"));
  }

  /// Null: there is none to ask.
  [[nodiscard]] virtual ClusterStorage* storage() { return nullptr; }

  /// Path of this API's own socket.
  [[nodiscard]] virtual std::string api_socket() const = 0;
  /// Path of the local engine's socket; empty for a witness.
  [[nodiscard]] virtual std::string engine_socket() const = 0;
  /// A stream to another node's API, as if to its socket. kUnavailable: it is not here. What
  /// becomes of it later shows as the stream's end.
  [[nodiscard]] virtual Result<ByteStream> reach(const NodeId& node) = 0;
  /// Brings an image to this host's engine as that of `from` has it; `told` as it comes, and not at
  /// all if it is there already.
  virtual void fetch_image(const std::string& image, const NodeId& from,
                           std::function<void(uint32_t percent)> told, Done done) = 0;
};

constexpr size_t kMaxRecentEvents = 1024;

}  // namespace kith
