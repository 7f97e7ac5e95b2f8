#pragma once

// What Docker and the disks of one host show to its keeper.

#include <array>
#include <optional>

#include "protected_host/definition.h"
#include "protected_host/gate_script.h"
#include "protected_host/host_traits.h"
#include "protected_host/trials.h"
#include "state/host_facts.h"

namespace kith::protected_host {

/// Of a network that a standby has created ahead. Its value is UnitMemory::preparation.
constexpr const char* kPreparedLabel = "io.kith.prepared";

/// From Docker's events. An inspection forgets all this once the container runs again.
struct LastExit {
  int code = 0;
  WallTime at = {};           ///< 0: none was seen
  WallTime memory_kill = {};  ///< of any process in the container
};

struct DockerView {
  struct Network {
    std::string id;
    std::string request;  ///< that creates it
    std::optional<Ipv4Prefix> subnet = {};
    bool spans_hosts = false;
    std::string preparation = {};  ///< its kPreparedLabel, which `request` lacks
  };
  struct Volume {
    std::string request;
    std::string folder = {};   ///< of one that is only a name for a folder or a device
    std::string project = {};  ///< whose Compose has made it, unless it only holds a marker
    bool plain = false;        ///< Docker holds its files
    bool remote = false;
    bool anonymous = false;
    bool vacant = false;  ///< it is plain, and has no files
  };

  std::map<std::string, Inspected> containers = {};  ///< by ID
  std::map<std::string, Network> networks = {};      ///< by name
  std::map<std::string, Volume> volumes = {};        ///< by name
  std::set<std::string> stopped = {};  ///< containers whose last run has ended by `docker stop`
  HostTraits host = {};
  std::map<std::string, LastExit> exits = {};  ///< by ID

  /// Null if there is none.
  [[nodiscard]] const Inspected* find(const std::string& id) const;
  /// The recordable containers, by project.
  [[nodiscard]] std::map<std::string, std::vector<const Inspected*>> projects() const;
  /// Whether all networks of the container still exist.
  [[nodiscard]] bool has_networks_of(const Inspected& container) const;
};

struct PathQuestion {
  /// kEntries: as kLinks, and the next change of a name in the folder causes a pass.
  enum class Detail : uint8_t { kNone, kLinks, kEntries, kText, kDatabase, kSize, kDisks };
  std::string path;
  Detail detail = Detail::kNone;
  auto operator<=>(const PathQuestion&) const = default;
};

/// Data of this size is copied again, as another item, within seconds.
constexpr int64_t kSmallBytes = int64_t{256} << 20;
constexpr int64_t kSmallNames = 2000;

/// Of what the path leads to.
struct PathFacts {
  enum class Kind : uint8_t { kMissing, kFolder, kFile, kOther, kSilent };
  Kind kind = Kind::kMissing;
  std::string real = {};                ///< without links
  std::string identity = {};            ///< equal for all names of one folder or file
  std::vector<std::string> links = {};  ///< the paths of the symbolic links in a folder
  std::string text = {};
  bool sqlite_with_wal = false;
  bool sqlite = false;
  bool unmounted = false;  ///< it is missing, and so is the disk that it would be on
  std::map<std::string, std::string> link_texts = {};  ///< of `links`, without kith's markers
  std::vector<std::string> entries = {};  ///< with `links`: its files and folders, but not kith's
  std::string mount = {};  ///< the top of the file system that it is on, or would be created on
  bool large = false;      ///< of kSize: it has more than kSmallBytes or kSmallNames
  std::vector<std::string> disks = {};  ///< of kDisks: the tops of other file systems in the folder
};

/// The files of UnitFiles.
struct UnitMarks {
  enum class Kind : uint8_t { kOpen, kLive, kFresh, kRefused, kOwed, kEarlier };
  static constexpr size_t kKinds = 6;

  /// The names of the files. They are read before Docker is, which is then sure to list them.
  std::array<std::set<std::string>, kKinds> of_kind = {};
  bool permit = false;  ///< both before and after Docker was read

  [[nodiscard]] std::set<std::string>& operator[](Kind kind) {
    return of_kind.at(static_cast<size_t>(kind));
  }
};

/// What a host must remember of a unit through a boot.
struct UnitMemory {
  GateRule served = {};  ///< these containers here are the unit's
  /// Outside containers that use its data, and were stopped with it.
  std::set<std::string> held = {};
  /// Names the networks that were created for a takeover, until it has come or they are removed.
  std::string preparation = {};
  /// Of the unit's image tags: a Compose project of this standby has used them too, and may be
  /// down.
  std::set<std::string> own_tags = {};
  bool operator==(const UnitMemory&) const = default;
};

/// A recorded container that is not this host's yet.
struct Creation {
  std::string project;
  Container recorded;
  std::string id = {};  ///< here
  std::string error = {};
};

struct Sight {
  DockerView docker = {};
  std::map<std::string, UnitMarks> marks = {};  ///< by unit

  // What the keeper has had written. Whoever fails to do so must correct these.
  std::map<std::string, UnitMemory> memory = {};                    ///< by unit
  std::optional<std::vector<GateRule>> gate = {};                   ///< nothing: not known
  std::map<StorageItem, std::optional<Clearance>> clearances = {};  ///< by definition, if known

  // The answers to a Look. They count for one pass, and those on paths until Docker is read again.
  std::map<PathQuestion, PathFacts> paths = {};
  std::map<std::string, UnitImage> tags = {};  ///< the key is empty if Docker has no such image
  std::map<std::string, bool> images = {};     ///< whether Docker has it, by key
  std::map<StorageItem, Result<Definition>> definitions = {};  ///< kNotFound: there is no file
  std::map<std::string, Result<std::vector<std::string>>> injected = {};  ///< by container
  std::optional<std::vector<HostFacts::Listener>> listeners = {};
  std::map<std::string, bool> addresses = {};         ///< whether a socket can be bound to it
  std::optional<std::set<std::string>> plugins = {};  ///< the names of Docker's enabled ones
  std::optional<HostDevices> devices = {};            ///< no event of Docker reports a change
  std::optional<bool> shutting_down = {};

  Trials trials = {};  ///< the driver notes their answers between two passes

  // The results of the last Create and Start.
  std::vector<Creation> created = {};
  std::map<std::string, std::string> start_errors = {};  ///< by container

  void forget_answers();
};

}  // namespace kith::protected_host
