#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/rng.h"
#include "engine/host.h"
#include "engine/reconcile.h"
#include "gossip/disseminator.h"
#include "gossip/identity.h"
#include "gossip/key_ring.h"
#include "gossip/replay_window.h"
#include "gossip/root_watch.h"
#include "gossip/seal.h"
#include "lease/founding.h"
#include "lease/leases.h"
#include "membership/swim.h"
#include "node/edits/edit.h"
#include "node/edits/receipts.h"
#include "node/networks/overlay_feed.h"
#include "node/node_io.h"
#include "node/peers/links.h"
#include "node/store/catalog.h"
#include "node/store/compatibility.h"
#include "node/store/keys.h"
#include "node/store/work.h"
#include "overlay/dns/dns_feed.h"
#include "overlay/plan/addresses.h"
#include "overlay/plan/forwarding.h"
#include "overlay/plan/host_events.h"
#include "overlay/plan/index_claim.h"
#include "overlay/plan/nft_ruleset.h"
#include "overlay/plan/path_peers.h"
#include "overlay/plan/traffic.h"
#include "report/entries.h"
#include "state/leave.h"
#include "state/persist.h"
#include "state/sync.h"

namespace kith {

/// One member of a cluster, whole but for the outside world: sockets, clocks, disk and Docker are
/// the driver's. The same class runs in the agent and in the simulator.
///
/// Order of calls at each wake-up: `stalled` if the loop woke late; whatever arrived; `advance`
/// last, always. Effects are appended; carry them out before the next wake-up. Arm one timer at
/// `next_deadline()`.
class Node final : private LinkHandler, private SyncSink {
 public:
  Node(NodeSetup setup, Rng rng, Now now, NodeEffects& out);
  ~Node() override;
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // --- Input -----------------------------------------------------------------------------------
  void datagram(const Endpoint& from, ByteView bytes, Now now, NodeEffects& out);
  void stream_accepted(uint64_t stream, Now now, NodeEffects& out);
  void stream_connected(uint64_t stream, Now now, NodeEffects& out);
  void stream_data(uint64_t stream, ByteView bytes, Now now, NodeEffects& out);
  /// kRefused: it was never open, since nobody listens there.
  void stream_closed(uint64_t stream, const Error& why, Now now, NodeEffects& out);
  void written(uint64_t persist, const Status& status, Now now, NodeEffects& out);
  void host(const HostEvent& event, Now now, NodeEffects& out);
  void overlay(const OverlayEvent& event, Now now, NodeEffects& out);
  /// The loop woke this much later than it should have.
  void stalled(Duration lag, Now now);
  void advance(Now now, NodeEffects& out);
  [[nodiscard]] Instant next_deadline() const;

  /// Queues an edit; EditDone follows once it is on disk and known to a peer, if any is in reach,
  /// or was refused. Zero: too many wait.
  uint64_t edit(Edit edit);
  /// Every document that people asked for; `made` is the driver's.
  [[nodiscard]] BackupSnapshot backup() const;
  /// What would become of each if all were made now, one after the other. Nothing changes.
  [[nodiscard]] std::vector<Status> rehearse(const std::vector<Edit>& edits, Now now);
  /// Puts a container that is to be made on overlay networks: AttachDone follows once these are
  /// here, with what it is to have; or with why not. What nobody uses within kAttachHold is free
  /// again.
  uint64_t attach(std::vector<AttachWish> wishes, Now now);
  /// Starts a copy of a slot here, next to the one that runs elsewhere, which then ends. kConflict:
  /// why not.
  [[nodiscard]] Status take_over(const SlotKey& slot, Now now);
  /// Unless kKeepRunning, hands its work over as a drained host does, and stops what is left after
  /// kMaxHandover. Then says goodbye, and asks the driver to stop.
  void leave(Leave how, Now now, NodeEffects& out);

  // --- Tunnels (node_tunnels.cc) ---------------------------------------------------------------
  /// TunnelNews::kOpen follows. kUnavailable: the node is not here, or there are too many.
  [[nodiscard]] Result<uint64_t> open_tunnel(const NodeId& to, Now now, NodeEffects& out);
  void tunnel_send(uint64_t stream, ByteView bytes, NodeEffects& out);
  /// Ends this side; the other may still send.
  void tunnel_end(uint64_t stream, NodeEffects& out);
  void close_tunnel(uint64_t stream, NodeEffects& out);

