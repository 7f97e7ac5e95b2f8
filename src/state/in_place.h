#pragma once

// What the cluster knows of containers that are protected in place: docs/design/in-place.md. It has
// names, paths and images, and no environment value.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/image_pin.h"
#include "state/storage.h"

namespace kith {

/// An agent without it is older than 0.6.0.
constexpr std::string_view kWriterPartsFeature = "writer-parts";
/// The rest of a parent folder is one item: HostUnit::has_rests.
constexpr std::string_view kParentRestsFeature = "parent-rests";
/// Of the service whose one task means "the unit's containers may run here": its HostUnit.
constexpr const char* kInPlaceLabel = "io.kith.in-place";
/// Where the agent, the gate, the watchdog and the copier meet. It has a folder for each unit.
constexpr const char* kInPlaceRun = "/run/kith/in-place";
/// A link into each host's data_dir, so that a definition is one item on all hosts.
constexpr const char* kDefinitionsLink = "/run/kith/in-place/definitions";
/// Of a host with a unit. A stream numbers its items with one byte.
constexpr size_t kMaxInPlaceItems = 250;
/// Of HostUnit::removed. The containers of a project that is forgotten stay, and cannot start.
constexpr size_t kMaxRemovedProjects = 64;

struct UnitPort {
  std::string protocol = "tcp";
  uint16_t number = 0;
  std::string address = {};  ///< empty: all
  auto operator<=>(const UnitPort&) const = default;
};

/// An ImagePin without what only services need.
struct UnitImage {
  std::string name;
  std::string key = {};
  std::string id = {};
  uint64_t size = 0;
  std::string digest = {};  ///< in the registry of `name`; empty if none is known to have it
  auto operator<=>(const UnitImage&) const = default;

  /// It is copied from another host, since a registry's tag may have moved.
  [[nodiscard]] ImagePin pin() const;
  /// For a snapshot, which holds only the images that no registry has.
  [[nodiscard]] ImagePin lasting_pin() const;
};

/// Why a container is not up. Only the first can be its owner's wish.
enum class Ailment : uint8_t { kStopped, kRestarting, kUnhealthy };
/// `stopped`, `restarting`, `unhealthy`
[[nodiscard]] std::string_view to_string(Ailment ailment);

/// A Compose project, or one container of `docker run`.
struct UnitProject {
  std::string folder = {};
  std::set<std::string> containers = {};
  std::set<UnitPort> ports = {};
  std::set<std::string> sites = {};  ///< the host names that a proxy serves for it
  std::set<StorageItem> items = {};  ///< copied at one instant
  std::set<StorageItem> files = {};  ///< outside those, and read only by Compose
  std::set<UnitImage> images = {};
  bool writes_share = false;
  bool runs = false;                           ///< a container of it is meant to
  bool starting = false;                       ///< kith has started one that is not up yet
  std::string trouble = {};                    ///< why kith cannot bring it up
  std::map<std::string, Ailment> not_up = {};  ///< by the container's name
  std::set<StorageItem> read_only = {};        ///< of `items`: paths that its containers only read
  /// Paths that its containers mount, and that are other names of a place in an item: that place.
  std::map<std::string, std::string> links = {};
  /// Its folders that hold other projects' items, and whether it can write there. The rest of
  /// each is among its `items`: state/parent_rest.h.
  std::map<std::string, bool> parents = {};
  bool awaits_health = false;  ///< it is `starting` only because a health check has yet to pass
  /// Paths in `parents` that are no part of the rest, and no item under that name either.
  std::set<std::string> spared = {};
  /// By parent folder, until the standbys have its rest: those of `items` that 0.6.0 has listed as
  /// its entries, and that the rest has too.
  std::map<std::string, std::set<StorageItem>> superseded = {};
  /// Containers that are not known to be healthy, or were not when they stopped or were removed.
  std::set<std::string> unproven = {};
  /// What `not_up` cannot say, by the container's name: `has exited with status 1`.
  std::map<std::string, std::string> failures = {};
  bool operator==(const UnitProject&) const = default;

