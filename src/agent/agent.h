#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "agent/agent_storage.h"
#include "agent/config.h"
#include "agent/host_checks.h"
#include "agent/host_tuning.h"
#include "api/api_server.h"
#include "cluster/cluster.h"
#include "engine/docker/docker_host.h"
#include "history/account.h"
#include "io/loop.h"
#include "io/resolver.h"
#include "io/stream.h"
#include "io/timer.h"
#include "io/udp.h"
#include "io/worker.h"
#include "node/node.h"
#include "overlay/nat/traffic_driver.h"
#include "overlay/vxlan/overlay_driver.h"
#include "overlay/vxlan/path_driver.h"
#include "store/persist.h"

namespace kith {

class AddressWatch;
class AgentCopies;
class AgentHistory;
class AgentInPlace;
class AgentLan;
class AgentMesh;
class AgentNames;
class LanBroadcasts;
class OperationCalls;
class ResetDriver;
class ClusterSocket;
class Dashboard;

/// The one place where a Node meets sockets, clocks, disk and Docker, all on one loop.
class Agent final : public Cluster, private ClusterAdmission {
 public:
  /// Opens everything that can be refused: data_dir, address, ports, sockets. The message of a
  /// fault names the thing and the mend. Nothing runs on Docker before run().
  [[nodiscard]] static Result<std::unique_ptr<Agent>> open(Loop& loop, const Config& config);
  ~Agent() override;

  /// Until a signal, a goodbye, or a reason to stop; empty if all is well.
  [[nodiscard]] std::string run();
  /// After run: it left, and nothing of this host's is to stay in data_dir.
  [[nodiscard]] bool left_clean() const { return tidied_ && node_->left_clean(); }
  /// Why it stopped: its sockets are bound to what this host is not any more. Start another.
  [[nodiscard]] bool address_changed() const { return address_changed_; }

  // Cluster
  [[nodiscard]] StatusReport status() const override;
  [[nodiscard]] NodeId self() const override;
  [[nodiscard]] std::vector<NodeEntry> nodes() const override;
  [[nodiscard]] std::vector<ServiceEntry> services() const override;
  [[nodiscard]] std::optional<TaskRecord> task(const std::string& id) const override;
  [[nodiscard]] std::vector<TaskRecord> tasks() const override;
  [[nodiscard]] std::vector<TaskRecord> history() const override;
  [[nodiscard]] std::vector<ServiceEntry> services_matching(std::string_view key) const override;
  [[nodiscard]] std::vector<TaskRecord> service_tasks(const std::string& service) const override;
  [[nodiscard]] std::vector<TaskRecord> service_history(const std::string& service) const override;
  [[nodiscard]] std::vector<TaskRecord> tasks_matching(const TaskTest& wanted) const override;
  [[nodiscard]] std::vector<DataEntry> data_matching(DataKind kind,
                                                     std::string_view key) const override;
  [[nodiscard]] Result<Explanation> explain(const SlotKey& slot) const override;
  [[nodiscard]] std::vector<ConflictEntry> conflicts() const override;
  [[nodiscard]] std::vector<MoveEntry> planned_moves() const override;
  void move_slot(const SlotKey& slot, const NodeId& to, Done done) override;
  [[nodiscard]] Result<NameReport> name(std::string_view name,
                                        std::string_view network) const override;
  void create_service(std::string spec_json, Created done) override;
  void update_service(std::string_view id, uint64_t expected_index, std::string spec_json,
                      bool rollback, Done done) override;
  void remove_service(std::string_view id, Done done) override;
  [[nodiscard]] std::vector<DataEntry> data(DataKind kind) const override;
  void create_data(DataKind kind, std::string name, std::map<std::string, std::string> labels,
                   std::string base64, std::string templating, Created done) override;
  void update_data(DataKind kind, std::string_view id, uint64_t expected_index,
                   std::map<std::string, std::string> labels, Done done) override;
  void remove_data(DataKind kind, std::string_view id, Done done) override;
  [[nodiscard]] std::vector<ActionRecord> actions(std::string_view prefix) const override;
  void write_action(std::string name, std::string body, Done done) override;
  void remove_action(std::string name, const NodeId& host, Done done) override;
  void begin_operations(std::vector<Operation> operations, Created done) override;
  void signal_operation(const std::string& id, OperationSignal signal) override;
  void dismiss_operations(const std::string& project, Done done) override;
  [[nodiscard]] OwnPorts own_ports() const override;
  [[nodiscard]] std::vector<NetworkEntry> networks() const override;
  void create_network(NewNetwork network, Created done) override;
  void look_at_networks(std::function<void()> done) override;
  void remove_network(std::string_view id, Done done) override;
  void test_paths() override { paths_->retest(); }
  [[nodiscard]] std::vector<Status> rehearse(std::vector<StackEdit> edits) override;
  void attach(std::vector<AttachWish> wishes, Attached done) override;
  void update_node(const NodeId& node, uint64_t expected_index, Availability availability,
                   std::map<std::string, std::string> labels, Done done) override;
  void remove_node(const NodeId& node, bool ban, Done done) override;
  [[nodiscard]] std::vector<KeyEntry> keys() const override;
  void add_key(std::string_view key, Created done) override;
  void use_key(std::string_view id, bool force, Created done) override;
  void remove_key(std::string_view id, bool force, Created done) override;
  void rotate_keys(Created done) override;
  [[nodiscard]] BackupSnapshot backup() const override;
  [[nodiscard]] std::vector<ClusterKey> backup_keys() const override;
  void restore(Backup contents, const RestoreChoice& choice, Created done) override;
  void leave(Leave how, bool force, Done done) override;
  [[nodiscard]] std::unique_ptr<Subscription> subscribe(EventSink sink) override;
  [[nodiscard]] std::vector<ClusterEvent> recent_events() const override;
  void protect_host(const std::string& request, const Created& done) override;
  void rehearse(const std::string& request, const Created& done) override;
  [[nodiscard]] ClusterStorage* storage() override { return storage_.get(); }
  [[nodiscard]] std::string api_socket() const override;
  [[nodiscard]] std::string engine_socket() const override;
  [[nodiscard]] Result<ByteStream> reach(const NodeId& node) override;
  void fetch_image(const std::string& image, const NodeId& from,
                   std::function<void(uint32_t percent)> told, Done done) override;