  // --- Questions (node_report.cc)
  // -------------------------------------------------------------------
  [[nodiscard]] const NodeId& self() const { return setup_.identity.id(); }
  [[nodiscard]] StatusReport status(Now now) const;
  [[nodiscard]] std::vector<NodeEntry> nodes(Now now) const;
  [[nodiscard]] std::vector<ServiceEntry> services() const;
  [[nodiscard]] std::vector<DataEntry> data(DataKind kind) const;
  [[nodiscard]] OwnPorts own_ports() const;
  [[nodiscard]] std::vector<NetworkEntry> networks() const;
  [[nodiscard]] std::optional<TaskRecord> task(const std::string& id) const;
  [[nodiscard]] std::vector<TaskRecord> tasks() const { return tasks(false); }
  [[nodiscard]] std::vector<TaskRecord> history() const;
  [[nodiscard]] Result<Explanation> explain(const SlotKey& slot) const;
  [[nodiscard]] std::vector<Move> planned_moves() const { return work_.planned_moves(); }
  [[nodiscard]] std::vector<ConflictEntry> conflicts() const;
  [[nodiscard]] Result<NameReport> name(std::string_view name, std::string_view network) const;
  /// Goes on changing.
  [[nodiscard]] const DnsZone& names() const { return names_; }
  [[nodiscard]] std::vector<KeyEntry> key_entries() const;

  // For the simulator's checkers.
  [[nodiscard]] const Keys& keys() const { return keys_; }
  [[nodiscard]] const Swim& membership() const { return swim_; }
  [[nodiscard]] const DocStore& documents() const { return docs_; }
  [[nodiscard]] const ObservedStore& observed() const { return observed_; }
  [[nodiscard]] const Catalog& catalog() const { return catalog_; }
  [[nodiscard]] const Reconciler& reconciler() const { return reconciler_; }
  [[nodiscard]] const Work& work() const { return work_; }
  [[nodiscard]] bool synced() const { return synced_; }
  [[nodiscard]] std::optional<uint32_t> overlay_index() const { return claim_.index(); }
  [[nodiscard]] bool leaving() const { return handover_ || leaving_; }
  /// Why emptying data_dir would lose what no other host in reach has; empty: it would not.
  [[nodiscard]] std::string only_here() const;
  /// It has said goodbye, and nothing of this host's is to stay.
  [[nodiscard]] bool left_clean() const { return leaving_ == Leave::kClean && leave_at_ != kNever; }

  static constexpr size_t kMaxQueuedEdits = 256;
  /// Gossip carries some 40 records a second. More than this at once go by exchanges instead: who
  /// has them holds kHurried of these in a row, and so does each that gets as many by one.
  static constexpr size_t kCrowd = 24;
  static constexpr unsigned kHurried = 4;
  static constexpr size_t kMaxTakeovers = 256;
  static constexpr Duration kTakeover = std::chrono::minutes(10);
  static constexpr Duration kLonely = std::chrono::seconds(3);
  static constexpr Duration kDataOnItsWay = std::chrono::seconds(3);
  static constexpr Duration kNetworkOnItsWay = std::chrono::seconds(15);
  static constexpr Duration kAttachHold = std::chrono::minutes(2);
  static constexpr size_t kMaxAttaching = 256;
  /// What runs without a health check may not listen yet.
  static constexpr Duration kYoung = std::chrono::seconds(1);
  static constexpr Duration kCalm = std::chrono::seconds(2);
  /// Between two looks, and more in a larger cluster, where a look costs more: what comes meanwhile
  /// is looked at together. A change that comes alone is looked at in the moment.
  static constexpr Duration kLookPause = std::chrono::milliseconds(10);
  static constexpr Duration kLookPauseAMember = std::chrono::microseconds(250);
  static constexpr Duration kSyncInterval = std::chrono::seconds(30);
  static constexpr Duration kSeedPause = std::chrono::milliseconds(100);
  static constexpr Duration kSyncPause = std::chrono::seconds(5);
  /// From a node's word that it has listed its tasks until those of its earlier epochs are void:
  /// that word travels apart from the tasks, and may come before them.
  static constexpr Duration kInventoryGrace = std::chrono::seconds(2);
  static constexpr Duration kInventoryLimit = std::chrono::seconds(20);
  /// Begins a datagram about leases. No other message does, so that an earlier version drops it.
  static constexpr uint8_t kLeaseDatagram = 0xC1;