  /// Whether its definition and the data that it writes must be copied at one instant with that one
  /// of its `items`.
  [[nodiscard]] bool waits_for(const StorageItem& item) const;
  /// Whether any of its `items` lies in that one.
  [[nodiscard]] bool has_data_in(const StorageItem& outer) const;
  /// Whether one that it waits for lies in that one.
  [[nodiscard]] bool writes_in(const StorageItem& outer) const;
  /// Whether the item lies in one that it waits for.
  [[nodiscard]] bool writes(const StorageItem& item) const;
  /// Whether its containers can see any of that item.
  [[nodiscard]] bool uses(const StorageItem& item) const;
};

/// A host is to have the primary copy of an item, and has not published that yet.
struct Taking {
  NodeId host = {};
  uint64_t after = 0;    ///< claims up to this generation are void
  bool on_copy = false;  ///< the owner has chosen the host's standby copy
  bool operator==(const Taking&) const = default;
};

/// Items that fail over together: all that some projects write, or one that none writes.
struct UnitPart {
  std::vector<StorageItem> items;
  std::set<std::string> projects = {};
  std::set<std::string> readers = {};  ///< other projects, which do not start without it
};

/// The projects of one host, which share a lease and an address.
struct HostUnit {
  std::string name;  ///< `host-nas`: its stack, and its project in operations
  NodeId origin = {};
  /// It has the item `anchor`, so each part has its own fate. A unit of 0.4.0, and one that a
  /// restore has brought into a new cluster, get it with their primary's first edit.
  bool anchored = false;

  // The owner's choices.
  bool all = false;
  bool stay = false;
  Duration return_after = {};  ///< the first wait before the way home; zero: the default
  std::set<std::string> chosen = {};
  std::set<std::string> skipped = {};
  std::set<std::string> excluded = {};  ///< absolute paths, and names of volumes
  std::set<std::string> accepted = {};  ///< projects that a plan has shown as staying behind
  // What the host that serves has found.
  std::map<std::string, UnitProject> projects = {};
  std::map<std::string, std::string> behind = {};  ///< why each cannot follow
  std::set<std::string> shares = {};               ///< bind sources on network file systems
  /// Added items that a standby lacks. No definition there needs them, so it can do without.
  std::set<StorageItem> joining = {};
  /// Added items that no standby has accepted yet. They are not sent, and its gate ignores them.
  std::set<StorageItem> unchecked = {};
  std::map<StorageItem, Taking> taking = {};
  std::map<std::string, std::string> unfit = {};  ///< why each of `projects` cannot follow now
  std::map<std::string, NodeId> behind_on = {};   ///< the host of each of `behind`, if not the home
  std::vector<std::string> removed = {};          ///< by the owner; the latest last
  std::set<StorageItem> deleted = {};  ///< by the owner, while another host had them in place
  std::string task = {};               ///< under which it has found that
  /// The latest restore. No definition from before it describes the containers of any host.
  std::string restore = {};
  /// For snapshots: the folder and the data of each of `behind` that is on the home.
  std::map<std::string, UnitProject> behind_data = {};
  NodeId home = {};  ///< the last one that has served it; none: `origin`
  /// False: a release before 0.6.0 has listed it, in which a parent folder took in other items.
  bool by_writers = false;
  /// False until all agents have kParentRestsFeature. A parent folder's entries are items then.
  bool has_rests = false;
  /// The owner's choices of `--sync` and `--no-sync`, by project. They precede CopyPolicy::sync.
  std::map<std::string, bool> sync = {};
  bool operator==(const HostUnit&) const = default;

