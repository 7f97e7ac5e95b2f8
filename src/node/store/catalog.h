#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/node_map.h"
#include "base/pool.h"
#include "engine/task_index.h"
#include "gossip/message.h"
#include "state/claim_doc.h"
#include "state/copies.h"
#include "state/data_doc.h"
#include "state/mesh_record.h"
#include "state/network_doc.h"
#include "state/records.h"
#include "state/storage.h"
#include "state/witness_doc.h"
#include "store/doc_store.h"
#include "store/observed_store.h"

namespace kith {

/// Whose entry in the roster a document's key names, if it is the key of one.
[[nodiscard]] std::optional<NodeId> node_of_roster_key(std::string_view key);

/// What this node has seen of a witness on its own stream.
struct WitnessSight {
  bool up = false;  ///< it answers, and its mail is merged
  bool other_side = false;
  bool silent = false;
  bool has_copies = false;  ///< see WitnessMail
  bool votes = false;
  bool stops = false;
  std::vector<uint64_t> hears = {};  ///< as in its last answer
  bool misses_a_host = false;        ///< that is up and has copies
  Instant since = kNever;            ///< `up` has had this value
  Duration round_trip{};
  Endpoint address = {};
  std::string version = {};
  std::string store_fault = {};
  bool operator==(const WitnessSight&) const = default;
};

/// The stores' records, decoded once a change. A record that does not decode, or requires an
/// unknown feature, is listed in `unreadable` and stays in the store as it is.
class Catalog {
 public:
  using Task = TaskIndex::Entry;
  using Tasks = std::map<std::string, Task>;                                         ///< by task id
  using Containers = std::map<std::string, std::shared_ptr<const ContainerRecord>>;  ///< by id
  using Refusals = std::map<SlotKey, RefusedRecord>;

  explicit Catalog(Pool* pool = nullptr, Features supported = own_capabilities().features)
      : pool_(pool), supported_(std::move(supported)) {}

  /// Entries of the roster for which `counts` is false are left out.
  void filter_roster(std::function<bool(const RosterDoc&)> counts) { counts_ = std::move(counts); }
  /// Told when somebody has changed the availability or the labels of a node.
  void on_node_update(std::function<void(const RosterDoc&)> told) { told_ = std::move(told); }
  void document_changed(const DocStore& docs, const std::string& key);
  void observed_changed(const ObservedStore& observed, const NodeId& node, const std::string& key);
  /// Of this node nothing is shown from now on, whatever the stores hold.
  void hide(const NodeId& node);

  /// What a document is about, as events name it.
  struct Subject {
    std::string type;
    std::string id;
    std::string name;
  };
  /// Of a service, secret, config or network that is there.
  [[nodiscard]] std::optional<Subject> subject_of(const std::string& key) const;

  /// What the last change of a document made of a service or node that was there and is: the
  /// attributes of Swarm's events, such as `replicas.old` and `replicas.new`.
  [[nodiscard]] const std::map<std::string, std::string>& differences() const {
    return differences_;
  }