 private:
  struct Seed {
    Endpoint to;
    NodeId node;  ///< who answered there last
    bool self = false;
    uint64_t stream = 0;
    Instant next = Instant::min();
    Duration pause = kSeedPause;
    std::string fault{};          ///< of the last try, if nothing has come of any since
    mutable NodeId seen{};        ///< who was present there last, without having been asked
    mutable uint64_t met_at = 0;  ///< the members' changes when it was found met last
  };
  /// A link's business beyond its secrecy.
  struct Talk {
    std::unique_ptr<SyncSession> session;
    Instant begun{};          ///< of `session`, where the peer asked for it
    bool whole = false;       ///< the peer spoke of its roster: this is no mere fetch
    bool roster_due = false;  ///< ours follows, once the peer has said all of its own
    std::set<NodeId> alike;   ///< of whom the peer's roster has the alive that is here
    bool counted = false;     ///< its exchange is over and was taken note of
    std::optional<StreamPing> ping;
    std::vector<std::string> keys;
    NodeId expected;                   ///< of those dialled
    std::optional<Greeting> greeting;  ///< the peer's, once its first frame has come
  };
  struct PendingEdit {
    uint64_t id = 0;  ///< 0: nobody waits for it
    Edit edit;
    bool network_first = false;  ///< another edit had to come first, and has
    bool voters_first = false;
  };
  /// Of Node::attach: until the networks are here, and then for as long as the answer may be on its
  /// way to the engine.
  struct Attaching {
    uint64_t id = 0;
    std::vector<AttachWish> wishes;
    Instant until;
    bool answered = false;
    std::vector<Attachment> attachments{};
  };
  struct RestoreJob;
  struct EditInFlight {
    uint64_t persist = 0;
    uint64_t edit = 0;
    std::vector<Document> documents;
    std::string result;
    std::optional<SharedRing> ring;
    std::shared_ptr<RestoreJob> restore = {};
  };
  // First byte of a frame on a link.
  static constexpr uint8_t kMessageFrame = 0;
  static constexpr uint8_t kSyncFrame = 1;
  static constexpr uint8_t kRingFrame = 2;
  static constexpr uint8_t kTunnelFrame = 3;
  static constexpr uint8_t kGreetingFrame = 4;

  // node_wire.cc: datagrams, rumors; node_links.cc: links.
  void send(const NodeId& to, const Endpoint& address, Message message, Now now);
  void sign(MemberRumor& rumor) const;
  [[nodiscard]] std::vector<Rumor> as_rumors(std::vector<MemberRumor> rumors) const;
  bool admit(const Opened& opened, const Message& message);
  [[nodiscard]] bool concerns_banned(const Body& body) const;
  void hear(const Message& message, const NodeId& from, uint64_t key_id, bool roster, Now now);
  [[nodiscard]] bool holds_alive(const MemberRumor& rumor) const;
  void take_record(const RecordRumor& rumor, const NodeId& from, Now now);
  void take_offer(const OfferRumor& rumor, const NodeId& from);
  [[nodiscard]] uint64_t root() const;
  void compare_root(const NodeId& from, uint64_t root, Now now);
  void carry_out(SwimEffects& effects, Now now);
  void tell(const DocEffects& effects, Now now);
  void tell(const ObservedEffects& effects, Now now);
  void tell_record(const std::string& key, uint64_t version, const Bytes& envelope, Now now);
  uint64_t dial(const Endpoint& to, const NodeId& expected, LinkPurpose purpose, Now now);
  [[nodiscard]] bool met(const Seed& seed) const;
  [[nodiscard]] bool is_member(const Seed& seed) const;
  void dial_seeds(Now now);
  void fetch_offers(Now now);
  void start_syncs(Now now);
  void sync_by(Instant when);
  void hurry_syncs();
  [[nodiscard]] std::optional<NodeId> any_peer();
  void offer_roster(uint64_t stream);
  void send_roster(uint64_t stream);
  void take_roster(uint64_t stream, const Message& roster, Now now);
  void greet_self(uint64_t stream);
  void hear_self(uint64_t stream, ByteView frame, Now now);
  [[nodiscard]] bool was_removed(const NodeId& node) const;
  void send_frame(uint64_t stream, uint8_t type, ByteView payload);
  void pump(uint64_t stream);
  void exchange_over(uint64_t stream);

