#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "failover/input.h"
#include "node/core.h"
#include "node/peers/peers.h"
#include "node/service_index.h"
#include "node/withdrawal.h"
#include "overlay/dns/dns_zone.h"
#include "overlay/plan/host_events.h"

namespace kith {

class CopyController;
class FilesController;
class ImageController;
class LeaseController;
class OutputController;
class NetworkController;
class OperationController;
class StorageController;
class TaskController;
struct ClusterView;
enum class OperationSignal : uint8_t;

/// One member of a cluster, whole but for the outside world: sockets, clocks, disk and Docker are
/// the driver's. The same class runs in the agent and in the simulator.
///
/// It routes input to its components and fixes the order in which they run. The state is theirs.
///
/// Order of calls at each wake-up: `stalled` if the loop woke late; whatever arrived; `advance`
/// last, always. Effects are appended; carry them out before the next wake-up. Arm one timer at
/// `next_deadline()`.
class Node final : private Peers::Listener {
 public:
  Node(NodeSetup setup, Rng rng, Now now, NodeEffects& out);
  ~Node() override;
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // --- Input -----------------------------------------------------------------------------------
  void datagram(const Endpoint& from, ByteView bytes, Now now, NodeEffects& out);
  void stream_accepted(uint64_t stream, Now now, NodeEffects& out);
  /// Optional, after `stream_accepted`: the address that the stream comes from.
  void stream_from(uint64_t stream, std::string address);
  void stream_connected(uint64_t stream, Now now, NodeEffects& out);
  void stream_data(uint64_t stream, ByteView bytes, Now now, NodeEffects& out);
  /// kRefused: it was never open, since nobody listens there.
  void stream_closed(uint64_t stream, const Error& why, Now now, NodeEffects& out);
  void written(uint64_t persist, const Status& status, Now now, NodeEffects& out);
  void host(const HostEvent& event, Now now, NodeEffects& out);
  void overlay(const OverlayEvent& event, Now now, NodeEffects& out);
  /// See LanDiscovery::announce_also.
  void announce_also(std::vector<std::string> addresses, Now now) {
    peers_.discovery().announce_also(std::move(addresses), now);
  }
  void mesh(const MeshFacts& facts, Now now, NodeEffects& out);
  void images(const ImageEvent& event, Now now, NodeEffects& out);
  void copier(const CopierFacts& facts, Now now, NodeEffects& out);
  void output(const OutputEvent& event, Now now, NodeEffects& out);
  /// Replaces what this host has found before, as a standby.
  void projects_checked(UnfitProjects unfit, Now now);
  /// As in NodeInfo, by their names.
  void stops_later(const std::set<std::string>& projects, Now now, NodeEffects& out);
  /// To an OperationCall. kUnavailable: it may work later.
  void answered(uint64_t call, Result<std::string> answer, Now now);
  void signal_operation(const std::string& id, OperationSignal signal, Now now);
  /// The loop woke this much later than it should have.
  void stalled(Duration lag, Now now);
  void advance(Now now, NodeEffects& out);
  [[nodiscard]] Instant next_deadline() const;

  /// Queues an edit; EditDone follows once it is on disk and known to a peer, if any is in reach,
  /// or was refused. Zero: too many wait.
  uint64_t edit(Edit edit);
  /// See Invitations::issue.
  [[nodiscard]] Status invite(const ClusterKey& token, std::string text, Duration ttl, Now now,
                              Endpoint witness_at = {});
  /// Fails while this host may be a copy of another one, or has yet to sync with the cluster.
  [[nodiscard]] Status check_synced() const;
  /// Every document that people asked for; `made` is the driver's.
  [[nodiscard]] BackupSnapshot backup() const;
  /// What would become of each if all were made now, one after the other. Nothing changes.
  [[nodiscard]] std::vector<Status> rehearse(const std::vector<Edit>& edits, Now now);
  /// Where the services of a stack would run, given what the hosts have just found. The edits that
  /// follow keep to the homes shown.
  [[nodiscard]] Result<std::vector<ServicePreview>> preview(std::span<const std::string> specs,
                                                            const StorageSurvey& survey);
  /// Puts a container that is to be made on overlay networks: AttachDone follows once these are
  /// here, with what it is to have; or with why not. What nobody uses within kAttachHold is free
  /// again.
  uint64_t attach(std::vector<AttachWish> wishes, Now now);
  /// Starts a copy of a slot here, next to the one that runs elsewhere, which then ends. kConflict:
  /// why not.
  [[nodiscard]] Status take_over(const SlotKey& slot, Now now);
  /// Forgets an overwritten version, on this node only.
  void dismiss_conflict(uint64_t id, Now now);
  /// Unless kKeepRunning, hands its work over as a drained host does, and stops what is left after
  /// kMaxHandover. Then says goodbye, and asks the driver to stop.
  void leave(Leave how, Now now, NodeEffects& out);
  /// Only the agent ends, as for a restart. NodeEffects::stop follows within about a second.
  void stop(Now now, NodeEffects& out);