 private:
  struct Wire {
    Connecting connecting;
    ByteStream stream;
    std::vector<Bytes> waiting;  ///< written before it was connected
    bool tunnel = false;
  };
  /// This process's side of a tunnel.
  struct TunnelEnd {
    ByteStream stream;
    bool open = false;        ///< the other side has answered
    bool ended = false;       ///< it sends no more
    bool peer_ended = false;  ///< nor does the other side
  };
  /// Closed, and still writing.
  struct Lingering {
    Lingering(Loop& loop, std::function<void()> on_limit) : limit(loop, std::move(on_limit)) {}
    ByteStream stream;
    Timer limit;
    int turns = 0;  ///< of kLinger that it has yet
    bool written = false;
    bool ended = false;  ///< the peer's half, as far as it matters
  };
  class Sink;

  // ClusterAdmission
  [[nodiscard]] std::vector<RemovedNode> removed_nodes() const override;
  [[nodiscard]] Status invite(std::string_view token, std::string text, Duration ttl,
                              std::string_view witness_at) override;
  void invite_successor(std::string_view token, std::function<void(const Status&)> done) override;

  Agent(Loop& loop, const Config& config, std::string name, std::string address);
  Status start();
  Result<NodeSetup> set_up();
  void open_storage(const Identity& identity);
  void open_cluster_socket();

  /// The time of this wake-up, the Node told first if it comes late.
  Now wake();
  /// Has the Node look at what came, once what else waits was read.
  void soon();
  void turn();
  void carry_out();
  void finish();
  [[nodiscard]] bool tidies() const { return stop_reason_.empty() && !tasks_stay_; }
  void restart_at(const std::string& address);
  [[nodiscard]] std::string leftovers() const;
  void arm();