  // node_keys.cc
  [[nodiscard]] bool still_uses(uint64_t sender, uint64_t key_id) const;
  [[nodiscard]] std::map<NodeId, KeyHolder> key_holders() const;
  [[nodiscard]] bool lets_in(uint64_t key_id) const;
  void adopt(SharedRing ring, Now now);
  void recheck_roster(bool primary_changed, Now now);
  void shut_out(const NodeId& node, Now now);
  void part_with(const NodeId& node, Now now);
  void send_ring(uint64_t stream, bool whole);
  [[nodiscard]] bool has_my_ring(const NodeId& peer) const;
  void take_ring(uint64_t stream, ByteView payload, Now now);
  void exchange_rings(Now now);
  void ring_link_failed(Now now);
  void settle_keys(Now now);
  [[nodiscard]] std::string names_of_lacking(
      const std::function<bool(const KeyHolder&)>& lacks) const;
  [[nodiscard]] Result<SharedRing> draft_ring(const KeyEdit& edit, Now now) const;

  // node_versions.cc
  [[nodiscard]] bool screen_frame(uint64_t stream, ByteView frame, Now now);
  [[nodiscard]] Status may_write(const std::string& key, std::string_view body) const;
  /// Names the features that the draft uses, and refuses it if a member would misread it.
  [[nodiscard]] Result<Drafted> compatible(Result<Drafted> drafted, const DocStore& docs) const;
  [[nodiscard]] static bool streams_only(ByteView envelope);

  // node_restore.cc
  void begin_restore(uint64_t edit, RestoreDocuments request, Now now);
  /// A restore is in flight and does not wait for the disk.
  [[nodiscard]] bool restore_due() const {
    return editing_ && editing_->restore && editing_->persist == 0;
  }
  void continue_restore(Now now);
  [[nodiscard]] Status plan_restore_slice(RestoreJob& job, Now now);
  void merge_restore_slice(RestoreJob& job, Now now);

  // node_tunnels.cc
  void tunnel_established(uint64_t stream);
  void tunnel_frame(uint64_t stream, ByteView payload);
  [[nodiscard]] bool may_tunnel(uint64_t stream) const;
  void tunnel_lost(uint64_t stream, const std::string& why);
  void lose_tunnel(uint64_t stream, const std::string& why);
  void end_tunnels_with(const NodeId& node, const std::string& why);

  // LinkHandler
  [[nodiscard]] bool admits(const NodeId& peer, uint64_t key_id) const override;
  void link_established(uint64_t stream, Now now) override;
  void link_frame(uint64_t stream, ByteView frame, Now now) override;
  void link_lost(uint64_t stream, const Error& why, bool established, Now now) override;
  // SyncSink
  void take_documents(std::vector<Document> documents, DocSource source) override;
  void take_observed(std::vector<Observed> records) override;
  void drop_documents(std::vector<std::string> keys, Stamp horizon) override;
  void raise_horizon(Stamp horizon) override;
  void skip_record(const std::string& key) override;

