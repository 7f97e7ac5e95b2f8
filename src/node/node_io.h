#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/pool.h"
#include "base/time_zone.h"
#include "engine/host.h"
#include "engine/images.h"
#include "gossip/identity.h"
#include "gossip/key_ring.h"
#include "membership/swim.h"
#include "node/peers/links.h"
#include "overlay/plan/floating.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/mesh.h"
#include "overlay/plan/nft_ruleset.h"
#include "overlay/plan/path_peers.h"
#include "placement/ring.h"
#include "report/entries.h"
#include "state/copier_io.h"
#include "state/ingress.h"
#include "store/persist.h"

namespace kith {

// What goes into a Node and comes out of it; the outside world is the driver's.

/// Told of each change as it is made, from within the call that makes it: the simulator's checkers.
class NodeWatcher {
 public:
  virtual ~NodeWatcher() = default;
  virtual void document_stored(const Document& document) = 0;
  /// Nothing was known of it, or of its term, until now.
  virtual void task_heard(const TaskRecord& task) = 0;
};

/// What a node is made of at a start.
struct NodeSetup {
  std::string cluster;
  Identity identity;
  KeyRing keys;
  std::string name;
  Endpoint address;  ///< what the others reach it by
  std::map<std::string, std::string> labels;
  uint32_t weight = 0;  ///< 0: from processors and memory
  bool has_engine = true;
  std::vector<Endpoint> seeds;  ///< `host` may be a name
  SwimConfig swim;
  Epoch epoch = 1;    ///< greater than at any start before; on disk already
  uint64_t boot = 0;  ///< drawn from the operating system at this start
  LoadedState loaded;
  /// Null: of its own. The simulator's nodes share these: a signature that one of them has checked,
  /// a ring of equal nodes, and a record that it has decoded or keeps, cost no other anything.
  std::shared_ptr<VerifyCache> verified{};
  std::shared_ptr<RingMemory> rings{};
  std::shared_ptr<Pool> pool{};
  NodeWatcher* watcher = nullptr;
  OverlayConfig overlay{};
  Capabilities capabilities = own_capabilities();
  ImageConfig images{};
  /// The public one. None: this node looks for no NAT, and has no tunnels.
  std::optional<WireguardKey> wireguard_key{};
  std::string advertise{};
  bool discovery = false;  ///< it announces itself on the LAN, and answers announcements
  uint16_t copier_port = 7120;
  bool new_identity = false;  ///< made at this start, so it has granted no lease before
  std::string fence_fault{};  ///< why this host cannot freeze containers; empty: it can
  TimeZones zones{};
  std::vector<std::string> hardware{};  ///< this machine's MAC addresses; empty: not known
  bool same_configuration = false;      ///< its files have not changed since the start before
  bool confirmed = false;         ///< `kith confirm`: the state belongs to this machine and key
  std::string command_options{};  ///< for `kith reset` and `kith confirm` in messages

  [[nodiscard]] OwnPorts own_ports() const {
    return {address.port, overlay.port, copier_port, overlay.wireguard_port};
  }
};

/// Before the node id in hex: meta keys under which each member's last signed alive is kept.
constexpr std::string_view kAliveMeta = "alive/";

/// Begins a datagram about leases. No other message does, so that an earlier version drops it.
constexpr uint8_t kLeaseDatagram = 0xC1;
/// The same for one that asks where it was seen to come from, or answers that.
constexpr uint8_t kSiteDatagram = 0xC2;
/// Between two anti-entropy syncs of a small cluster.
constexpr Duration kSyncInterval = std::chrono::seconds(30);

/// The host of a datagram that the driver broadcasts on each LAN.
constexpr const char* kBroadcastHost = "255.255.255.255";

struct SendDatagram {
  Endpoint to;
  Bytes bytes;
};
/// One transaction; answered by Node::written with its number.
struct Persist {
  uint64_t id = 0;
  StoreBatch batch;
};
struct EditDone {
  uint64_t edit = 0;
  Result<std::string> outcome;
};

/// Of a tunnel: bytes between the drivers of two nodes, over a link of theirs.
struct TunnelNews {
  enum What : uint8_t {
    kAsked,  ///< a peer opened it
    kOpen,   ///< the one opened here stands: bytes can be sent
    kData,
    kEnd,   ///< the other side sends no more
    kGone,  ///< for good; `why` tells
  };
  What what;
  uint64_t stream = 0;
  Bytes bytes;
  std::string why;
};

/// Of Node::attach.
struct AttachDone {
  uint64_t attach = 0;
  Result<std::vector<Attachment>> outcome;
};

namespace op {
struct Call;
}
/// An action of an operation (projects/operations/steps.h); answered by Node::answered with its
/// number.
struct OperationCall {
  uint64_t id = 0;
  std::shared_ptr<const op::Call> what;
};

/// Where containers ask for names.
struct NamesServed {
  std::set<Ipv4> addresses;
  bool known = false;  ///< else what is asked waits: the others' records are not here yet
  bool operator==(const NamesServed&) const = default;
};

/// What the driver does after each call, in this order.
struct NodeEffects {
  std::vector<SendDatagram> datagrams;
  std::vector<StreamCommand> streams;
  std::vector<Persist> persists;
  std::vector<TunnelNews> tunnels;
  std::vector<HostCommand> commands;
  std::vector<ImageCommand> images;
  std::vector<CopierCommand> copier;
  std::optional<OutputOrders> output;
  std::vector<OperationCall> calls;
  std::optional<HostOverlay> overlay;  ///< what is to be there from now on
  std::optional<NamesServed> names;
  std::optional<Ruleset> traffic;  ///< where connections go, from now on
  std::optional<PathPlan> paths;   ///< to be tested from now on
  LostAddresses lost;              ///< whose connections are to be reset
  std::optional<FloatingPlan> floating;
  std::vector<Ipv4> arp;  ///< to ask the LAN for; answered by ArpAnswers
  std::optional<std::vector<LanNetwork>> lans;
  std::optional<MeshPlan> mesh;
  std::vector<EditDone> edits;
  std::vector<AttachDone> attached;
  std::vector<ClusterEvent> events;
  std::optional<std::string> stop;  ///< end the agent; why, and the mend
};

}  // namespace kith
