#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "effects_digest.h"
#include "fake_disk.h"
#include "fake_engine.h"
#include "network.h"
#include "node/node.h"
#include "node/witness/witness.h"

namespace kith::sim {

/// A host's clocks against virtual time.
struct Clocks {
  Duration boot_offset{};      ///< of its monotonic clock: those of two hosts cannot be compared
  int64_t drift_ppm = 0;       ///< its monotonic clock runs faster by this
  int64_t wall_offset_ms = 0;  ///< its wall clock is ahead by this

  [[nodiscard]] Now read(Instant virtual_now) const;
  /// When this host's clock will not be before `mono` any more.
  [[nodiscard]] Instant when(Instant mono) const;
};

/// Told what a host's agent gives off.
class HostObserver {
 public:
  virtual ~HostObserver() = default;
  virtual void event(size_t host, const ClusterEvent& event) = 0;
  virtual void edit_done(size_t host, uint64_t edit, const Result<std::string>& outcome) = 0;
  /// The node took something in and acted on it.
  virtual void stepped(size_t host) = 0;
  /// The agent decided to start a container.
  virtual void starting(size_t host, const StartTask& start) = 0;
  /// Docker was told to end a container that runs.
  virtual void stopping(size_t host, const ContainerInfo& container) = 0;
  virtual void document_stored(size_t host, const Document& document) = 0;
  virtual void task_heard(size_t host, const TaskRecord& task) = 0;
  /// The disk is about to hold this.
  virtual void persisted(size_t host, const StoreBatch& batch) = 0;
  virtual void disk_lost(size_t host) = 0;
  /// It asked to be ended.
  virtual void stopped(size_t host, const std::string& why) = 0;
};

/// One host: its disk, its Docker, its agent while that runs, and a driver for the Node that keeps
/// the order of calls as the real one does. Timers have the resolution of a millisecond.
class SimHost final : private NodeWatcher {
 public:
  /// What a socket of a frozen process holds; more is lost.
  static constexpr size_t kMaxDatagramsHeld = 512;

  SimHost(size_t index, EventQueue& queue, Network& network, HostObserver& observer, Rng rng);

  [[nodiscard]] size_t index() const { return index_; }
  [[nodiscard]] const NodeId& id() const { return identity_.id(); }
  [[nodiscard]] const Identity& identity() const { return identity_; }
  [[nodiscard]] const std::string& name() const { return name_; }
  [[nodiscard]] bool up() const { return up_; }
  [[nodiscard]] bool agent_up() const { return node_ != nullptr; }
  /// Its agent is a witness's. `agent_up` is then false, since there is no Node.
  [[nodiscard]] bool witness_up() const { return witness_ != nullptr; }
  [[nodiscard]] bool process_up() const { return agent_up() || witness_up(); }
  [[nodiscard]] witness::Witness& witness_core() const { return *witness_; }
  [[nodiscard]] bool frozen() const { return frozen_since_.has_value(); }
  /// Only while agent_up().
  [[nodiscard]] Node& node() const { return *node_; }
  /// It runs on a copy of another's disk.
  [[nodiscard]] bool is_clone() const { return clone_; }
  [[nodiscard]] FakeDisk& disk() { return disk_; }
  [[nodiscard]] const FakeDisk& disk() const { return disk_; }
  [[nodiscard]] FakeEngine& engine() { return engine_; }
  [[nodiscard]] const FakeEngine& engine() const { return engine_; }
  [[nodiscard]] Clocks& clocks() { return clocks_; }
  [[nodiscard]] Now now() const { return clocks_.read(queue_->now()); }
  [[nodiscard]] Epoch epoch() const { return epoch_; }
  /// How many agents have run here.
  [[nodiscard]] uint64_t lives() const { return life_; }
  /// How many it has had.
  [[nodiscard]] size_t identities() const { return identities_; }
  /// Of all effects and deadlines of its agents so far, and of what the present one answers.
  [[nodiscard]] uint64_t digest() const;
  /// Adds what its agent would tell a user now to the digest.
  void digest_outlook(const std::string& spec) { digest_.add_outlook(*node_, spec, now()); }
  /// By timers.
  [[nodiscard]] uint64_t wakeups() const { return wakeups_; }