  [[nodiscard]] const std::map<std::string, std::shared_ptr<const ServiceDoc>>& services() const {
    return services_;
  }
  /// Whether no user has updated the service since it had this Version.Index. kith's own edits,
  /// such as an image pin or a home, change the index too.
  [[nodiscard]] bool same_spec_since(const std::string& service, uint64_t index) const;
  [[nodiscard]] const NodeMap<RosterDoc>& roster() const { return roster_; }
  struct Witness {
    WitnessDoc doc;
    WitnessSight sight = {};
  };
  /// The enrolled ones. They are not on the roster, but each has an `info`.
  [[nodiscard]] const std::map<NodeId, Witness>& witnesses() const { return witnesses_; }
  /// Null if that node is none.
  [[nodiscard]] const Witness* witness(const NodeId& node) const;
  /// By key, also those that await their witness.
  [[nodiscard]] const std::map<std::string, WitnessDoc>& witness_docs() const {
    return witness_docs_;
  }
  /// False if nothing but the round trip has changed.
  bool see_witness(const NodeId& node, WitnessSight sight);
  /// What is known of rollouts, present and past, by service.
  [[nodiscard]] const std::map<std::string, std::shared_ptr<const RolloutDoc>>& rollouts() const {
    return rollouts_;
  }
  /// Of the present one of this service; null if nothing is.
  [[nodiscard]] const RolloutDoc* rollout_of(const ServiceDoc& service) const;
  /// Secrets and configs, by the keys of their documents.
  [[nodiscard]] const std::map<std::string, std::shared_ptr<const DataDoc>>& data() const {
    return data_;
  }
  /// Overlay networks, by name.
  [[nodiscard]] const std::map<std::string, std::shared_ptr<const NetworkDoc>>& networks() const {
    return networks_;
  }
  /// macvlan and ipvlan networks, by name.
  [[nodiscard]] const std::map<std::string, std::shared_ptr<const NetworkDoc>>& lans() const {
    return lans_;
  }
  [[nodiscard]] const NodeMap<ClaimDoc>& claims() const { return claims_; }
  /// The last that each node has published, even before this agent started.
  [[nodiscard]] const std::map<NodeId, MeshRecord>& meshes() const { return meshes_; }
  /// Null: it has published none.
  [[nodiscard]] const MeshRecord* mesh(const NodeId& node) const;
  /// An empty body removes the record. False if nothing has changed.
  bool set_mesh(const NodeId& node, ByteView body);
  /// Of no service, on overlay networks.
  [[nodiscard]] const std::map<NodeId, Containers>& containers() const { return containers_; }
  [[nodiscard]] const NodeMap<Tasks>& tasks() const { return tasks_; }
  /// The same tasks by slot; goes on changing with the catalog.
  [[nodiscard]] std::shared_ptr<const TaskIndex> tasks_by_slot() const { return by_slot_; }
  [[nodiscard]] const std::map<NodeId, Refusals>& refusals() const { return refusals_; }

  /// Of the services that need any.
  [[nodiscard]] const std::map<std::string, std::shared_ptr<const StorageNeeds>>& storage_needs()
      const {
    return storage_needs_;
  }
  /// By service.
  [[nodiscard]] const std::map<std::string, std::map<NodeId, StorageReport>>& storage_reports()
      const {
    return storage_reports_;
  }
  /// Also of nodes that were removed.
  [[nodiscard]] const std::map<NodeId, std::shared_ptr<const StorageDoc>>& storage() const {
    return storage_;
  }

  /// Also of nodes that were removed.
  [[nodiscard]] const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& copies() const {
    return copies_;
  }
  /// By the keys of their documents.
  [[nodiscard]] const std::map<std::string, std::shared_ptr<const TransferDoc>>& transfers() const {
    return transfers_;
  }

  /// Records that exist but cannot be used here, by key, each with the features that this agent
  /// lacks for it, if that is the cause. They must not be taken for removed.
  [[nodiscard]] const std::map<std::string, Features>& unreadable() const { return unreadable_; }
  /// Those that any document requires.
  [[nodiscard]] Features features_in_use() const;

  /// Grows with each change of services, networks, claims, the roster, and what nodes say of
  /// themselves.
  [[nodiscard]] uint64_t layout_changes() const { return layout_changes_; }
  /// Grows with each change of a task or container that is, or was, on an overlay network.
  [[nodiscard]] uint64_t attached_changes() const { return attached_changes_; }
  /// What that came to with each node's last such change.
  [[nodiscard]] const NodeMap<uint64_t>& attached() const { return attached_; }

  /// What has changed since this was asked last: services by name; nodes with their entry in the
  /// roster, and what they say of themselves, their tasks and refusals.
  struct News {
    std::set<NodeId> nodes;
    std::set<std::string> services;
    std::set<std::string> tasks_of;  ///< services whose tasks have changed
    bool storage = false;            ///< a host's reports, document or refusals have
  };
  [[nodiscard]] News take_news() { return std::exchange(news_, {}); }

