#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "base/node_map.h"
#include "base/rng.h"
#include "engine/host.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "engine/sides.h"
#include "engine/task.h"
#include "engine/task_index.h"
#include "state/records.h"

namespace kith {

/// What the node knows, handed in each time something in it changed.
struct Situation {
  std::map<std::string, std::shared_ptr<const ServiceDoc>> services;  ///< by name; absent: removed
  /// Read at each call as it is then. Of this node's own only those of earlier starts count,
  /// hidden: for their terms.
  std::shared_ptr<const TaskIndex> tasks = std::make_shared<TaskIndex>();
  uint64_t epoch = 0;                                                      ///< of this start
  std::map<std::string, std::shared_ptr<const RolloutDoc>> rollouts = {};  ///< by service
  /// The roster, read as `tasks` is; a node that is not in it counts as dead.
  std::shared_ptr<const NodeMap<Liveness>> nodes = std::make_shared<NodeMap<Liveness>>();
  /// Of the slots that this node is to run, or may have to, and of those in `concerns`.
  std::map<SlotKey, SlotFacts> slots;
  /// Synced with one peer since boot (and since the last stall), or 3 s without any peer.
  bool synced = false;
  /// Services that exist but cannot be decoded here: their containers are left alone.
  std::set<std::string> unreadable = {};
};

/// Something a person may want to read.
struct SlotEvent {
  SlotKey slot;
  std::string task_id;
  std::string action;  ///< start, running, healthy, stop, stopped, failed, refused, adopted, ...
  std::string text;    ///< one line
};

/// What the caller does after each call, in this order: publish (own records, to be signed and
/// spread), retract, then carry out the commands.
struct ReconcileEffects {
  std::vector<TaskRecord> publish;
  std::vector<std::string> retract;  ///< ids of own task records that are no more
  std::vector<RefusedRecord> refuse;
  std::vector<SlotKey> unrefuse;
  std::vector<HostCommand> commands;
  std::vector<SlotEvent> events;
};

/// A slot of a majority service that runs here, or is to start once its lease is here.
struct LeaseWish {
  SlotKey slot;
  Instant until;           ///< as last told, or as its guard knew it; Instant::min(): none
  bool unguarded = false;  ///< a task from before the change of policy is left
  bool occupied = false;   ///< a task has been started under the lease
};

/// What this node has seen of one of its slots in the present rollout of its service.
struct RolloutNote {
  SlotKey slot;
  RolloutId rollout;
  bool stable = false;
  RolloutFailure failure = {};
};

struct ReconcileConfig {
  /// Between `told to stop` in the record and SIGTERM, so that nobody is sent to it any more.
  Duration stop_lead = std::chrono::seconds(1);
  /// The same behind a proxy that reads the cluster socket, which takes seconds to reload.
  Duration proxied_stop_lead = std::chrono::seconds(5);
  /// Wait before a slot that every node refused is tried again; doubles up to kMaxBackOff.
  Duration refused_retry = std::chrono::seconds(10);
  /// How long a task waits for a dependency that has no task, or whose tasks keep failing.
  Duration missing_dependency = std::chrono::minutes(1);
};

/// How long a slot with an anonymous volume keeps a task while Docker is down. Placement may then
/// wait longer: VolumeHosts::kPatience.
constexpr Duration kEngineWait = std::chrono::minutes(2);

constexpr size_t kMaxLocalTasks = 2'000;  ///< beyond, nothing is started
/// Beyond, nothing is kept of a job's slots that have completed, neither records nor containers.
constexpr size_t kMaxLocalSlots = 1'000;

/// Makes this host so: every node runs one for itself. Sans-IO; level-triggered: each call looks at
/// the whole of what it concerns again.
///
/// Order of calls: construct; `handle(EngineUp)` makes it ask for the Inventory; until that came,
/// and until a Situation says `synced`, it starts and stops nothing. After each call: do what the
/// effects say and re-arm a timer at `next_deadline()`.
class Reconciler {
 public:
  Reconciler(NodeId self, std::string node_name, const ReconcileConfig& config, Rng rng);

  void update(Situation situation, Now now, ReconcileEffects& out);
  void handle(const HostEvent& event, Now now, ReconcileEffects& out);
  /// Acts on every deadline at or before `now`.
  void advance(Now now, ReconcileEffects& out);
  [[nodiscard]] Instant next_deadline() const;
  /// Whether `advance` would look at anything.
  [[nodiscard]] bool acts(Instant now) const;

  /// Stops a task that runs and starts another in its place: what it was given is not its any more.
  void replace(const std::string& task_id, std::string_view why, Now now, ReconcileEffects& out);
  /// Takes back a task whose StartTask never reached the engine. It leaves no record.
  void withdraw(const std::string& task_id, Now now, ReconcileEffects& out);
  /// Of a task that was adopted, more of its networks are known. Published with the next call.
  void attached(const std::string& task_id, const std::vector<Attachment>& attachments);

