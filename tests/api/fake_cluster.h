#pragma once

#include <list>
#include <map>
#include <string>
#include <vector>

#include "cluster/cluster.h"
#include "io/loop.h"

namespace kith::test {

/// A cluster in memory for the APIs to talk to: three nodes, edits take effect at once, and each
/// `step()` takes every task one state further.
class FakeCluster : public Cluster {
 public:
  explicit FakeCluster(Loop& loop, std::string engine_socket = {});

  /// Moves tasks towards what is wanted of them.
  void step();
  void emit(ClusterEvent event);
  NodeEntry& node(size_t index) { return nodes_.at(index); }
  ServiceEntry& service(const std::string& name) { return services_.at(name); }
  std::vector<TaskRecord>& raw_tasks() { return tasks_; }
  [[nodiscard]] size_t subscribers() const { return sinks_.size(); }
  bool left = false;
  bool fail_tasks = false;  ///< new tasks are rejected instead of starting
  std::vector<std::pair<SlotKey, NodeId>> moved;
  std::vector<ConflictEntry> lost;
  std::map<std::string, std::string> refused;  ///< networks and services that a rehearsal refuses
  std::optional<Explanation> explanation;      ///< of every slot
  BackupSnapshot snapshot;
  std::vector<KeyEntry> ring;
  std::map<NodeId, std::function<void(ByteStream)>> doors;  ///< to other nodes' APIs

  StatusReport status() const override;
  NodeId self() const override { return nodes_.front().view.id; }
  std::vector<NodeEntry> nodes() const override { return nodes_; }
  std::vector<ServiceEntry> services() const override;
  std::optional<TaskRecord> task(const std::string& id) const override;
  std::vector<TaskRecord> tasks() const override;
  std::vector<TaskRecord> history() const override { return tasks(); }
  Result<Explanation> explain(const SlotKey& slot) const override;
  std::vector<ConflictEntry> conflicts() const override { return lost; }
  std::vector<MoveEntry> planned_moves() const override { return {{"web.2", "ant", "bee", false}}; }
  void move_slot(const SlotKey& slot, const NodeId& to, Done done) override;
  Result<NameReport> name(std::string_view name, std::string_view network) const override;
  void create_service(std::string spec_json, Created done) override;
  void update_service(std::string_view id, uint64_t expected_index, std::string spec_json,
                      bool rollback, Done done) override;
  void remove_service(std::string_view id, Done done) override;
  std::vector<DataEntry> data(DataKind kind) const override;
  void create_data(DataKind kind, std::string name, std::map<std::string, std::string> labels,
                   std::string base64, std::string templating, Created done) override;
  void update_data(DataKind kind, std::string_view id, uint64_t expected_index,
                   std::map<std::string, std::string> labels, Done done) override;
  void remove_data(DataKind kind, std::string_view id, Done done) override;
  std::vector<ActionRecord> actions(std::string_view prefix) const override;
  void write_action(std::string name, std::string body, Done done) override;
  void remove_action(std::string name, const NodeId& host, Done done) override;
  std::vector<ActionRecord> stored_actions;
  /// They stay at their first step.
  void begin_operations(std::vector<Operation> operations, Created done) override;
  void signal_operation(const std::string& id, OperationSignal signal) override {
    signals.emplace_back(id, signal);
  }
  void dismiss_operations(const std::string& project, Done done) override;
  std::vector<std::pair<std::string, OperationSignal>> signals;
  OwnPorts own_ports() const override { return {7117, 7119}; }
  std::vector<NetworkEntry> networks() const override { return networks_; }
  void create_network(NewNetwork network, Created done) override;
  void look_at_networks(std::function<void()> done) override { loop_.post(std::move(done)); }
  void remove_network(std::string_view id, Done done) override;
  using Cluster::rehearse;
  std::vector<Status> rehearse(std::vector<StackEdit> edits) override;
  /// Gives each the same address, of the slice of index 1.
  void attach(std::vector<AttachWish> wishes, Attached done) override;
  void update_node(const NodeId& node, uint64_t expected_index, Availability availability,
                   std::map<std::string, std::string> labels, Done done) override;
  void remove_node(const NodeId& node, bool ban, Done done) override;
  std::vector<KeyEntry> keys() const override { return ring; }
  void add_key(std::string_view key, Created done) override;
  void use_key(std::string_view id, bool force, Created done) override;
  void remove_key(std::string_view id, bool force, Created done) override;
  void rotate_keys(Created done) override { add_key("rotated", std::move(done)); }
  BackupSnapshot backup() const override { return snapshot; }
  std::vector<ClusterKey> backup_keys() const override { return {ClusterKey{}}; }
  void restore(Backup contents, const RestoreChoice& choice, Created done) override;
  void leave(Leave how, bool force, Done done) override;
  std::unique_ptr<Subscription> subscribe(EventSink sink) override;
  std::vector<ClusterEvent> recent_events() const override { return recent_; }
  std::string api_socket() const override { return "/run/kith/docker.sock"; }
  std::string engine_socket() const override { return engine_socket_; }
  Result<ByteStream> reach(const NodeId& node) override;
  void fetch_image(const std::string& image, const NodeId& from,
                   std::function<void(uint32_t percent)> told, Done done) override;
  std::vector<std::string> fetched;  ///< `IMAGE from NODE`

 private:
  std::map<std::string, DataEntry> data_;
  std::vector<NetworkEntry> networks_;
  class Ticket;
  ServiceEntry* by_id(std::string_view id);
  void note(const std::string& type, const std::string& action, const std::string& id,
            const std::string& name);
  void place(const ServiceEntry& service);
  void store(const Operation& operation);
  void interrupt(Operation operation, const std::string& why);
  void later(std::function<void()> call);

  Loop& loop_;
  std::string engine_socket_;
  std::vector<NodeEntry> nodes_;
  std::map<std::string, ServiceEntry> services_;
  std::vector<TaskRecord> tasks_;
  std::vector<ClusterEvent> recent_;
  std::list<EventSink> sinks_;
  uint64_t index_ = 10;
  uint64_t next_task_ = 0;
};

/// A node called `name` that is well, with an id made of `number`.
[[nodiscard]] NodeEntry make_node(uint8_t number, const std::string& name);
/// A running task of `service`.
[[nodiscard]] TaskRecord make_task(const ServiceDoc& service, uint32_t slot, const NodeId& node);
/// A document at generation 1.
[[nodiscard]] ServiceEntry make_service(const std::string& name, const std::string& spec_json);

}  // namespace kith::test