  // node_events.cc, node_store.cc, node.cc: members, documents, disk, work.
  void member_event(const MemberEvent& event, Now now);
  void remember_alive(const NodeId& node);
  void document_changed(const std::string& key, Now now);
  void removed(const NodeId& node, const std::string& name, Now now);
  void apply(DocEffects& effects, Now now);
  void apply(const ObservedEffects& effects, Now now);
  void supersede(Now now);
  [[nodiscard]] bool inventory_here(const NodeInfo& info) const;
  [[nodiscard]] bool all_listed() const;
  [[nodiscard]] bool others_known(Now now) const;
  void answer(uint64_t edit, Result<std::string> outcome);
  void run_edits(Now now);
  void edit_keys(uint64_t edit, const KeyEdit& keys, Now now);
  void finish_edit(const Status& status, Now now);
  void await_receipt(uint64_t edit, std::string result, const std::vector<DocNews>& documents,
                     Now now);
  void received(std::vector<Receipts::Waiting> edits);
  void enrol(Now now);
  void write_homes(Now now);
  // node_rollout.cc
  void rollout_changed(const std::string& key, const std::string& service, Now now);
  [[nodiscard]] std::set<NodeId> nodes_of(const ServiceDoc& service) const;
  [[nodiscard]] std::set<NodeId> all_nodes_of(const ServiceDoc& service) const;
  void note_rollouts(Now now);
  void note_run(const ServiceDoc& job, Now now);
  void note_rollout(const ServiceDoc& service, std::span<const RolloutNote> notes, Now now);
  void roll_back(const ServiceDoc& service, Now now);
  void take_own(Document document, Now now);
  // node_leases.cc
  void voters_changed(const std::string& key, Now now);
  void lease_datagram(const Opened& opened, Now now);
  void hear_lease(const NodeId& from, const LeaseMessage& message, Now now);
  void tend_leases(Now now);
  void renew_leases(Now now);
  void tend_voters(Now now);
  void carry_out(const LeaseEffects& effects, uint64_t group, Now now);
  void send_lease(const LeaseSend& sending, Now now);
  void keep_vote(const LeaseEffects::Keep& keep, uint64_t group, Now now);
  bool lease_written(uint64_t persist, const Status& status, Now now);
  // node_voters.cc
  [[nodiscard]] bool present_voter(const NodeId& node) const;
  [[nodiscard]] bool can_vote(const VoterList& list) const;
  [[nodiscard]] bool given_up(const VoterList& list) const;
  [[nodiscard]] bool votes() const;
  [[nodiscard]] uint64_t usable_voters() const;
  [[nodiscard]] Result<std::vector<NodeId>> first_voters() const;
  [[nodiscard]] std::vector<NodeId> next_voters(const VoterList& list, Now now) const;
  [[nodiscard]] std::string names_of(const VoterList& list) const;
  [[nodiscard]] std::string lease_words(const ServiceDoc& service, bool waits) const;
  // node_founding.cc
  [[nodiscard]] bool needs_voters(const Edit& edit) const;
  Founding& founding();
  void await_voters(PendingEdit pending, Now now);
  void found_voters(Now now);
  // node_report.cc
  [[nodiscard]] std::vector<TaskRecord> tasks(bool lost) const;
  // node_moves.cc
  [[nodiscard]] std::string stays(const ServiceDoc& service, const SlotKey& slot) const;
  void add_takeovers(Situation& situation, Now now);
  void flush_disk(Now now);
  [[nodiscard]] bool anything_to_save() const;
  void carry_out(ReconcileEffects& effects, Now now);
  // node_data.cc
  [[nodiscard]] bool add_files(StartTask& start) const;
  [[nodiscard]] bool can_start(StartTask& start);
  void start_when_it_can(StartTask start, Now now);
  void start_held(Now now);
  void command_behind_starts(HostCommand command);
  // node_addresses.cc
  void claim_index(Now now);
  void move_displaced_network(Now now);
  [[nodiscard]] static const Attachment* attachment_to(const std::vector<Attachment>& attachments,
                                                       const std::string& network);
  [[nodiscard]] bool allotted(const std::string& network, Ipv4 address) const;
  [[nodiscard]] bool in_use(const std::string& network, Ipv4 address) const;
  [[nodiscard]] Result<Attachment> give(const NetworkDoc& network, const AttachWish& wish);
  [[nodiscard]] Result<bool> add_networks(StartTask& start);
  void forget_allotted();
  void settle_attaching(Now now);
  void forget_attached();
  // node_networks.cc
  void name_attachments(std::vector<Attachment>& attachments, const std::string& service) const;
  [[nodiscard]] HostEvent named(HostEvent event);
  void name_the_adopted();
  [[nodiscard]] std::set<std::string> networks_needed() const;
  void keep_names(ContainerRecord& record) const;
  void publish_containers(Now now);
  void leave_lost_slices(Now now);
  void look_at_networks(Now now);
  [[nodiscard]] bool prepare_networks(Now now);
  void look_at_overlay(const OverlayView& view);
  // node_traffic.cc
  [[nodiscard]] Drafting drafting() const;
  void look_at_paths(const OverlayView& view);
  void look_at_traffic(const OverlayView& view, Now now);
  // node_leave.cc
  void go_on_leaving(Now now);
  // node_names.cc
  void serve_names();
  void publish_info(Now now);
  [[nodiscard]] Duration look_pause() const;
  void look(Now now);
  void settle_synced(Now now);
  void housekeep(Now now);
  void drain(NodeEffects& out);
  void note_task(const TaskRecord* before, const TaskRecord& after, Now now);
  void note(std::string type, std::string action, std::string id, std::string name,
            std::string text, Now now, std::map<std::string, std::string> attributes = {});

