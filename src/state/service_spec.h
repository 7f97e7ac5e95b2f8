#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "base/ipv4.h"
#include "base/result.h"
#include "state/data_doc.h"
#include "state/generic_resources.h"

namespace kith {

/// Of a stored spec, beside Docker's fields: what a pull is sent as X-Registry-Auth.
constexpr std::string_view kRegistryAuthField = "KithRegistryAuth";

enum class ServiceMode : uint8_t { kReplicated, kGlobal, kReplicatedJob, kGlobalJob };
enum class RestartCondition : uint8_t { kNone, kOnFailure, kAny };
enum class FailureAction : uint8_t { kPause, kContinue, kRollback };
/// What happens to the slots of a dead node: the label `io.kith.failover`.
enum class Failover : uint8_t { kEager, kPinned, kManual, kMajority };

struct RestartPolicy {
  RestartCondition condition = RestartCondition::kAny;
  Duration delay = std::chrono::seconds(5);
  uint64_t max_attempts = 0;  ///< 0: no limit
  Duration window{};          ///< 0: attempts count for ever
  /// With kOnFailure: only a task that exits with 0 by itself has completed. One that does so
  /// because its host or engine shuts down is restarted.
  bool resumes = false;
};

/// Docker's UpdateConfig with swarmkit's defaults.
struct UpdateConfig {
  uint64_t parallelism = 1;  ///< 0: all at once
  Duration delay{};
  Duration monitor = std::chrono::seconds(5);
  FailureAction on_failure = FailureAction::kPause;
  uint64_t max_failure_ppm = 0;  ///< tolerated failures, parts per million of the slots
  bool start_first = false;
};

struct Resources {
  int64_t nano_cpus = 0;
  int64_t memory_bytes = 0;
  GenericCounts generic = {};  ///< of reservations only
};

struct PortSpec {
  std::string protocol = "tcp";
  uint16_t target = 0;
  uint16_t published = 0;  ///< 0: the engine picks
  bool host_mode = false;  ///< published on the task's own host only
  uint16_t count = 1;      ///< of a range, which begins at `published` and at `target`
  std::vector<std::string> addresses = {};  ///< IPv4 or IPv6, that it is bound to; empty: all