  /// The slots whose leases this node is to have or to keep. Of any other nothing runs here.
  [[nodiscard]] std::vector<LeaseWish> lease_wishes() const;
  /// The slot's lease was won or renewed; its tasks may run until `until`.
  void renewed(const SlotKey& slot, Instant until, bool freezes, Now now, ReconcileEffects& out);
  /// The term of its lease is over: its tasks are killed.
  void lease_void(const SlotKey& slot, Now now, ReconcileEffects& out);

  /// Timers lagged longer than the suspicion time: what I believe is old. Starts and stops nothing
  /// until the next Situation that says `synced`; the caller passes none that does before it has
  /// synced anew.
  void stalled();
  /// Stops everything here and starts nothing more. `tasks().empty()` once it is done.
  void leave(Now now, ReconcileEffects& out);

  /// Adopted tasks are published: the node may announce its epoch as `inventory_epoch`.
  [[nodiscard]] bool inventory_listed() const { return announced_; }
  [[nodiscard]] const Situation& situation() const { return situation_; }
  [[nodiscard]] bool engine_up() const { return engine_up_; }
  /// Own tasks that have not ended, by slot, then term.
  [[nodiscard]] std::vector<TaskRecord> tasks() const;
  /// Its StartTask is still wanted, and nothing came of it yet.
  [[nodiscard]] bool starting(std::string_view task_id) const;
  /// Whether a task was told to stop, other than for a restart, and still has time for that.
  [[nodiscard]] bool in_grace_period(Instant now) const;
  /// As `tasks`, without copies.
  template <class Visit>
  void each_task(Visit visit) const {
    for (const auto& [slot, local] : slots_)
      for (const Task& task : local.tasks) visit(task.record);
  }
  /// The slots that it has something of: a Situation is to say what placement says of each.
  [[nodiscard]] std::vector<SlotKey> concerns() const;
  /// Grows whenever what it answers may have changed.
  [[nodiscard]] uint64_t changes() const { return changes_; }
  /// For the record of each rollout that is under way; the same again until it is no more.
  [[nodiscard]] std::vector<RolloutNote> rollout_notes() const;
  /// Ended ones that are still published.
  [[nodiscard]] std::vector<TaskRecord> history() const;

 private:
  enum class Readiness : uint8_t { kMissing, kComing, kReady };

  struct LocalSlot {
    std::vector<Task> tasks;  ///< not ended
    std::vector<KeptTask> kept;
    std::deque<TaskRecord> history;
    Restarts restarts;
    Instant not_before = Instant::min();  ///< no start earlier
    RolloutId backed_off_in;              ///< the service's when `not_before` was set
    std::optional<Instant> absent_since;  ///< no copy present, and not paused
    std::optional<Instant> open_since;  ///< the batch, in `open_rollout`; its delay counts from it
    RolloutId open_rollout;
    bool was_finished = false;  ///< at the last look
    RolloutId tried;            ///< that last started a copy here beside the one it replaces
    std::optional<RolloutNote> failed;  ///< in the rollout that it names
    std::optional<UpdateImage> image;
    std::optional<RefusedRecord> refused;
    uint32_t refusals = 0;  ///< in a row; paces the retries
    Instant retry_at = kNever;
    Instant unready_since = kNever;              ///< a dependency has not been ready since then
    Instant held_until = kNever;                 ///< when the wait for it ends
    Instant provisional_until = Instant::min();  ///< see TaskRecord::provisional
    bool leased = false;                         ///< its service is a majority's
    bool asks_lease = false;                     ///< it would start if it had the lease
    Instant until = Instant::min();              ///< the lease's deadline
    bool freezes = false;  ///< its tasks then freeze, and need no time to stop before
    [[nodiscard]] Instant holds_until() const;
    [[nodiscard]] bool holds(Instant now) const;
    /// `service`: null if it is not known.
    void back_off(Instant end, const ServiceDoc* service);
  };
  using Slots = std::map<SlotKey, LocalSlot>;

  [[nodiscard]] bool unreadable(const SlotKey& slot) const {
    return situation_.unreadable.contains(slot.service);
  }
  [[nodiscard]] bool paused(const SlotKey& slot) const {
    return !situation_.synced || stalled_ || unreadable(slot);
  }
  [[nodiscard]] const ServiceDoc* service_of(const SlotKey& slot) const;
  void touch();
  [[nodiscard]] SlotFacts facts_of(const SlotKey& slot) const;
  [[nodiscard]] bool counts(const TaskIndex::Entry& entry) const;
  [[nodiscard]] PeerCopy peer_of(const TaskIndex::Entry& entry) const;

