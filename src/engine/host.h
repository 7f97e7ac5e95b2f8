#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/ids.h"
#include "base/instant.h"
#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// The seam between deciding and doing: the reconciler emits commands, whatever runs containers
/// (Docker, or the simulator's fake) answers with events. Commands to one task are carried out in
/// order; a command to a task that is gone is answered by TaskGone.

/// What a container finds below its file system that is not of its image.
struct TaskFile {
  std::string path;  ///< in the container, absolute
  uint32_t uid = 0;
  uint32_t gid = 0;
  uint32_t mode = 0444;
  Bytes data;
};

/// One that a container is to be on.
struct TaskNetwork {
  std::string engine_name;  ///< what the engine knows it as
  Attachment attachment;
  Ipv4 resolver = {};  ///< where names are asked for on it
};

/// Makes sure of the image (pulling only when it is absent or the spec says always), creates the
/// container with its labels, and starts it. Answered by TaskProgress..., then TaskFailed or, once
/// it runs, TaskProgress{kRunning}.
struct StartTask {
  std::string task_id;
  SlotKey slot;
  std::string service_id;
  Generation generation = 0;
  Term term = 0;
  std::string spec_json;  ///< Docker's ServiceSpec of that generation
  std::string node_name;  ///< for {{.Node.Hostname}}
  NodeId node;
  Platform platform = {};  ///< for {{.Node.Platform.OS}} and .Architecture
  std::vector<TaskFile> files = {};
  std::vector<TaskNetwork> networks = {};  ///< overlay networks; the engine has them by now
  std::string fault = {};  ///< why it cannot be started, such as a secret that is not known here
  /// Of a slot that is leased: it does not outlive this, whatever becomes of agent and engine, and
  /// is not started after it. kNever: it is not leased.
  Instant run_until = kNever;
  /// What the engine knows the networks as that are not overlays, by name.
  std::map<std::string, std::string> local_networks = {};
  /// The container of each service whose namespaces it joins.
  std::map<std::string, std::string> partners = {};
  std::map<std::string, Ipv4> addresses = {};  ///< on networks that are not overlays, by name
  int64_t host_nano_cpus = 0;                  ///< 0: not known
  ListedVolumes listed_volumes = {};  ///< the names of these override what this host remembers
  bool takes_over = false;            ///< it continues on data that another host has used
  bool freezes = false;               ///< at `run_until`, instead of being killed
  std::string moved = {};             ///< TaskMove::text, kept as a label
  std::map<std::string, std::string> node_labels = {};
};

/// Gets the image as StartTask would, and creates no container. Answered by TaskProgress while it
/// downloads, then by TaskFailed or TaskProgress{kReady}. StopTask cancels it.
struct PrepareImage {
  std::string task_id;  ///< no StartTask has it
  std::string spec_json;
};

/// The lease was renewed: what was started with a `run_until` has another. kNever: it needs no
/// lease any more. Instant::min(): its term is over, and it is killed at once. A later time thaws.
struct KeepTask {
  std::string task_id;
  Instant run_until;
  bool freezes = false;
};

/// SIGTERM (or the spec's stop signal), `grace`, SIGKILL, then removal of the container. Answered
/// by TaskGone, which does not wait for the removal. Also cancels a start under way.
struct StopTask {
  std::string task_id;
  Duration grace{};
  bool keeps_container = false;  ///< for its log, until a RemoveTask; one that hangs is removed
};

/// Removes what is left of a task that ended by itself. Answered by TaskGone.
struct RemoveTask {
  std::string task_id;
};

/// Records in the engine that the task exited by itself, so that a later Inventory can tell it from
/// one that was stopped with its host. No answer.
struct MarkCompleted {
  std::string task_id;
  SlotKey slot;
};

/// Asks for an Inventory.
struct ListTasks {};

/// Removes the anonymous volumes of a service's slots once their containers are gone. No answer.
struct RemoveVolumes {
  std::string service_id;
  uint32_t first_slot = 0;            ///< lower slots keep theirs
  std::set<std::string> spared = {};  ///< volumes that a service mounts by name
};