  [[nodiscard]] uint16_t last() const { return static_cast<uint16_t>(published + count - 1); }
};

struct Platform {
  std::string os;            ///< linux; empty: any
  std::string architecture;  ///< amd64 or x86_64, arm64 or aarch64; empty: any
  auto operator<=>(const Platform&) const = default;
};

struct MountSpec {
  std::string type;  ///< bind, volume, tmpfs
  std::string source;
  std::string target;
  bool read_only = false;
  bool create = false;  ///< bind: a missing source is created as a folder
  std::string driver;   ///< volume: empty is `local`
  std::map<std::string, std::string> driver_options;  ///< volume: type=nfs and so on
};

/// A secret or config that the containers get as a file.
struct DataRef {
  DataKind kind = DataKind::kSecret;
  std::string id;
  std::string name;
  std::string target;  ///< as written; relative: below /run/secrets, or / of a config
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t mode = 0444;
};

/// A network that a service's containers are on.
struct NetworkRef {
  std::string target;  ///< id of an overlay network, or name of a network of each host's own
  std::vector<std::string> aliases;
  Ipv4 address = {};  ///< the fixed address of its one replica; none: any
};

/// Where storage lets a service's tasks start. `plan_storage` works it out; no spec says it.
struct StorageLimits {
  std::optional<std::vector<NodeId>> hosts = {};  ///< ordered; none: any
  std::vector<NodeId> unfit = {};   ///< ordered; an outdated task there moves instead of updating
  bool bound = false;               ///< any task on an unfit host moves
  std::set<uint32_t> blocked = {};  ///< pinned slots that cannot start anywhere
  /// The hosts with the anonymous volumes of slots that are not pinned: node/store/volume_hosts.h.
  std::map<uint32_t, NodeId> kept = {};
  bool kept_written = false;  ///< those volumes hold data, so their slots start nowhere else
  std::map<NodeId, std::string> kept_names = {};  ///< of those hosts, which may have been removed
  bool operator==(const StorageLimits&) const = default;
};

/// An entry of Compose's `depends_on`.
struct Dependency {
  enum class Until : uint8_t { kStarted, kHealthy, kCompleted };
  std::string service;
  Until until = Until::kStarted;
};
constexpr size_t kMaxDependencies = 256;  ///< of one service; any more are not awaited

/// The most demanding of a service's networks. Only the catalog knows which are encrypted.
enum class OverlayUse : uint8_t { kNone, kPlain, kEncrypted };

/// The labels of state/schedule_labels.h, as written. Empty: not set.
struct ScheduleLabels {
  std::string cron;
  std::string zone;
  std::string exec;
  std::string user;
  std::string timeout;
};

struct HostUnit;

/// The part of Docker's ServiceSpec that kith acts upon. The JSON itself is stored whole beside
/// it, so that what kith does not know survives.
struct ServiceSpec {
  std::string name;
  std::map<std::string, std::string> labels;
  ServiceMode mode = ServiceMode::kReplicated;
  uint32_t replicas = 1;        ///< not of a global one; of a job: how often it is to complete
  uint32_t max_concurrent = 1;  ///< of a replicated job
  std::string image;
  std::vector<std::string> constraints;         ///< as written: `node.labels.disk == ssd`
  std::vector<Platform> platforms;              ///< that the image is for; empty: any
  std::vector<std::string> spread_preferences;  ///< descriptors: `node.labels.zone`
  uint32_t max_replicas_per_node = 0;           ///< 0: no limit
  Resources reservations;
  Resources limits;
  std::vector<PortSpec> ports;
  std::vector<NetworkRef> networks;
  bool dnsrr = false;  ///< endpoint mode: no address of its own
  std::vector<DataRef> data;
  std::vector<MountSpec> mounts;
  RestartPolicy restart;
  UpdateConfig update;
  UpdateConfig rollback;
  Duration stop_grace = std::chrono::seconds(10);
  Failover failover = Failover::kEager;  ///< pinned where a mount or the label says so
  /// A copy that an update starts fails if it is not healthy this long after its image is there:
  /// the label io.kith.progress-deadline.
  Duration progress_deadline = std::chrono::minutes(10);
  StorageLimits storage = {};
  bool rebalanced = true;                     ///< the label io.kith.rebalance: auto, or manual
  std::vector<Dependency> dependencies = {};  ///< the label kith.depends-on
  // See network_options.h.
  std::string hostname = {};                      ///< a template
  bool own_dns = false;                           ///< it names DNS servers
  std::map<std::string, std::string> links = {};  ///< names that its containers see, by alias
  std::vector<Ipv4> floating = {};
  bool preserves_client_ip = false;
  OverlayUse overlay = OverlayUse::kNone;
  ScheduleLabels schedule = {};
  std::vector<std::string> prefer = {};  ///< the constraints of io.kith.prefer, as written
  std::vector<std::string> apart = {};   ///< the services of io.kith.apart, as written
  int32_t priority = 0;                  ///< the label io.kith.priority
  bool uses_devices = false;             ///< it asks Docker for a GPU or a CDI device
  /// The label io.kith.in-place. Null without it, and if it is unreadable.
  std::shared_ptr<const HostUnit> unit = {};
};

constexpr uint32_t kMaxReplicas = 10'000;
constexpr const char* kRebalanceLabel = "io.kith.rebalance";
constexpr const char* kPreferLabel = "io.kith.prefer";
constexpr const char* kApartLabel = "io.kith.apart";
constexpr size_t kMaxWishes = 256;  ///< entries of each of those two
constexpr const char* kPriorityLabel = "io.kith.priority";
constexpr int32_t kMaxPriority = 1'000'000'000;  ///< and its negative is the least

/// It has io.kith.rebalance=manual, which says more than the default for one replica.
[[nodiscard]] inline bool is_moved_by_hand(const ServiceSpec& spec) {
  return !spec.rebalanced && spec.labels.contains(kRebalanceLabel);
}
/// Whether what the mount holds exists on one host only, and can change there.
[[nodiscard]] bool ties_to_host(const MountSpec& mount);
/// The same without sockets and files like /etc/localtime, which are no data of the service.
[[nodiscard]] bool is_host_data(const MountSpec& mount);

/// Its slots run until they have completed, once.
[[nodiscard]] inline bool is_job(const ServiceSpec& spec) {
  return spec.mode == ServiceMode::kReplicatedJob || spec.mode == ServiceMode::kGlobalJob;
}
/// It has a task only at its due times. A service with a scheduled command runs all the time.
[[nodiscard]] inline bool is_scheduled(const ServiceSpec& spec) {
  return !spec.schedule.cron.empty() && spec.schedule.exec.empty();
}
/// A slot a node; else numbered ones.
[[nodiscard]] inline bool is_global(const ServiceSpec& spec) {
  return spec.mode == ServiceMode::kGlobal || spec.mode == ServiceMode::kGlobalJob;
}

/// One replica that runs all the time, and whose failover policy no label names.
[[nodiscard]] bool is_plain_single(const ServiceSpec& spec);
/// Clients reach a task by an address that depends on its host: a port in host mode, the host's
/// network, or a network such as macvlan.
[[nodiscard]] bool answers_on_its_host(const ServiceSpec& spec);
/// A named volume whose driver or options make it shared storage.
[[nodiscard]] bool is_shared_volume(const MountSpec& mount);
[[nodiscard]] bool writes_shared_volume(const ServiceSpec& spec);
/// The policy without a label, as far as the spec tells: see state/shared_writer.h.
[[nodiscard]] Failover default_failover(const ServiceSpec& spec);

/// As Go's durations are written, in whole units: `90s`, `1h30m`. Nothing if it is none.
[[nodiscard]] std::optional<Duration> duration_from(std::string_view text);

/// Reads Docker's JSON, keys in any letter case, and applies Docker's defaults. kInvalid names the
/// field and its value.
[[nodiscard]] Result<ServiceSpec> parse_service_spec(std::string_view json);

/// What the spec gives its containers as environment, as written; of two the first.
[[nodiscard]] std::map<std::string, std::string> variables_of(std::string_view spec_json);

/// The JSON of the task template in a canonical form, less what does not need a new container: two
/// specs with equal results share their containers.
[[nodiscard]] Result<std::string> task_template_of(std::string_view spec_json);

}  // namespace kith