  // Planning, one slot.
  void look(const SlotKey& slot, Now now, ReconcileEffects& out);
  void look_at_all(Now now, ReconcileEffects& out);
  [[nodiscard]] SlotView view_of(const SlotKey& slot, LocalSlot& local, Instant now);
  [[nodiscard]] bool can_start(const SlotView& view, const LocalSlot& local, Instant now) const;
  [[nodiscard]] bool is_open(const ServiceDoc& service, const SlotKey& slot, LocalSlot& local,
                             Instant now);
  static void begin_run(const ServiceDoc& service, LocalSlot& local);
  void end_stale_back_off(const SlotKey& slot, LocalSlot& local, Instant now);
  [[nodiscard]] const RolloutDoc* known_of(const ServiceDoc& service) const;
  [[nodiscard]] std::set<NodeId> nodes_of(const ServiceDoc& service) const;
  /// When a task that an update started, or that fails its first health checks, has had its time to
  /// become healthy; kNever: none is set.
  [[nodiscard]] Instant progress_deadline(const Task& task) const;
  void note_failure(LocalSlot& local, const Task& task, Now now);
  /// What the slot would be given to run now.
  [[nodiscard]] Generation wanted_of(const ServiceDoc& service, const SlotKey& slot,
                                     LocalSlot& local, Instant now);
  [[nodiscard]] bool is_finished(const SlotView& view, LocalSlot& local, Instant now);
  void apply(const Action& action, const SlotView& view, LocalSlot& local, Now now,
             ReconcileEffects& out);
  bool continue_from_swarm(Task& task, const ServiceDoc& service, LocalSlot& local, Now now,
                           ReconcileEffects& out);
  void restart(Task& task, LocalSlot& local, Now now, ReconcileEffects& out);
  /// Lets the tasks of a service that has left `majority` run on without a lease.
  void unguard(const SlotKey& slot, LocalSlot& local, Instant now, ReconcileEffects& out) const;
  /// The task of a protected host has no container, so it can come under a lease while it runs.
  void guard_in_place(const SlotKey& slot, LocalSlot& local, Instant now,
                      ReconcileEffects& out) const;
  /// Notes what the watchdog does, and has it kill what may not thaw.
  void follow_fence(LocalSlot& local, Now now, ReconcileEffects& out);
  void excuse_health(Task& task, Instant now) const;
  [[nodiscard]] Instant excused_until(const Task& task) const;
  /// What is left for a stop until the guard ends the task; `grace` if that is less.
  [[nodiscard]] static Duration grace_left(const LocalSlot& local, Duration grace, Instant now);
  void clear_refusal(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out);
  void drop_stale_refusal(const SlotKey& slot, LocalSlot& local, Now now, ReconcileEffects& out);
  /// Once the slot has moved away and runs there, its next start here is a first one.
  void forget_failures(const SlotKey& slot, LocalSlot& local) const;
  void refuse(const TaskRecord& task, LocalSlot& local, Duration longest, Instant now,
              ReconcileEffects& out);
  /// Keeps `side` of the slot's tasks up to date while a duplicate is unreachable.
  void record_sides(const SlotKey& slot, LocalSlot& local);
  void fire(LocalSlot& local, Now now, ReconcileEffects& out);
  void start_waiting(const SlotKey& slot, LocalSlot& local, Now now, ReconcileEffects& out);
  [[nodiscard]] Readiness readiness(const Dependency& dependency) const;
  /// True while the slot's tasks are not to start yet. Their records then say why.
  [[nodiscard]] bool await_dependencies(const SlotKey& slot, LocalSlot& local, Instant now);
  void publish_dirty(LocalSlot& local, ReconcileEffects& out);
  void remove_outlived(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out);
  /// Before a further container is kept for its log, removes the oldest if the host has too many.
  void make_room_for_log(ReconcileEffects& out);
  void forget_if_done(const SlotKey& slot, LocalSlot& local, ReconcileEffects& out);

  // The image of an update.
  [[nodiscard]] static bool has_image(const LocalSlot& local, const ServiceDoc* service,
                                      bool displaces = false);
  /// `wanted`: the plan has a kFetch.
  void tend_image(const SlotKey& slot, LocalSlot& local, bool wanted, Now now,
                  ReconcileEffects& out);
  static void drop_image(LocalSlot& local, ReconcileEffects& out);
  /// False unless the event answers a PrepareImage.
  bool on_image(const HostEvent& event, Now now, ReconcileEffects& out);
  void image_failed(LocalSlot& local, UpdateImage& image, const std::string& error, Now now,
                    ReconcileEffects& out);
  /// After an update's task has not got its image. False unless the old version takes its place.
  bool resume_old_version(const TaskRecord& rejected, LocalSlot& local, Now now);