  void carry_out(const StreamOpen& open);
  void carry_out(StreamWrite& write);
  void carry_out(const StreamClose& close);
  void connect_to(uint64_t stream, const Endpoint& to);
  void attach(uint64_t stream, ByteStream bytes);
  void lost(uint64_t stream, const Error& why);
  void linger(ByteStream stream, bool drain, bool tunnel);
  void linger_on(uint64_t number);
  void lingered(uint64_t number, bool Lingering::*what);
  void forget_lingering(uint64_t number);
  // agent_tunnels.cc
  void carry_out(TunnelNews& news);
  void serve_tunnel(uint64_t stream);
  void read_tunnel(uint64_t stream);
  void tunnel_ended(uint64_t stream);
  void end_tunnel(uint64_t stream);
  [[nodiscard]] std::vector<ImagePeer> image_peers(const std::string& image);
  void save(Persist persist);
  void warn_of_keys() const;
  /// Makes the edit unless another device has a floating address that it names.
  void edit_service(const std::string& spec_json, Edit change, Created done);
  void report_paths(StatusReport& report) const;
  void publish(const ClusterEvent& event);
  void edit(Edit edit, Created done);

  Loop& loop_;
  Config config_;
  std::string name_;
  std::string address_;
  std::optional<Database> database_;
  std::string set_aside_;  ///< where a corrupt database went
  std::unique_ptr<Node> node_;
  NodeEffects effects_;
  Timer timer_;
  Timer tidying_;  ///< looks whether what is to go is gone
  Timer housekeeping_;
  HeapTrimmer heap_;
  HostChecks host_checks_;
  std::unique_ptr<AddressWatch> address_watch_;
  bool address_changed_ = false;
  Resolver resolver_;
  std::optional<UdpSocket> udp_;
  std::unique_ptr<LanBroadcasts> broadcasts_;  ///< null without discovery
  std::optional<Listener> listener_;
  std::map<uint64_t, Wire> wires_;
  std::map<uint64_t, TunnelEnd> tunnel_ends_;
  std::map<uint64_t, Lingering> lingering_;
  uint64_t next_lingering_ = 1;
  uint64_t next_accepted_ = 2;
  std::unique_ptr<GuardLink> guard_;
  std::unique_ptr<DockerHost> docker_;
  std::unique_ptr<AgentInPlace> in_place_;  ///< null on a witness
  std::unique_ptr<AgentHistory> history_;
  history::Start start_ = history::Start::kUnknown;
  std::unique_ptr<AgentCopies> copies_;
  std::unique_ptr<AgentStorage> storage_;
  std::unique_ptr<OverlayDriver> overlay_;
  std::unique_ptr<AgentNames> names_;
  std::unique_ptr<AgentLan> lan_;  ///< null on a witness
  std::unique_ptr<AgentMesh> mesh_;
  std::unique_ptr<TrafficDriver> traffic_;
  std::unique_ptr<PathDriver> paths_;
  std::unique_ptr<ResetDriver> resets_;
  std::unique_ptr<OperationCalls> calls_;
  std::unique_ptr<ApiServer> api_;
  std::unique_ptr<Dashboard> dashboard_;
  std::unique_ptr<ClusterSocket> cluster_socket_;  ///< null on a witness
  std::map<uint64_t, Created> waiting_edits_;
  std::map<uint64_t, Attached> waiting_attached_;
  std::deque<ClusterEvent> recent_;
  std::shared_ptr<std::map<uint64_t, EventSink>> sinks_ =
      std::make_shared<std::map<uint64_t, EventSink>>();
  uint64_t next_sink_ = 1;
  std::vector<Done> farewells_;
  Instant armed_ = kNever;
  bool turn_due_ = false;
  bool others_known_ = false;  ///< what the other hosts run has arrived since this start
  std::string stop_reason_;
  bool stopping_ = false;
  bool tasks_stay_ = false;  ///< only the agent stops, and they need its rules and tunnels
  bool tidied_ = false;      ///< it left, and what could be removed is
  Instant tidy_until_ = kNever;
  std::unique_ptr<Worker> disk_;  ///< last: joined before what its results touch is gone
};

/// Name of this host as the kernel knows it.
[[nodiscard]] std::string host_name();

/// For people; `state` has a fault.
[[nodiscard]] std::string traffic_fault(const TrafficDriver::State& state);

}  // namespace kith