/// Cancels a RemoveVolumes that has not been carried out yet. No answer.
struct KeepVolumes {
  std::string service_id;
};

/// `docker pause` or `unpause` of a running task. It is not answered, and may be repeated.
struct PauseTask {
  std::string task_id;
  bool paused = true;
};

/// Answered by StorageFound, unless the engine goes down first. Answers may overtake each other.
struct ProbeStorage {
  uint64_t id = 0;
  StorageQuestion question;
};

/// Stops a running task as StopTask does, but keeps its container and so its log. TaskExited
/// follows.
struct HaltTask {
  std::string task_id;
  Duration grace{};
};

/// Creates a command in a running container, and does not start it. Answered by ExecNews.
struct CreateExec {
  std::string run;  ///< names it in the answer
  std::string container_id;
  std::vector<std::string> arguments;
  std::string user;  ///< empty: the container's
};

/// Starts a created command unless that has happened, also under an earlier agent. Answered by
/// ExecNews once it has ended. It may be repeated with a `signal` for the command's processes.
struct RunExec {
  std::string run;
  std::string exec_id;
  int signal = 0;
};

/// Has the watchdog kill a scheduled run at `deadline`, whatever becomes of agent and engine. `run`
/// is the ID of a task or names a command, which need not have started. kNever: the run is over.
struct LimitRun {
  std::string run;
  Instant deadline = kNever;
};

using HostCommand = std::variant<StartTask, PrepareImage, StopTask, RemoveTask, ListTasks, KeepTask,
                                 RemoveVolumes, KeepVolumes, MarkCompleted, ProbeStorage, PauseTask,
                                 HaltTask, CreateExec, RunExec, LimitRun>;

/// See engine/anonymous_volumes.h.
struct AnonymousVolume {
  std::string target;     ///< in the container
  std::string key;        ///< the name that kith derives for it
  std::string name;       ///< in the engine: `key`, unless the engine named it
  bool exclusive = true;  ///< one task at a time; false for a share or device that the spec names
  bool plain = true;      ///< a folder of the local driver without options, which can be copied
};

[[nodiscard]] inline bool any_exclusive(const std::vector<AnonymousVolume>& volumes) {
  return std::ranges::any_of(volumes, &AnonymousVolume::exclusive);
}

// A task's record must stay small.
constexpr size_t kMaxAnonymousNames = 16;
constexpr size_t kMaxAnonymousPath = 200;

/// One more than can have names, so that the forecast sees if some are not copied.
[[nodiscard]] inline std::vector<std::string> exclusive_paths(
    const std::vector<AnonymousVolume>& volumes) {
  std::vector<std::string> out;
  for (const AnonymousVolume& volume : volumes)
    if (volume.exclusive && out.size() <= kMaxAnonymousNames)
      out.push_back(volume.target.substr(0, kMaxAnonymousPath));
  return out;
}

/// TaskRecord::anonymous_names
[[nodiscard]] inline std::map<std::string, std::string> copyable_names(
    const std::vector<AnonymousVolume>& volumes) {
  std::map<std::string, std::string> out;
  for (const AnonymousVolume& volume : volumes)
    if (volume.plain && volume.target.size() < kMaxAnonymousPath) out[volume.target] = volume.name;
  while (out.size() > kMaxAnonymousNames) out.erase(std::prev(out.end()));
  return out;
}

enum class ContainerStatus : uint8_t { kCreated, kRunning, kPaused, kExited };

/// A container of ours, by its labels.
struct ContainerInfo {
  std::string container_id;
  std::string task_id;
  SlotKey slot;
  std::string service_id;
  Generation generation = 0;
  Term term = 0;
  std::string image;
  ContainerStatus status = ContainerStatus::kCreated;
  Health health = Health::kNone;
  int32_t exit_code = 0;
  uint32_t pid = 0;
  WallTime created;
  WallTime started;
  std::vector<PortSpec> ports;
  /// Between SIGTERM and SIGKILL, as it was created with; none: not said, or not known.
  std::optional<Duration> grace = {};
  std::vector<Attachment> attachments = {};  ///< `network` is what the engine knows it as
  Instant run_until = kNever;                ///< of StartTask, as renewed last; kNever: none
  GenericResources generic = {};             ///< that it was given
  std::vector<AnonymousVolume> volumes = {};
  /// `health` is worked out from the probes, and the engine will send no event if they fail.
  bool health_inferred = false;
  bool marked_completed = false;  ///< by MarkCompleted
  bool freezes = false;           ///< at `run_until`
  std::string moved = {};         ///< of StartTask
};