  NodeSetup setup_;
  uint64_t cluster_id_;
  Keys keys_;
  Rng rng_;
  DatagramSealer sealer_;
  ReplayGuard guard_;
  std::shared_ptr<VerifyCache> verified_;
  Swim swim_;
  Disseminator disseminator_;
  DocStore docs_;
  ObservedStore observed_;
  Links links_;
  Catalog catalog_;
  Compatibility compatibility_;
  Work work_;
  Reconciler reconciler_;

  std::map<uint64_t, Leases> leases_;      ///< by group of voters
  std::map<uint64_t, Bytes> votes_kept_;   ///< by group or founding, as on disk
  std::map<SlotKey, uint64_t> leased_;     ///< whose lease each slot is to have
  std::optional<uint64_t> leases_tended_;  ///< the reconciler's changes then; none: news came
  std::map<uint64_t, uint64_t> voters_on_record_;  ///< the number of each group's document
  struct VoteWrite {
    uint64_t group = 0;
    LeaseEffects::Keep keep;
  };
  std::map<uint64_t, VoteWrite> votes_being_saved_;
  std::optional<Founding> founding_;          ///< of the next group, once anybody asked for one
  std::vector<PendingEdit> awaiting_voters_;  ///< for this host's proposal in `founding_`
  Instant voters_not_before_ = Instant::min();
  bool votes_ = false;  ///< as its info says

  Instant started_;
  WallTime started_wall_;
  std::unordered_map<uint64_t, NodeId> short_ids_;
  NodeMap<bool> heard_me_;  ///< answered a ping of this boot: they know it
  std::vector<Seed> seeds_;
  std::map<uint64_t, Talk> talks_;
  std::map<uint64_t, NodeId> tunnels_;  ///< whom each leads to, standing or not yet
  RootWatch roots_;
  std::map<NodeId, std::set<std::string>> offers_;
  std::set<NodeId> sync_wanted_;
  uint64_t syncing_ = 0;               ///< the outgoing exchange, if any
  uint64_t outdated_ = 0;              ///< datagrams under a key that their sender has left
  std::map<NodeId, uint64_t> agreed_;  ///< digest of the ring that each had after an exchange
  bool keys_differ_ = true;            ///< somebody may have another ring
  uint64_t ring_link_ = 0;
  Instant ring_not_before_ = Instant::min();
  Instant next_sync_;
  Instant sync_not_before_ = Instant::min();
  Instant sync_begun_ = Instant::min();  ///< the last that went out
  unsigned hurried_ = 0;                 ///< exchanges still to follow each other closely
  Instant next_housekeeping_;

  bool synced_ = false;
  bool booted_ = false;      ///< after this start all have said what they run, or had their time
  mutable NodeId unlisted_;  ///< had not said what it runs when that was asked last
  Instant unsynced_since_;
  bool dirty_ = true;  ///< the records or the view changed: look again
  Instant look_not_before_ = Instant::min();
  Instant calm_at_ = Instant::min();
  bool was_ready_ = false;