  /// By the agent's configuration.
  std::vector<Endpoint> seeds;
  bool discovery = false;
  bool no_docker = false;
  bool only_votes = false;  ///< a witness; its key is the token of its invitation
  /// What it says its address is; none: the one it has.
  std::optional<Endpoint> address;
  SwimConfig swim = SwimConfig::lan();
  std::map<std::string, std::string> labels;
  Capabilities capabilities = own_capabilities();  ///< of the binary that starts next
  std::string fence_fault;
  std::vector<std::string> hardware;  ///< its MAC addresses
  bool same_configuration = true;
  bool confirmed = false;  ///< `kith confirm`, for the next start
  TimeZones zones;
  /// Shared between all hosts of a world, for speed alone: NodeSetup.
  std::shared_ptr<VerifyCache> verified;
  std::shared_ptr<RingMemory> rings;
  std::shared_ptr<Pool> pool;

  void start_agent(const ClusterKey& key);
  /// kill -9: its streams are closed by the kernel, containers run on.
  void kill_agent();
  /// The power goes, and comes back without the agent.
  void crash();
  void boot();
  /// While the agent is away: what it kept is gone, its identity with it.
  void lose_disk();
  /// While the agent is away: its disk is as it was once.
  void put_back(const FakeDisk& before);
  /// Ends the agent; from here on its disk is a copy of the other's, identity and all.
  void become(const SimHost& other);
  /// `become`, with the other's volumes and containers. Those are stopped, as after a boot, unless
  /// `live`: a copy of a virtual machine with its memory.
  void copy_machine(const SimHost& other, bool live);
  /// `kith reset` but for the new start. Volumes stay, and no agent sees the containers any more.
  void reset();
  /// The checkers count it as a member again: its original is gone, or its state was confirmed.
  void succeed() { clone_ = false; }
  /// SIGSTOP and, later, SIGCONT: what arrives waits.
  void freeze();
  void thaw();

  uint64_t edit(Edit edit);
  void leave(Leave how);
  /// An input of the driver's; held while frozen.
  using Input = std::function<void(Node&, Now, NodeEffects&)>;
  void take(Input input);
  /// Gets the node's commands for its copier.
  std::function<void(const CopierCommand&)> copier;
  /// Gets its orders about replies, before those commands.
  std::function<void(const OutputOrders&)> output;
  /// Gets its commands about images.
  std::function<void(const ImageCommand&)> images;
  /// Gets the calls of its operations.
  std::function<void(const OperationCall&)> calls;
  /// Sees each transaction as it is handed to the disk.
  std::function<void(const StoreBatch&)> writing;
  /// What came of tunnels, for tests that drive some.
  std::vector<TunnelNews> tunnel_news;

  // From the network.
  void datagram(const Endpoint& from, Bytes bytes);
  uint64_t accept();
  [[nodiscard]] uint64_t streams_accepted() const { return next_accepted_ / 2 - 1; }
  void connected(uint64_t stream);
  void data(uint64_t stream, Bytes bytes);
  void closed(uint64_t stream, const std::string& why);

 private:
  void document_stored(const Document& document) override {
    observer_->document_stored(index_, document);
  }
  void task_heard(const TaskRecord& task) override { observer_->task_heard(index_, task); }

  void start_witness(const ClusterKey& token);
  /// Like `take`.
  void tell_witness(std::function<void(witness::Witness&, Now)> input);
  void wake();
  void turn();
  void carry_out(NodeEffects&& effects);
  void arm();
  void end_agent(bool silent);
  void make_overlay(const HostOverlay& overlay);
  void tell_overlay(OverlayEvent event);

  size_t index_;
  EventQueue* queue_;
  Network* network_;
  HostObserver* observer_;
  Rng rng_;
  std::string name_;
  Identity identity_;
  size_t identities_ = 1;
  FakeDisk disk_;
  FakeEngine engine_;
  Clocks clocks_;
  bool up_ = true;
  bool clone_ = false;
  std::optional<Instant> frozen_since_;
  Epoch epoch_ = 0;
  std::unique_ptr<Node> node_;
  std::unique_ptr<witness::Witness> witness_;
  std::vector<std::function<void(witness::Witness&, Now)>> held_for_witness_;
  uint64_t life_ = 0;  ///< of the agent's process
  uint64_t next_accepted_ = 2;
  std::deque<Input> held_;  ///< while frozen
  size_t datagrams_held_ = 0;
  Instant armed_ = kNever;  ///< by the host's own clock
  uint64_t timer_ = 0;
  bool timer_runs_ = false;
  uint64_t wakeups_ = 0;
  EffectsDigest digest_{index_};
  HostOverlay overlay_;
  std::set<std::string> networks_up_;
};

}  // namespace kith::sim