  [[nodiscard]] std::string service() const { return name + "_containers"; }
  /// The folder with the project's recorded containers.
  [[nodiscard]] StorageItem definition(const std::string& project) const;
  /// An empty folder that always goes with the lease. Its copies tell which host is the primary.
  [[nodiscard]] StorageItem anchor() const { return definition(""); }
  /// False until the standbys have the anchor: all projects then fail over together.
  [[nodiscard]] bool has_fates() const { return anchored && !joining.contains(anchor()); }
  /// Ordered; none lies in another.
  [[nodiscard]] std::vector<StorageItem> items() const;
  /// Those that a standby has accepted.
  [[nodiscard]] std::vector<StorageItem> checked_items() const;
  /// `items`, divided into the smallest groups that keep each project with what it writes.
  [[nodiscard]] std::vector<UnitPart> parts() const;
  /// The paths among `items` that no container can write to.
  [[nodiscard]] std::vector<StorageItem> read_only() const;
};

/// An item that its own project gives up stays whole while another one writes in it. That one would
/// otherwise be without a standby for a new first copy.
void keep_outer_items(const HostUnit& before, HostUnit& next);
[[nodiscard]] std::string unit_name_of(std::string_view host);
[[nodiscard]] std::string to_json(const HostUnit& unit);
/// For ServiceSpec::unit. Nothing also if a name in it could not be part of a path.
[[nodiscard]] std::optional<HostUnit> host_unit_in(
    const std::map<std::string, std::string>& labels);
/// The `lasting_pin` of each image of that unit.
[[nodiscard]] std::vector<ImagePin> unit_pins(const HostUnit& unit);
[[nodiscard]] bool is_unit_project_name(std::string_view name);
[[nodiscard]] bool is_site_name(std::string_view name);

[[nodiscard]] inline bool is_definition(const StorageItem& item) {
  return item.name.starts_with(kDefinitionsLink);
}
[[nodiscard]] inline bool is_anchor(const StorageItem& item) {
  return is_definition(item) && item.name.find('.') + 1 == item.name.size();
}
/// Without kith's own: the definitions and the anchor.
[[nodiscard]] std::vector<StorageItem> user_items(std::vector<StorageItem> items);
/// The definitions among them, without the anchor.
[[nodiscard]] std::vector<StorageItem> project_definitions(std::vector<StorageItem> items);
[[nodiscard]] std::string project_defined_by(const StorageItem& definition);
[[nodiscard]] std::vector<std::string> projects_defined_in(const std::vector<StorageItem>& items);
[[nodiscard]] bool lies_in(const StorageItem& inner, const StorageItem& outer);
[[nodiscard]] inline bool overlap(const StorageItem& one, const StorageItem& other) {
  return lies_in(one, other) || lies_in(other, one);
}
/// Without those that lie in another.
[[nodiscard]] std::vector<StorageItem> outermost(const std::set<StorageItem>& items);

/// The files of one unit in kInPlaceRun. A folder has one file for each container, named by its ID.
struct UnitFiles {
  explicit UnitFiles(const std::string& unit) : top(kInPlaceRun + ("/" + unit)) {}
  [[nodiscard]] static UnitFiles of(const StorageItem& definition);

  std::string top;
  std::string permit = top + "/permit";  ///< the gate is open while this exists
  std::string task = top + "/task";      ///< for the next agent
  std::string live = top + "/live";      ///< they have passed the gate, and are to be fenced
  std::string open = top + "/open";      ///< by name: the projects that the permit covers
  /// As `ID.PROJECT`: they have passed it, and may be in no definition of that project.
  std::string fresh = top + "/fresh";
  std::string refused = top + "/refused";  ///< by the gate
  std::string owed = top + "/owed";        ///< kith has yet to start them
  std::string starts = top + "/starts";    ///< by project: OutputProgress::Starts

  [[nodiscard]] std::string clearance(const StorageItem& definition) const;
};

/// The agent's word to the copier that a definition is that of Docker's containers. It is withdrawn
/// before the definition changes.
struct Clearance {
  uint64_t serial = 0;
  std::set<NodeId> peers = {};       ///< that have its images
  std::set<StorageItem> items = {};  ///< that a round must carry with it
  bool operator==(const Clearance&) const = default;

  /// No `peer`: for a snapshot. `fresh`: a container has passed the gate, and may be in no
  /// definition.
  [[nodiscard]] bool allows(const std::optional<NodeId>& peer,
                            const std::vector<StorageItem>& carried, bool fresh = false) const;
};
[[nodiscard]] std::string to_json(const Clearance& clearance);
[[nodiscard]] Result<Clearance> clearance_from_json(std::string_view json);

}  // namespace kith