  EngineUp engine_;
  bool engine_up_ = false;
  std::string engine_fault_;
  Instant engine_grace_;  ///< until then a silent engine may still be starting
  bool listed_ = false;
  bool others_known_ = false;    ///< after this start, once
  uint64_t inventory_size_ = 0;  ///< as its info says
  struct Superseding {
    Epoch epoch = 0;
    Instant due;
    Instant at_last;  ///< though not all came that it said anew
  };
  /// Starts that lack a secret, a config or a network, which may be on its way, and until when they
  /// wait.
  std::vector<std::pair<Instant, StartTask>> held_starts_;
  std::map<NodeId, Superseding> inventories_;  ///< when what these said in earlier epochs goes
  Instant supersede_at_ = kNever;              ///< the first of those

  IndexClaim claim_;
  bool claims_dirty_ = true;
  bool networks_dirty_ = true;  ///< two of them may have one subnet
  Instant move_not_before_ = Instant::min();
  uint64_t claiming_ = 0;  ///< the edit under way
  Instant claim_not_before_ = Instant::min();
  AddressGiver giver_;
  /// Of tasks from before their start until they are gone, by task id.
  std::map<std::string, std::vector<Attachment>> allotted_;
  std::vector<ContainerInfo> unnamed_;  ///< as the engine listed them: on networks not known here
  std::deque<Attaching> attaching_;
  /// Of containers that have addresses in a slice which is another's now, by container and network.
  std::map<std::pair<std::string, std::string>, Attachment> moves_;
  uint64_t next_attach_ = 1;
  std::map<std::string, uint32_t> networks_up_;        ///< by id: its MTU here
  std::map<std::string, std::string> network_faults_;  ///< by id
  std::vector<HostContainer> host_containers_;
  bool host_containers_listed_ = false;
  HostRoutes host_routes_;
  HostOverlay overlay_told_;
  bool addresses_lead_ = true;
  Instant traffic_due_ = kNever;  ///< after a start
  std::optional<Ruleset> traffic_told_;
  Instant grown_at_ = kNever;  ///< when the next task is young no more
  OverlayFeed overlay_feed_;
  std::set<std::string> networks_needed_;  ///< as of the last look
  bool overlay_dirty_ = true;  ///< what the host was told of networks, paths and traffic may be old
  DnsZone names_;
  DnsFeed names_feed_;
  PathPlan paths_told_;
  NamesServed names_served_;

  uint64_t next_edit_ = 1;
  std::deque<PendingEdit> edits_;
  std::optional<EditInFlight> editing_;
  bool enrolled_ = false;   ///< as it should be; asked again when something has changed
  uint64_t enrolling_ = 0;  ///< the edit under way
  Instant enrol_not_before_ = Instant::min();
  std::string homes_to_write_;            ///< of a service, as of the last look; empty: none
  uint64_t writing_homes_ = 0;            ///< the edit under way
  std::map<SlotKey, Instant> takeovers_;  ///< somebody asked for them; until when they are tried
  uint64_t noted_ = 0;  ///< the reconciler's changes when rollouts were looked at last
  Instant homes_not_before_ = Instant::min();
  StoreBatch unsaved_;
  uint64_t next_persist_ = 1;
  uint64_t saving_ = 0;
  Receipts receipts_;
  StoreBatch being_saved_;
  std::optional<SharedRing> ring_being_saved_;
  Instant save_not_before_ = Instant::min();
  std::string disk_fault_;

  struct Handover {
    Leave then;
    Instant until;
  };
  std::optional<Handover> handover_;  ///< meanwhile it is a member as any other
  std::optional<Leave> leaving_;
  Instant leave_at_ = kNever;

  struct OwnAlive {
    Bytes bytes;
    Signature signature{};
  };
  mutable OwnAlive own_alive_;  ///< as signed last: it is told to many
  Now now_{};                   ///< of the call under way
  NodeEffects out_;             ///< gathered within a call
  /// Until the next look: who hears of them asks `nodes` and `tasks`, which follow from it.
  std::vector<ClusterEvent> untold_;
  std::map<NodeId, NodeId> name_clashes_;
};

}  // namespace kith
