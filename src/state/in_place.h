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

constexpr std::string_view kInPlaceFeature = "in-place";
/// Of the service whose one task means "the unit's containers may run here": its HostUnit.
constexpr const char* kInPlaceLabel = "io.kith.in-place";
/// Where the agent, the gate, the watchdog and the copier meet. It has a folder for each unit.
constexpr const char* kInPlaceRun = "/run/kith/in-place";
/// A link into each host's data_dir, so that a definition is one item on all hosts.
constexpr const char* kDefinitionsLink = "/run/kith/in-place/definitions";
/// Of a host with a unit. A stream numbers its items with one byte.
constexpr size_t kMaxInPlaceItems = 250;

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
  bool operator==(const UnitProject&) const = default;
};

/// The projects of one host, which fail over together.
struct HostUnit {
  std::string name;  ///< `host-nas`: its stack, and its project in operations
  NodeId origin = {};
  // The owner's choices.
  bool all = false;
  bool stay = false;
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
  std::string task = {};  ///< under which it has found that
  /// The latest restore. No definition from before it describes the containers of any host.
  std::string restore = {};
  bool operator==(const HostUnit&) const = default;

  [[nodiscard]] std::string service() const { return name + "_containers"; }
  /// The folder with the project's recorded containers.
  [[nodiscard]] StorageItem definition(const std::string& project) const;
  /// Ordered; none lies in another.
  [[nodiscard]] std::vector<StorageItem> items() const;
  /// `items`, divided into the smallest groups that keep each project in one.
  [[nodiscard]] std::vector<std::vector<StorageItem>> parts() const;
};

[[nodiscard]] std::string unit_name_of(std::string_view host);
[[nodiscard]] std::string to_json(const HostUnit& unit);
/// From a service's labels. Nothing also if a name in it could not be part of a path.
[[nodiscard]] std::optional<HostUnit> host_unit_in(
    const std::map<std::string, std::string>& labels);
/// The `lasting_pin` of each image of that unit.
[[nodiscard]] std::vector<ImagePin> unit_pins(const std::map<std::string, std::string>& labels);
[[nodiscard]] bool is_unit_project_name(std::string_view name);
[[nodiscard]] bool is_site_name(std::string_view name);

[[nodiscard]] inline bool is_definition(const StorageItem& item) {
  return item.name.starts_with(kDefinitionsLink);
}
[[nodiscard]] bool lies_in(const StorageItem& inner, const StorageItem& outer);
/// Without those that lie in another.
[[nodiscard]] std::vector<StorageItem> outermost(const std::set<StorageItem>& items);

/// The files of one unit in kInPlaceRun. A folder has one file for each container, named by its ID.
struct UnitFiles {
  explicit UnitFiles(const std::string& unit) : top(kInPlaceRun + ("/" + unit)) {}
  [[nodiscard]] static UnitFiles of(const StorageItem& definition);

  std::string top;
  std::string permit = top + "/permit";    ///< the gate is open while this exists
  std::string task = top + "/task";        ///< for the next agent
  std::string live = top + "/live";        ///< they have passed the gate, and are to be fenced
  std::string fresh = top + "/fresh";      ///< they have passed it, and may be in no definition
  std::string refused = top + "/refused";  ///< by the gate
  std::string owed = top + "/owed";        ///< kith has yet to start them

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
