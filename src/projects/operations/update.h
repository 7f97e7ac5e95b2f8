#pragma once

// What an update is to do, and what it has found: src/projects/README.md.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "projects/operations/drill.h"
#include "state/storage.h"

namespace kith {

constexpr size_t kMaxUpdateLog = 1500;  ///< bytes
constexpr uint32_t kLongestUpdateWaitS = 86'400;

/// Of a pull.
struct PulledImages {
  std::map<std::string, int> replicas = {};       ///< the services that run
  std::set<std::string> ailing = {};              ///< those that were failing already
  std::set<std::string> old_images = {};          ///< each service, with its image's ID
  std::map<std::string, std::string> newer = {};  ///< by tag, the ID that no container has
  WallTime built = {};                            ///< the youngest of those
  bool operator==(const PulledImages&) const = default;
};

struct UpdateOrder {
  /// What an undo restores. The update takes the first of these that it can get.
  enum class Backup : uint8_t {
    kPoint,
    kSnapshot,
    kNone,      ///< it goes on only if `without_backup`
    kNeedless,  ///< the services have no data, and roll
  };
  /// A project of the protected host, a stack, or a service that is in none.
  std::string member = {};
  std::set<std::string> tags = {};               ///< of a protected host: those that have moved
  std::map<std::string, std::string> pins = {};  ///< else: by service, its new ImagePin as JSON
  std::set<StorageItem> written = {};            ///< what a snapshot must have
  Backup backup = Backup::kPoint;
  bool without_backup = false;     ///< the user has accepted that
  std::string lacks = {};          ///< why it has no better backup
  std::string home = {};           ///< the user's, for Compose
  std::string docker_config = {};  ///< the folder with the user's logins
  Duration watch = std::chrono::minutes(2);
  Duration min_age = {};
  bool retries = false;                 ///< also an image that it has run
  std::set<std::string> rejected = {};  ///< the IDs of the last update
  std::vector<DrillPort> ports = {};
  // Progress:
  PulledImages pulled = {};
  bool awaits_consent = false;  ///< it has ended for the lack of a backup
  bool stopped = false;
  /// The time of the backup at the stop. From then on the new version may have run.
  int64_t point = 0;
  std::string snapshot = {};                         ///< the ID of that backup, if it has one
  std::map<std::string, uint64_t> generations = {};  ///< that it has given to the services
  WallTime started = {};                             ///< the new version
  bool migrated = false;                             ///< the undo has to restore the point
  std::string taken_from = {};                       ///< the host that was the primary before
  std::string culprit = {};  ///< the container that has failed, if the watch knows it
  std::string log = {};      ///< its last lines
  bool operator==(const UpdateOrder&) const = default;

  [[nodiscard]] std::string restore_command() const {
    return "`kith snapshot restore " + member + " " + snapshot + "`";
  }
};

/// One container of the project, as Docker shows it now.
struct WatchedContainer {
  std::string name = {};
  std::string service = {};
  std::string image = {};  ///< its ID
  bool runs = false;
  bool restarting = false;  ///< or it has exited and been restarted in the last seconds
  std::string health = {};  ///< Docker's word
  int exit_code = 0;
  int restarts = 0;
  int64_t started_ms = 0;
  std::string reason = {};  ///< of a service: what is wrong with it
};

struct WatchedProject {
  std::vector<WatchedContainer> containers = {};
  std::string stopped =
      {};                ///< one that somebody has stopped or restarted since UpdateOrder::started
  std::string log = {};  ///< only if asked for
};

}  // namespace kith