  /// The task record under a key of the observed store; null if it is none, or not there.
  [[nodiscard]] std::shared_ptr<const TaskRecord> task(const NodeId& node,
                                                       const std::string& key) const;
  [[nodiscard]] const NodeInfo* info(const NodeId& node) const;
  /// Name of a node as it says itself, else as the roster remembers it, else its id.
  [[nodiscard]] std::string name_of(const NodeId& node) const;

 private:
  void differ(const std::string& what, std::string before, std::string after);
  void service_differs(const ServiceDoc& before, const ServiceDoc& after);
  void track_spec(const ServiceDoc* before, const ServiceDoc& after, uint64_t index);
  void set_needs(const ServiceDoc& doc);
  /// Storage may be named by a host's ID, name or platform.
  void follow_hosts();
  void follow_run(const std::string& service);
  void follow_encryption(const std::string& service);
  /// Returns the required features that this agent lacks.
  Features track_features(const std::string& key, const Document* document);
  /// False if nothing usable came of `document`, which may be null.
  bool decode_changed(const std::string& key, const Document* document);
  bool copies_changed(const std::string& key, const Document* document);
  bool roster_changed(const NodeId& node, const Document* document, bool supported);
  bool witness_changed(const std::string& key, const Document* document);
  void describe_witness(const Witness& witness);
  void info_changed(const NodeId& node, const Observed* record);
  void task_changed(const NodeId& node, const std::string& id, const Observed* record);
  void container_changed(const NodeId& node, const std::string& id, const Observed* record);
  void report_changed(const NodeId& node, const std::string& service, const Observed* record);
  void refusal_changed(const NodeId& node, const std::string& key, const Observed* record);

  Pool* pool_;
  Features supported_;
  std::map<std::string, Features> unreadable_;
  std::map<std::string, std::set<std::string>> feature_users_;  ///< document keys, by feature
  std::map<std::string, std::string> differences_;
  std::map<std::string, std::shared_ptr<const ServiceDoc>> services_;
  std::map<std::string, std::shared_ptr<const RolloutDoc>> rollouts_;
  /// The last kMaxAncestors indexes under which each service had its present spec.
  std::map<std::string, std::vector<uint64_t>> spec_indexes_;
  NodeMap<RosterDoc> roster_;
  std::map<std::string, WitnessDoc> witness_docs_;
  std::map<NodeId, Witness> witnesses_;
  std::map<std::string, std::shared_ptr<const DataDoc>> data_;
  std::map<std::string, std::shared_ptr<const NetworkDoc>> networks_;
  std::map<std::string, std::shared_ptr<const NetworkDoc>> lans_;
  NodeMap<ClaimDoc> claims_;
  std::map<NodeId, MeshRecord> meshes_;
  std::set<std::string> encrypted_;  ///< ids of networks
  std::map<NodeId, Containers> containers_;
  NodeMap<std::shared_ptr<const NodeInfo>> infos_;
  NodeMap<Tasks> tasks_;
  uint64_t layout_changes_ = 0;
  uint64_t attached_changes_ = 0;
  NodeMap<uint64_t> attached_;
  std::shared_ptr<TaskIndex> by_slot_ = std::make_shared<TaskIndex>();
  std::map<NodeId, Refusals> refusals_;
  std::map<std::string, std::shared_ptr<const StorageNeeds>> storage_needs_;
  std::map<std::string, std::map<NodeId, StorageReport>> storage_reports_;
  std::map<NodeId, std::shared_ptr<const StorageDoc>> storage_;
  std::map<NodeId, std::shared_ptr<const CopiesDoc>> copies_;
  std::map<std::string, std::shared_ptr<const TransferDoc>> transfers_;
  std::set<NodeId> hidden_;
  News news_;
  std::function<bool(const RosterDoc&)> counts_ = [](const RosterDoc&) { return true; };
  std::function<void(const RosterDoc&)> told_ = [](const RosterDoc&) {};
};

}  // namespace kith