struct TaskProgress {
  std::string task_id;
  TaskState state = TaskState::kPreparing;  ///< preparing, ready, starting or running
  std::string message;
  std::string container_id;
  uint32_t pid = 0;
  Health health = Health::kNone;
  std::vector<PortSpec> ports;
  std::vector<Attachment> attachments = {};  ///< where it is, or is to be; none: as told before
  GenericResources generic = {};             ///< that it is given; none: as told before
  bool exclusive_volumes = false;            ///< no other task of its slot may run beside it
  std::string warning = {};                  ///< the engine's, such as a limit that it discarded
  std::vector<std::string> anonymous_paths = {};  ///< as in TaskRecord
  std::map<std::string, std::string> anonymous_names = {};
};

/// The start did not come about; nothing of the task is left behind.
struct TaskFailed {
  std::string task_id;
  TaskState phase = TaskState::kPreparing;  ///< where it failed
  std::string error;                        ///< one line, the engine's or the registry's words
  bool no_room = false;                     ///< not its fault: another host may have what it needs
  bool at_create = false;  ///< the image is there, and the engine did not create the container
};

/// The container ended without having been asked to. It still exists.
struct TaskExited {
  std::string task_id;
  int32_t exit_code = 0;
  bool out_of_memory = false;
  std::string error;
  bool signalled = false;  ///< by the engine: it shuts down, or somebody ran `docker stop`
};

struct TaskHealth {
  std::string task_id;
  Health health = Health::kNone;
};

/// No process of the task is left on this host, nor anything that another task could miss: its
/// ports are free. A container that is left is being removed, and nothing more is told of it. Told
/// once a task, and once more when a container that StopTask has kept is removed.
struct TaskGone {
  std::string task_id;
  int32_t exit_code = 0;
};

/// The containers of a unit have had their grace periods, which only its driver knows. TaskGone
/// follows, unless a killed process waits for a hung disk.
struct TaskKilled {
  std::string task_id;
};

struct EngineUp {
  EngineInfo info;
  int64_t nano_cpus = 0;
  int64_t memory_bytes = 0;
  GenericResources generic;
  std::string name;            ///< the host's name as the engine knows it
  std::string root_dir = {};   ///< where it keeps its data
  bool apart = false;          ///< in a network namespace of its own: rootless, or Docker Desktop
  bool swarm_manager = false;  ///< it asks Swarm's leader before it creates a network
};
/// Unreachable. `running` are the tasks whose processes were seen to be still alive.
struct EngineDown {
  std::string reason;
  std::vector<std::string> running;
  Duration unnoticed{};  ///< about how long it had hung before that was noticed
};

/// Every container of ours on this host; what is not in it does not exist, or is being removed and
/// its TaskGone was told.
struct Inventory {
  std::vector<ContainerInfo> containers;
};

struct StorageFound {
  uint64_t id = 0;
  std::optional<StorageAnswer> answer;  ///< none: the engine failed to answer
};

/// A volume or network was created or removed, or a slow file system has answered.
struct StorageChanged {};

constexpr size_t kMaxExecOutput = 4096;

struct ExecNews {
  enum class What : uint8_t {
    kCreated,
    kExited,
    kNotStarted,  ///< no process of it has run, or will
    kLost,        ///< the engine has forgotten it
  };
  std::string run;
  What what = What::kLost;
  std::string exec_id = {};
  int32_t exit_code = 0;
  std::string output = {};  ///< the end of it, or the engine's words
};

using HostEvent =
    std::variant<TaskProgress, TaskFailed, TaskExited, TaskHealth, TaskGone, EngineUp, EngineDown,
                 Inventory, StorageFound, StorageChanged, ExecNews, TaskKilled>;

}  // namespace kith