  // The life of a task.
  /// `before`: what it replaces; null if nothing of this host.
  Task& create(const SlotKey& slot, LocalSlot& local, const TaskRecord* before, Now now);
  /// TaskRecord::held_since of a new task.
  [[nodiscard]] WallTime tenure_start(const SlotKey& slot, const LocalSlot& local,
                                      const TaskRecord* before, WallTime now) const;
  void succeed(const TaskRecord& before, LocalSlot& local, Duration wait, bool overlaps, Now now);
  void stop(LocalSlot& local, const std::string& task_id, bool lead, std::string_view why, Now now,
            ReconcileEffects& out);
  /// `task` has been told to stop already.
  [[nodiscard]] Duration lead_of(const TaskRecord& task, const LocalSlot& local) const;
  void send_stop(Task& task, ReconcileEffects& out);
  /// Moves it into the history, or retracts it if it was never started; invalidates references to
  /// the slot's tasks.
  void end(LocalSlot& local, const std::string& task_id, TaskState state, Now now,
           ReconcileEffects& out);
  /// False if its container is to be kept. `interrupted`: it may not have exited by itself.
  bool exited(LocalSlot& local, Task& task, int32_t exit_code, std::string error, Now now,
              ReconcileEffects& out, bool interrupted = false);
  void start_failed(LocalSlot& local, Task& task, const TaskFailed& event, Now now,
                    ReconcileEffects& out);
  void runs(LocalSlot& local, Task& task, Now now, ReconcileEffects& out);
  /// Level-triggered: the engine tells of a health only when it changes, and one that was found so
  /// is told of by nobody.
  void replace_unhealthy(const SlotKey& slot, LocalSlot& local, Now now, ReconcileEffects& out);
  void unhealthy(LocalSlot& local, const std::string& task_id, std::string words, Now now,
                 ReconcileEffects& out);
  void say(const TaskRecord& task, std::string_view action, std::string text,
           ReconcileEffects& out) const;

  void on(const TaskProgress& event, Now now, ReconcileEffects& out);
  void on(const TaskFailed& event, Now now, ReconcileEffects& out);
  void on(const TaskExited& event, Now now, ReconcileEffects& out);
  void on(const TaskHealth& event, Now now, ReconcileEffects& out);
  void on(const TaskGone& event, Now now, ReconcileEffects& out);
  void on(const TaskKilled& event, Now now, ReconcileEffects& out);
  void on(const EngineUp& event, Now now, ReconcileEffects& out);
  void on(const EngineDown& event, Now now, ReconcileEffects& out);
  void on(const Inventory& event, Now now, ReconcileEffects& out);
  void on(const StorageFound&, Now, ReconcileEffects&) {}
  void on(const StorageChanged&, Now, ReconcileEffects&) {}
  void on(const ExecNews&, Now, ReconcileEffects&) {}
  void adopt(const ContainerInfo& container, Now now, ReconcileEffects& out);
  /// Whether this host keeps the task's slot while its engine is down.
  [[nodiscard]] bool awaits_engine(const TaskRecord& task, Instant now) const;
  void end_waiting(LocalSlot& local, Now now, ReconcileEffects& out);
  void adopt_unknown(const ContainerInfo& container, Now now, ReconcileEffects& out);
  /// Of an exited container that is not its slot's newest. False if it is to be removed.
  bool adopt_log(const ContainerInfo& container, LocalSlot& local, ReconcileEffects& out);
  void meet_again(const ContainerInfo& container, Now now, ReconcileEffects& out);

  struct Found {
    LocalSlot* local = nullptr;
    Task* task = nullptr;  ///< null: not one of mine, or ended
  };
  [[nodiscard]] Found find(const std::string& task_id);

  NodeId self_;
  std::string node_name_;
  ReconcileConfig config_;
  Rng rng_;
  Situation situation_;
  Sides sides_;
  Slots slots_;
  std::map<std::string, SlotKey> index_;  ///< task id, until it has ended
  bool engine_up_ = false;
  Instant engine_awaited_until_ = kNever;  ///< see kEngineWait; kNever while it is up
  bool listed_ = false;                    ///< since the engine came up last
  bool announced_ = false;                 ///< listed once since boot
  Instant seen_ = Instant::min();          ///< the latest moment acted upon
  bool stalled_ = false;
  bool leaving_ = false;
  uint64_t last_log_ = 0;  ///< see KeptTask::log_number
  uint64_t changes_ = 0;
  bool touched_ = true;  ///< something came since `advance` last found nothing to do
  mutable std::optional<Instant> next_;  ///< next_deadline, until something is touched
};

}  // namespace kith
