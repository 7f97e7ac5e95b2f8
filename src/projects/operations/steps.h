#pragma once

// The steps of operations, and what they ask for: src/projects/README.md. A step decides by what
// it finds, so it can be repeated, and each of its actions too.

#include <optional>
#include <set>
#include <string>
#include <variant>

#include "projects/project.h"

namespace kith::op {

// --- Actions that are edits of documents ---------------------------------------------------------

struct SetSpec {
  std::string service_id;
  uint64_t version_index = 0;
  std::string spec_json;
};
struct Remove {
  std::string kind;  ///< as in ClusterObject
  std::string id;
};
struct SetConfigLabels {
  std::string config_id;
  uint64_t version_index = 0;
  std::map<std::string, std::string> labels;
};
/// A move that this host plans, so that it never promotes a copy. Gives the TransferDoc as JSON.
struct HandOver {
  SlotKey slot;
  NodeId to;
};

// --- Actions that the agent's driver performs ----------------------------------------------------

/// POST /kith/v1/move. Gives its answer.
struct RequestMove {
  SlotKey slot;
  NodeId to;
  std::set<std::string> binds = {};
  std::set<std::string> leaves = {};
};
/// Succeeds if the host's agent answers now.
struct Ping {
  NodeId host;
};
/// Gives a PortAnswer as one digit, and after that the HTTP status of a site.
struct ProbePort {
  NodeId host;
  DrillPort port;
};
/// POST /kith/v1/restores/STEP on that host. Gives its answer.
struct RestoreCall {
  std::string step;
  NodeId host;
  RestoreRecord record;
  Duration patience;
};
/// On this host's Docker. Gives lines for the user.
struct LocalWork {
  enum class Job : uint8_t {
    kRetire,    ///< makes an adoption final
    kGiveBack,  ///< starts Compose's containers again
    kRelease,   ///< waits until nothing of the project is left, and removes what `kRetire` has made
  };
  Job job;
  std::vector<std::string> services;
  WayBack way_back;
};

/// On this host's Docker and Docker Compose.
struct UpdateWork {
  enum class Job : uint8_t {
    kPull,  ///< gives PulledImages
    kStop,
    kUp,
    kLook,      ///< gives a WatchedProject
    kReadLog,   ///< the same, with the log of UpdateOrder::culprit
    kSnapshot,  ///< gives its ID
    kRehearse,  ///< plans the following, and changes nothing
    kRestore,   ///< begins the restore of UpdateOrder::snapshot
    kGiveBack,  ///< the old containers' tags, and starts them. Gives a note for the user.
  };
  Job job;
  UpdateOrder order;
  Duration patience;
  std::string project = {};  ///< of the operation
};
/// POST /kith/v1/images/fetch on that host. Gives its answer.
struct FetchImage {
  NodeId host;
  std::string service_id;
  std::string pin;
};
/// Of the standby that has all that was written to the item's part before `written`. Gives a
/// PointAnswer.
struct RequestPoint {
  StorageItem item;
  Instant written;
};

using Action =
    std::variant<SetSpec, Remove, SetConfigLabels, HandOver, RequestMove, Ping, ProbePort,
                 RestoreCall, LocalWork, UpdateWork, FetchImage, RequestPoint>;
/// For a header that only passes an action on.
struct Call {
  Action action;
};

// --- What a step decides
// ---------------------------------------------------------------------------

struct Wait {
  std::string reason = {};  ///< for people; empty: the step's own words will do
  bool idle = false;        ///< only a signal can end it
};
struct Done {};
struct Fail {
  std::string error;
  /// kUndoing: undo it if it is before its commit, and else end as kFailed.
  Operation::State then = Operation::State::kUndoing;
};
/// Goes back to an earlier step.
struct Redo {
  std::string step;
};
using Next = std::variant<Wait, Action, Done, Fail, Redo>;

/// What a step remembers between two turns. None of it survives a restart.
struct Memory {
  Instant entered;
  size_t cursor = 0;                  ///< how many of its actions have succeeded
  std::optional<Instant> asked = {};  ///< when it last acted
  Instant failing_since = kNever;
  Instant healthy_since = kNever;
  Instant steady_since = kNever;
  Instant answers_since = kNever;  ///< every port did before a first health check had passed
  std::string subject = {};        ///< of its last action
  std::string refused = {};        ///< why that has failed
  uint64_t decisions = 0;          ///< of the transfer that it has begun
};

/// One decision of a step. A change to `operation` is stored before any action is taken.
struct Turn {
  Operation& operation;
  const Project& project;
  const ClusterView& view;
  Memory& memory;
  std::optional<Instant>& last_served;  ///< before a drill's switch; it outlasts the step
  /// To the step's last action, in the turn after it. kUnavailable: it may work later.
  std::optional<Result<std::string>> answer;
  std::optional<OperationSignal> signal;
  bool resumed;  ///< an earlier agent began the operation
  bool stale;    ///< and ended so long ago that nobody expects it to restart the project

