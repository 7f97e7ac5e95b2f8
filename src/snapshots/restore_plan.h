#pragma once

// What a snapshot becomes in this cluster: src/snapshots/README.md. Pure functions.

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "failover/storage.h"
#include "report/entries.h"
#include "snapshots/layout.h"
#include "snapshots/restore_record.h"
#include "state/backup.h"
#include "state/image_pin.h"
#include "state/in_place.h"
#include "state/network_doc.h"

namespace kith {

/// The documents of a snapshot, or of the cluster.
struct ParsedDefinitions {
  std::map<std::string, ServiceDoc> services = {};  ///< by name
  std::map<std::string, NetworkDoc> networks = {};  ///< by name
  std::map<std::string, DataDoc> data = {};         ///< by key
  std::map<NodeId, RosterDoc> roster = {};

  /// kInvalid: this version cannot read one of them.
  [[nodiscard]] static Result<ParsedDefinitions> parse(const Backup& documents);
};

/// All of a snapshot but its data and images.
struct RestoreSource {
  ParsedDefinitions definitions;
  std::vector<PartContents> parts;         ///< as RestoreRecord::parts
  std::vector<std::string> projects = {};  ///< see StoredDefinitions

  /// Without the data that the record spares.
  [[nodiscard]] RestoreSource without_spared(const RestoreRecord& record) const;
  /// All that its trees replace.
  [[nodiscard]] Selection selection() const;
  /// Whether it has the data of that project of a unit. One that was out of reach is only listed.
  [[nodiscard]] bool has_project(const HostUnit& unit, const std::string& project) const;
  /// Of all services, and of the containers of the projects that it has, each once.
  [[nodiscard]] std::vector<ImagePin> pins() const;
  /// Whether each mount of the item, and of anything in it, is read-only.
  [[nodiscard]] bool only_reads(const StorageItem& item) const;
};

/// The cluster that it goes into.
struct RestoreSite {
  NodeId self;
  ParsedDefinitions definitions = {};
  std::vector<NodeView> nodes = {};
  std::vector<CopySet> sets = {};
  std::map<NodeId, std::shared_ptr<const StorageDoc>> storage = {};
  std::map<NodeId, std::shared_ptr<const CopiesDoc>> copies = {};
  bool witnessed = false;                     ///< see StackSettings
  StorageSurvey survey = {};                  ///< for a plan: the answers to `restore_question`
  std::map<NodeId, std::string> silent = {};  ///< why the other hosts have given none
  std::vector<Ipv4Prefix> subnets = {};       ///< of the hosts' own addresses

  /// By name or ID, one that is up before one that is not. Null if there is none.
  [[nodiscard]] const NodeView* node(const std::string& name) const;
};

struct RestorePlan {
  RestoreRecord record;  ///< with the host of each part
  /// The standby that has to take over first. A stopped project does not fail over by itself.
  std::string promote = {};
  std::vector<std::string> lines = {};  ///< for people
};
/// Fails with the reason and its fix if the snapshot cannot be restored here.
[[nodiscard]] Result<RestorePlan> plan_project_restore(RestoreRecord record,
                                                       const RestoreSource& source,
                                                       const RestoreSite& site);

/// The highest CopyRank::decisions of the snapshot's data. A restore or a user's move raises it.
[[nodiscard]] uint64_t decisions_about(const RestoreSource& source, const RestoreSite& site);
/// Whether each service of the snapshot exists, with the snapshot's image.
[[nodiscard]] bool has_images_of(const RestoreSource& source, const RestoreSite& site);
/// kConflict if the services would start on another host's data than the replaced one.
[[nodiscard]] Status check_replaced(const RestoreRecord& record, const RestoreSource& source,
                                    const RestoreSite& site);

/// Whether the service mounts any of the part's data.
[[nodiscard]] bool mounts_part(const ServiceDoc& service, const PartContents& part);

/// A volume or path in one project's snapshot.
struct SnapshotItem {
  std::string project;
  std::string from;  ///< the host that had it
  std::string name;
  bool writes = false;
  bool live = false;

  /// Only such a copy is safe for a database.
  [[nodiscard]] bool consistent() const { return writes && !live; }
};
/// Of several projects that are restored together, the copy that brings `item`, which is among
/// `all`: the outermost folder, and then that of a project that writes to it.
[[nodiscard]] SnapshotItem provider_of(const SnapshotItem& item,
                                       const std::vector<SnapshotItem>& all);

struct FittedDefinitions {
  Backup groundwork;  ///< all that the services need, and the labels of nodes
  /// HomeHistory::origin is the host of each one's data, and `homes` has the slots with data there.
  std::vector<ServiceDoc> services;
  std::vector<NodeView> nodes;  ///< with the labels that they get
  std::set<std::string> notes;
};
/// The snapshot's documents with this cluster's hosts, IDs and protection. Parts may lack hosts.
[[nodiscard]] Result<FittedDefinitions> fit_definitions(const RestoreRecord& record,
                                                        const RestoreSource& source,
                                                        const RestoreSite& site);
/// By its constraints and platforms, as if it were started.
[[nodiscard]] bool may_run_on(const ServiceSpec& spec, const NodeView& node);

}  // namespace kith