  // --- Tunnels ---------------------------------------------------------------------------------
  /// TunnelNews::kOpen follows. kUnavailable: the node is not here, or there are too many.
  [[nodiscard]] Result<uint64_t> open_tunnel(const NodeId& to, Now now, NodeEffects& out);
  void tunnel_send(uint64_t stream, ByteView bytes, NodeEffects& out);
  /// Ends this side; the other may still send.
  void tunnel_end(uint64_t stream, NodeEffects& out);
  void close_tunnel(uint64_t stream, NodeEffects& out);

  // --- Questions -------------------------------------------------------------------------------
  [[nodiscard]] const NodeId& self() const { return core_.setup.identity.id(); }
  [[nodiscard]] StatusReport status(Now now) const;
  /// See PeerClocks::skew.
  [[nodiscard]] std::chrono::milliseconds clock_skew() const { return peers_.clock_skew(); }
  [[nodiscard]] std::vector<NodeEntry> nodes(Now now) const;
  [[nodiscard]] std::vector<ServiceEntry> services() const;
  [[nodiscard]] std::vector<ServiceEntry> services_matching(std::string_view key) const;
  /// With `key`, only those with that name, or whose id begins with it.
  [[nodiscard]] std::vector<DataEntry> data(DataKind kind, std::string_view key = {}) const;
  [[nodiscard]] OwnPorts own_ports() const;
  [[nodiscard]] std::vector<NetworkEntry> networks() const;
  [[nodiscard]] std::optional<TaskRecord> task(const std::string& id) const;
  /// With `service`, only those of the service with that name.
  [[nodiscard]] std::vector<TaskRecord> tasks(const std::string& service = {}) const;
  [[nodiscard]] std::vector<TaskRecord> history(const std::string& service = {}) const;
  [[nodiscard]] std::vector<TaskRecord> tasks_matching(const TaskTest& wanted) const;
  [[nodiscard]] Result<Explanation> explain(const SlotKey& slot) const;
  [[nodiscard]] std::vector<Move> planned_moves() const { return core_.work.planned_moves(); }
  [[nodiscard]] FailoverInput failover_input() const;
  /// Without the evidence of hosts, and without the copier's progress.
  [[nodiscard]] ClusterView view(Now now) const;
  [[nodiscard]] std::vector<ConflictEntry> conflicts() const;
  [[nodiscard]] Result<NameReport> name(std::string_view name, std::string_view network) const;
  /// Goes on changing.
  [[nodiscard]] const DnsZone& names() const;
  [[nodiscard]] std::vector<KeyEntry> key_entries() const;

  // For the simulator's checkers.
  /// See Sites::reached_directly.
  [[nodiscard]] bool reached_directly() const { return peers_.sites().reached_directly(); }
  [[nodiscard]] const Keys& keys() const { return core_.keys; }
  [[nodiscard]] const Swim& membership() const { return core_.swim; }
  [[nodiscard]] const DocStore& documents() const { return core_.store.docs(); }
  [[nodiscard]] const ObservedStore& observed() const { return core_.store.observed(); }
  [[nodiscard]] const Catalog& catalog() const { return core_.store.catalog(); }
  [[nodiscard]] const Reconciler& reconciler() const;
  [[nodiscard]] const Work& work() const { return core_.work; }
  [[nodiscard]] bool synced() const { return core_.life.synced; }
  [[nodiscard]] std::optional<uint32_t> overlay_index() const;
  [[nodiscard]] bool leaving() const { return core_.life.handover || core_.life.leaving; }
  /// Why emptying data_dir would lose what no other host in reach has; empty: it would not.
  [[nodiscard]] std::string only_here() const;
  /// See Peers::removal. Such a node stops its tasks and then its agent, as after `leave`.
  [[nodiscard]] std::string removal() const { return peers_.removal(); }
  /// See IdentityCheck::notice.
  [[nodiscard]] std::string copy_notice() const { return peers_.copy_notice(); }
  [[nodiscard]] std::string original_name() const { return peers_.original_name(); }
  /// It has said goodbye, and nothing of this host's is to stay.
  [[nodiscard]] bool left_clean() const { return core_.life.left_clean(); }

 private:
  void exchange_completed() override;
  void epoch_raised(Epoch epoch, Now now) override;
  void tenure_changed(Tenure tenure, Now now) override;
  void lease_datagram(const NodeId& from, ByteView message, Now now) override;

  void look(Now now);
  void settle_synced(Now now);
  void settle_boot(Now now);
  void housekeep(Now now);
  void stop_for_good(Leave how, Now now);
  void go_on_leaving(Now now);
  void drain(NodeEffects& out);

  Core core_;
  Peers peers_;
  mutable ServiceIndex service_index_{core_.store.catalog()};
  // The controllers that take input of their own. The others are in `core_.controllers` only.
  std::shared_ptr<TaskController> tasks_;
  std::shared_ptr<LeaseController> leases_;
  std::shared_ptr<NetworkController> networks_;
  std::shared_ptr<ImageController> images_;
  std::shared_ptr<StorageController> storage_;
  std::shared_ptr<OutputController> output_;
  std::shared_ptr<CopyController> copies_;
  std::shared_ptr<FilesController> files_;
  std::shared_ptr<OperationController> operations_;
  Instant next_housekeeping_;
  std::optional<Withdrawal> withdrawal_;
  bool stopping_ = false;
};

}  // namespace kith
