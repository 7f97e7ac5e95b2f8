#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "base/result.h"
#include "base/rng.h"
#include "gossip/key_ring.h"
#include "node/store/catalog.h"
#include "node/store/homes.h"
#include "node/store/work.h"
#include "overlay/plan/address_plan.h"
#include "state/action_record.h"
#include "state/backup.h"
#include "state/data_doc.h"
#include "state/image_pin.h"
#include "state/ingress.h"
#include "state/voters_doc.h"
#include "store/doc_store.h"

namespace kith {

// What people ask for through an API.
struct CreateService {
  std::string spec_json;
};
struct UpdateService {
  std::string id;
  uint64_t expected_index = 0;
  std::string spec_json;
  bool rollback = false;
};
struct RemoveService {
  std::string id;
};
/// A secret or a config.
struct CreateData {
  DataKind kind = DataKind::kSecret;
  std::string name;
  std::map<std::string, std::string> labels;
  std::string data;  ///< base64
  std::string templating = {};
};
struct UpdateData {
  DataKind kind = DataKind::kSecret;
  std::string id;
  uint64_t expected_index = 0;
  std::map<std::string, std::string> labels;
};
struct RemoveData {
  DataKind kind = DataKind::kSecret;
  std::string id;
};
struct CreateNetwork {
  NewNetwork network;
};
struct RemoveNetwork {
  std::string id;
};
struct UpdateNode {
  NodeId node;
  uint64_t expected_index = 0;
  Availability availability = Availability::kActive;
  std::map<std::string, std::string> labels;
};
struct RemoveNode {
  NodeId node;
};
/// Of the key ring; a ban also removes the node. What is random is the driver's to draw.
struct KeyEdit {
  enum What : uint8_t { kAdd, kUse, kRemove, kRotate, kBan };
  What what = kAdd;
  uint64_t key_id = 0;  ///< use, remove
  ClusterKey fresh;     ///< add, rotate, ban
  NodeId node;          ///< ban
  bool force = false;
};
/// This node's own entry in the roster: what an operator says in it stays.
struct Enrol {
  NodeId node;
  std::string name;
  std::string address;
  std::optional<Admission> admission;
};
/// This node's own claim to an index.
struct ClaimIndex {
  ClaimDoc claim;
};
/// Another subnet for the one that is displaced (address_plan.h).
struct MoveNetwork {
  std::string id;
};

/// The node's own: stores NetworkDoc::fits_tunnels in a network that 0.6.0 has sized for them.
struct KeepNetworkMtu {
  std::string id;
};
/// The homes that this host is to write: `rehomed`.
struct WriteHomes {
  std::string service;
};
/// The image that a version runs whose pin is still pending.
struct PinImage {
  std::string service;
  Generation generation = 0;
  ImagePin pin;
};
/// Every host has confirmed ServiceDoc::policy_change.
struct EndPolicyChange {
  std::string service;
  uint64_t change = 0;
};
/// Replaces ServiceDoc::shared_writer, unless the service has changed since that index.
struct WriteSharedWriter {
  std::string service;
  uint64_t expected_index = 0;
  std::optional<SharedWriter> writer;
};
/// All of a backup, or nothing.
struct RestoreDocuments {
  std::shared_ptr<const Backup> backup;
  bool force = false;  ///< over what was edited since
  bool dry_run = false;
  bool skip_unreadable = false;
  /// For a stopped project whose data comes back too: what exists under another ID is replaced.
  bool replace = false;
};
/// What the cluster remembers of this host's storage.
struct WriteStorage {
  StorageDoc doc;
};
/// Takes an item out of what the cluster remembers of a host.
struct ForgetStorage {
  NodeId node;
  StorageItem item;
};
/// Another home for a slot and its group, which start on whatever that host has.
struct MoveHome {
  SlotKey slot;
  NodeId to;
};
/// `kith move` of a slot that `moves_by_home`. The result is the TransferDoc's JSON if data has to
/// go with it, else as of MoveHome.
struct MoveSlot {
  SlotKey slot;
  NodeId to;
  bool no_copy = false;
  std::vector<std::string> binds = {};  ///< see `binds_named`
  bool for_link = false;  ///< as in TransferDoc. It is refused unless it carries every write.
  std::set<std::string> leaves = {};  ///< as in TransferDoc
  bool for_wish = false;              ///< as `for_link`
};
/// `kith start --alone`: the slot's copy set runs on this host's copy, and needs no lease until a
/// majority is back.
struct StartAlone {
  SlotKey slot;
};
/// What the cluster knows of this host's copies.
struct WriteCopies {
  CopiesDoc doc;
};
/// Ends the move with these decisions, unless another has replaced it. Without a reason it removes
/// the document, whose service is gone.
struct EndTransfer {
  SlotKey slot;
  uint64_t decisions = 0;
  std::string refused = {};
  bool came_home = false;  ///< the set has, so TransferDoc::chosen ends too
};
/// A group of voters: the first list of a new one, or what its voters chose.
struct WriteVoters {
  VotersDoc voters;
};
/// Any earlier one that awaits the successor of the same member is removed.
struct WriteWitness {
  WitnessDoc doc;
};
/// The next version of a project's files. The bundle's `version` is the one that it replaces.
struct PublishFiles {
  FileBundle bundle;
  bool force = false;
};
/// An empty body removes the record, which may then be another host's.
struct WriteAction {
  ActionRecord record;
};
struct Operation;
/// The records of operations, with those of their drills and restores.
struct ChangeOperations {
  enum What : uint8_t {
    kBegin,    ///< all or none. The result has their IDs, with spaces between them.
    kStep,     ///< the next version of one that this host performs
    kDismiss,  ///< ends the project's that no host performs, and removes its unreadable records
  };
  What what = kBegin;
  std::vector<std::shared_ptr<const Operation>> operations = {};
  std::string project = {};
};
using Edit =
    std::variant<CreateService, UpdateService, RemoveService, CreateData, UpdateData, RemoveData,
                 CreateNetwork, RemoveNetwork, UpdateNode, RemoveNode, KeyEdit, Enrol, ClaimIndex,
                 MoveNetwork, KeepNetworkMtu, WriteHomes, RestoreDocuments, MoveHome, WriteVoters,
                 PinImage, EndPolicyChange, WriteStorage, ForgetStorage, MoveSlot, WriteCopies,
                 EndTransfer, PublishFiles, WriteAction, StartAlone, ChangeOperations,
                 WriteSharedWriter, WriteWitness>;

/// The document an edit comes to.
struct Drafted {
  std::string key;
  bool remove = false;
  std::string body;
  std::string result;   ///< what the asker is told: a new service's id
  bool yields = false;  ///< loses against any other edit of the version that it is made from
  std::optional<Document> record = {};  ///< what is known of the rollout that it begins
  std::vector<Drafted> with = {};       ///< other documents of the same transaction
};

/// The host that drafts.
struct Drafting {
  NodeId self;
  OverlayConfig overlay;
  OwnPorts ports;
  uint64_t voters = 0;         ///< the group for new majority services; 0: there is none
  std::string no_voters = {};  ///< why not, and the mend
  /// False until Docker has listed the containers of this host once since the agent started.
  bool containers_known = true;
  /// The homes that the last preview of each service has shown to the user.
  const PlannedHomes* planned = nullptr;
  const FormerAddresses* former = nullptr;
  Duration round_trip{};                  ///< to a majority of the voters
  Duration shortest_lease{};              ///< that this round trip allows
  uint64_t boot = 0;                      ///< see NodeSetup
  std::optional<bool> fits_tunnels = {};  ///< for a new network
};

/// Checks an edit of one document against what is known and drafts its document. Writes nothing.
/// kNotFound, kConflict (name taken, stale index) and kInvalid carry Docker's words.
[[nodiscard]] Result<Drafted> draft(const Edit& edit, const Catalog& catalog, const DocStore& docs,
                                    const Work& work, const Drafting& host, WallTime now, Rng& rng);

/// What an update that is to be rolled back comes to, the same whoever works it out: its stamp and
/// author, and the next step. Nothing if there is nothing to go back to.
[[nodiscard]] std::optional<Document> rollback_of(const Document& failed);

/// Docker's Version.Index of a node that nobody wrote a document of yet is 1.
[[nodiscard]] uint64_t index_of(const DocStore& docs, std::string_view key);

}  // namespace kith
