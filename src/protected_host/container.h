#pragma once

// One of the owner's containers: what Docker shows of it, and what creates it again.

#include <functional>

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/json_fwd.h"
#include "state/in_place.h"
#include "state/records.h"

namespace kith::protected_host {

/// Begins the folder beside an item that holds its standby copy: io/standby_marker.h.
constexpr const char* kStandbyCopyPrefix = "/.kith-standby-";

constexpr size_t kMaxInjectedFiles = 64;  ///< of a container

/// What is recorded. It has environment values, so only the primary and its standbys hold it.
struct Container {
  std::string id = {};
  std::string name = {};
  std::string service = {};  ///< of Compose
  std::string replica = {};  ///< equal in a container and in the one that replaces it
  /// The JSON of a request that creates it, with all its endpoints. Other containers go by name.
  std::string body = {};
  /// JSON: the values of `body` that are its host's. Empty in a record of 0.4.0.
  std::string of_host = {};
  UnitImage image = {};
  std::string tag = {};  ///< by which it names its image; empty for an ID or a digest
  std::map<StorageItem, bool> mounts = {};  ///< true: writable
  std::set<StorageItem> copied = {};        ///< it is not created without these
  std::set<std::string> networks = {};      ///< that a user has made
  std::set<UnitPort> ports = {};
  std::set<std::string> sites = {};     ///< the host names in its labels for Traefik or Caddy
  std::set<std::string> partners = {};  ///< containers whose namespaces, volumes or names it uses
  std::map<std::string, std::string> depends_on = {};  ///< Compose's conditions, by service
  bool restarts = false;                               ///< it has a restart policy
  bool wanted = false;                                 ///< its owner means it to run
  bool sound = false;                                  ///< it ran, and was not unhealthy
  std::set<std::string> twins = {};                    ///< the IDs of its equals on other hosts
  /// Tar archives in base64, of the configs and secrets that Compose has copied into it.
  std::vector<std::string> injected = {};
  bool operator==(const Container&) const = default;
};

constexpr Duration kDefaultStopGrace = std::chrono::seconds(10);

struct Inspected : Container {
  enum class State : uint8_t { kCreated, kRunning, kRestarting, kExited };
  enum class Kind : uint8_t {
    kCompose,
    kLoose,
    kPassing,  ///< of `compose run`, `docker run --rm` or a build: it is fenced, and not recorded
    kOfKith,
  };
  Kind kind = Kind::kLoose;
  std::string project = {};  ///< of a loose one: its name
  std::string folder = {};
  std::vector<std::string> compose_files = {};  ///< and those of --env-file
  std::set<std::string> devices = {};
  std::set<std::string> network_ids = {};
  std::set<std::string> fixed_on = {};  ///< the networks on which it has a fixed address
  std::string runtime = {};
  State state = State::kCreated;
  Health health = Health::kNone;
  int exit_code = 0;
  int pid = 0;
  std::string error = {};  ///< of its last start
  WallTime created = {};
  WallTime started = {};
  std::set<std::string> mounted_at = {};  ///< the paths in it
  std::string manifest = {};  ///< of its image in the containerd store. A rebuild can keep it.
  bool resumes = false;  ///< Docker takes it for interrupted, and starts it when Docker next starts
  bool named_by_id = false;  ///< it has Docker's socket, and its ID is its host name on each host
  Duration stop_grace = kDefaultStopGrace;
  bool crashed = false;  ///< it has exited with an error, and nobody had stopped it
  /// Of one that has exited: whether that was by `docker stop`. Nothing if Docker's record is
  /// unread.
  std::optional<bool> was_stopped = {};
  bool out_of_memory = false;  ///< the kernel has killed a process of it in its last run
  int64_t restart_count = 0;   ///< by its restart policy, since anyone else has started it
  WallTime finished = {};
  bool paused = false;  ///< by `docker pause`

  [[nodiscard]] bool recordable() const { return kind <= Kind::kLoose; }
  [[nodiscard]] bool active() const {
    return state == State::kRunning || state == State::kRestarting;
  }
};

/// Compose creates a replacement under a temporary name, and renames it later.
[[nodiscard]] std::string final_name(std::string_view name);

/// The labels of the image with that ID.
using ImageLabels = std::function<std::map<std::string, std::string>(const std::string&)>;

/// `names`: of all containers, by ID. `stored`: Docker's config.v2.json, which has what an
/// inspection does not show. Of its image it gives only the name and the ID.
[[nodiscard]] Result<Inspected> read_container(std::string_view inspection,
                                               const std::map<std::string, std::string>& names,
                                               const ImageLabels& image_labels = {},
                                               std::string_view stored = {});

/// Container::injected after a new look. A file that the look has not recognised stays.
[[nodiscard]] std::vector<std::string> merge_injected(const std::vector<std::string>& before,
                                                      const std::vector<std::string>& found);

/// Replaces each name or ID of another container in a HostConfig.
void change_partners(Json& host, const std::function<std::string(const std::string&)>& change);

}  // namespace kith::protected_host