  [[nodiscard]] Duration since(Instant then) const {
    return then == kNever ? Duration{} : view.now.mono - then;
  }
  /// For how long it has been so, counted from the first call with `first` at kNever.
  [[nodiscard]] Duration lasted(Instant& first) const {
    first = std::min(first, view.now.mono);
    return since(first);
  }
  [[nodiscard]] bool overdue(Duration limit) const { return since(memory.entered) >= limit; }
};

// --- The steps
// -------------------------------------------------------------------------------------

// Of services: steps_services.cc.

/// Stops each service after those that depend on it. A running job is removed.
struct Stop {};
/// Starts those of Operation::services that were stopped.
struct Start {};
/// Until Operation::services are up, and have stayed so for a moment.
struct AwaitReady {
  bool lenient = false;  ///< one that fails counts too, since it may have failed before
};
struct AwaitStandby {};

// Of a move: steps_move.cc.

/// Brings each service to MoveOrder::to, with its storage group.
struct Move {};
struct CancelMove {};
struct SetHome {};

// Of a drill: steps_drill.cc.

struct Leave {};
struct Return {};
struct Check {
  bool at_home = false;
};

// Of a restore: steps_restore.cc.

struct DiscardEarlier {};
/// Beyond the phase of downloads it only gets the images again.
struct Download {};
struct SwapData {};
/// Takes away the services that the snapshot lacks.
struct Prune {};
struct Define {};
/// Deletes what was downloaded, and finds out whether any data was replaced.
struct Unstage {};

// Of a command's work: steps_command.cc.

struct Command {};
/// Gives the services the labels of the project's setting.
struct Cover {};
/// Removes what the command has created, or for an ejection all of the project.
struct RemoveObjects {};
struct OnThisHost {
  LocalWork::Job job;
};

// Of an update: steps_update.cc and steps_watch.cc.

struct Pull {};
struct NotePorts {};
struct TakeBackup {
  bool at_stop = false;  ///< otherwise it only finds out which kind it can take
};
struct RunCompose {
  UpdateWork::Job job;
};
struct Watch {
  bool of_old = false;
};
/// Finds out whether the new version may have run.
struct Examine {};
struct RestoreBackup {};
struct StartOld {};

// Of the update of a stack: steps_stack_update.cc.

struct FetchImages {};
struct StartNew {};
/// Those services that the update has stopped.
struct StartAgain {};
/// One service after the other, each by its own update_config.
struct Roll {};

using Step =
    std::variant<Stop, Start, AwaitReady, AwaitStandby, Move, CancelMove, SetHome, Leave, Return,
                 Check, DiscardEarlier, Download, SwapData, Prune, Define, Unstage, Command, Cover,
                 RemoveObjects, OnThisHost, Pull, NotePorts, TakeBackup, RunCompose, Watch, Examine,
                 RestoreBackup, StartOld, FetchImages, StartNew, StartAgain, Roll>;

[[nodiscard]] Next advance(const Stop& step, Turn& turn);
[[nodiscard]] Next advance(const Start& step, Turn& turn);
[[nodiscard]] Next advance(const AwaitReady& step, Turn& turn);
[[nodiscard]] Next advance(const AwaitStandby& step, Turn& turn);
[[nodiscard]] Next advance(const Move& step, Turn& turn);
[[nodiscard]] Next advance(const CancelMove& step, Turn& turn);
[[nodiscard]] Next advance(const SetHome& step, Turn& turn);
[[nodiscard]] Next advance(const Leave& step, Turn& turn);
[[nodiscard]] Next advance(const Return& step, Turn& turn);
[[nodiscard]] Next advance(const Check& step, Turn& turn);
[[nodiscard]] Next advance(const DiscardEarlier& step, Turn& turn);
[[nodiscard]] Next advance(const Download& step, Turn& turn);
[[nodiscard]] Next advance(const SwapData& step, Turn& turn);
[[nodiscard]] Next advance(const Prune& step, Turn& turn);
[[nodiscard]] Next advance(const Define& step, Turn& turn);
[[nodiscard]] Next advance(const Unstage& step, Turn& turn);
[[nodiscard]] Next advance(const Command& step, Turn& turn);
[[nodiscard]] Next advance(const Cover& step, Turn& turn);
[[nodiscard]] Next advance(const RemoveObjects& step, Turn& turn);
[[nodiscard]] Next advance(const OnThisHost& step, Turn& turn);
[[nodiscard]] Next advance(const Pull& step, Turn& turn);
[[nodiscard]] Next advance(const NotePorts& step, Turn& turn);
[[nodiscard]] Next advance(const TakeBackup& step, Turn& turn);
[[nodiscard]] Next advance(const RunCompose& step, Turn& turn);
[[nodiscard]] Next advance(const Watch& step, Turn& turn);
[[nodiscard]] Next advance(const Examine& step, Turn& turn);
[[nodiscard]] Next advance(const RestoreBackup& step, Turn& turn);
[[nodiscard]] Next advance(const StartOld& step, Turn& turn);
[[nodiscard]] Next advance(const FetchImages& step, Turn& turn);
[[nodiscard]] Next advance(const StartNew& step, Turn& turn);
[[nodiscard]] Next advance(const StartAgain& step, Turn& turn);
[[nodiscard]] Next advance(const Roll& step, Turn& turn);

// What holds before each step of its kind. Nothing: the step decides.
[[nodiscard]] std::optional<Next> guard_drill(Turn& turn);
[[nodiscard]] std::optional<Next> guard_restore(Turn& turn);
[[nodiscard]] std::optional<Next> guard_update(Turn& turn);

/// For a step whose actions are edits. One that was refused is tried again after a pause, since it
/// may have raced with another, until Operation::patience is over. Nothing: the step may act.
[[nodiscard]] std::optional<Next> retry_edit(Turn& turn);
/// The first task of the service that has not ended on a reachable host, or null.
[[nodiscard]] const TaskRecord* unended_task(const ClusterView& view, const std::string& service);

}  // namespace kith::op
