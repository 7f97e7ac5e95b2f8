#pragma once

// The record of what a command has asked for, and how far that has come: src/projects/README.md.
// It is an action record, which is not encrypted, so it holds no secret.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "projects/operations/drill.h"
#include "projects/operations/update.h"
#include "snapshots/restore_record.h"

namespace kith {

constexpr const char* kOperationAction = "operation/";
constexpr size_t kMaxOperationError = 2000;
constexpr size_t kMaxOperationNotes = size_t{12} * 1024;  ///< bytes

struct MoveOrder {
  /// Whether it may start on a standby's copy while the newest data is out of reach.
  enum class Loss : uint8_t {
    kUnstated,  ///< only if that is so when it begins, since the client has just shown it then
    kRefused,
    kAccepted,
  };
  NodeId to = {};  ///< none: nothing moves
  std::string to_name = {};
  bool data_only = false;  ///< and never without the last writes
  bool sets_home = false;
  std::set<std::string> leaves = {};  ///< as in TransferDoc
  Loss loss = Loss::kUnstated;
  // Progress:
  std::string slot = {};      ///< of the last transfer
  std::string transfer = {};  ///< the `data` of the answer to its request, as JSON
  std::vector<std::string> brought =
      {};  ///< the services that it has moved; no undo brings them back
  bool operator==(const MoveOrder&) const = default;
};

struct RestoreOrder {
  /// What the hosts' steps check. It is stored in the same transaction as the operation.
  RestoreRecord record = {};
  bool begun = false;          ///< `record` is the project's restore record
  RestoreRecord earlier = {};  ///< an attempt whose download is deleted, unless it is over
  std::string spare_id = {};   ///< for a new download, if that of an earlier command is gone
  std::string reader = {};     ///< the ID of a host that can run restic
  std::vector<std::string> running = {};  ///< the services that ran at the snapshot
  std::string batch = {};                 ///< the restores of one command take each stage together
  std::vector<std::string> providers =
      {};                   ///< the projects of the batch that bring data of this one
  bool abandons = false;    ///< it only ends `record`
  bool defined = false;     ///< data and services are the snapshot's
  bool intact = true;       ///< after an undo: the data is as it was
  bool adds = false;        ///< its path is missing, so the services keep running
  bool incomplete = false;  ///< for `record`, which must not change while the hosts take a step
  WallTime taken = {};      ///< of the snapshot, for the history; zero: not known
  bool operator==(const RestoreOrder&) const = default;
};

/// A container of Docker Compose, as it was before an adoption. The texts are Docker's JSON.
struct OldContainer {
  std::string id;
  std::string name = {};
  std::string service = {};  ///< that replaces it
  std::string restart_policy = {};
  bool ran = false;
  std::map<std::string, std::string> endpoints = {};  ///< by network, of those that are removed
  bool operator==(const OldContainer&) const = default;
};

/// `service`, `network`, `secret` or `config`, and a name.
struct ClusterObject {
  std::string kind;
  std::string name;
  bool operator==(const ClusterObject&) const = default;
};

/// What a command stores before it changes anything, so that the agent can go on without it.
struct WayBack {
  int64_t pid = 0;
  bool checked = false;      ///< the command has seen the services run, or was told not to wait
  bool takes_over = false;   ///< it stops `containers`, and removes `networks`
  bool new_setting = false;  ///< the project was not protected before
  std::vector<OldContainer> containers = {};         ///< in the order to start them
  std::map<std::string, std::string> networks = {};  ///< by name, the body that creates it again
  std::vector<ClusterObject> created = {};
  std::vector<std::string> stopped = {};  ///< the services that it stops
  bool operator==(const WayBack&) const = default;
};

struct Operation {
  /// A deploy, protect or eject is the work of a command, which the agent finishes or undoes. The
  /// agent performs the others.
  enum class Kind : uint8_t { kDrill, kMove, kRestore, kDeploy, kProtect, kEject, kUpdate };
  enum class State : uint8_t {
    kRunning,
    kUndoing,
    kFinished,
    kUndone,
    kInterrupted,  ///< it was ended where it was by what a user did, which is no fault
    kFailed,       ///< neither finished nor undone
  };
  std::string project;
  Kind kind = Kind::kDeploy;
  bool of_host = false;  ///< `project` is a protected host. A restore has that in its record.
  std::string id = {};
  NodeId owner = {};  ///< the host that accepted it, and alone performs it
  std::string owner_name = {};
  uint64_t boot = 0;  ///< stands for the start of the agent that accepted it
  State state = State::kRunning;
  std::string step = {};   ///< its name in the plan, or in the plan's undo
  std::string doing = {};  ///< the same for people: `switching to nuc`
  WallTime started = {};
  WallTime written = {};
  Duration patience = std::chrono::minutes(5);  ///< for each wait that has no limit of its own
  std::string within = {};                      ///< the ID of the command that this is a part of
  std::vector<std::string> services = {};       ///< that are to run at its end
  std::string error = {};
  std::vector<std::string> notes = {};  ///< what its command prints, in order
  // By kind:
  Drill drill = {};
  MoveOrder move = {};  ///< also of a restore, whose standby has to take over first
  RestoreOrder restore = {};
  WayBack way_back = {};
  UpdateOrder update = {};
  bool operator==(const Operation&) const = default;

  [[nodiscard]] bool active() const { return state <= State::kUndoing; }
  [[nodiscard]] bool by_command() const { return kind >= Kind::kDeploy && kind <= Kind::kEject; }
  /// An update whose new version has run, and was taken back.
  [[nodiscard]] bool rolled_back() const { return state == State::kUndone && update.point != 0; }
  /// Its command is still at work, as far as the record knows.
  [[nodiscard]] bool attached() const;
  /// Its project, also if it restores only one member of that.
  [[nodiscard]] Subject subject() const;
  /// `the drill of blog`
  [[nodiscard]] std::string title() const;
  /// Of its action record. A host has one for each project and kind, and for each updated member.
  [[nodiscard]] std::string record_name() const;
  void add_error(const std::string& text);
  /// Each once, and up to kMaxOperationNotes.
  void add_note(const std::string& text);
};

/// The name of the step in which a command works.
constexpr const char* kCommandStep = "command";

/// What a command or a user tells an operation's owner.
enum class OperationSignal : uint8_t {
  kDone,    ///< the command has done its part
  kUndo,    ///< it has failed
  kDrop,    ///< it has failed, and what it has done is to stay
  kGone,    ///< it has ended without a word
  kCancel,  ///< `kith operation cancel`
};

/// `drill`, `move`, `restore`, `deploy`, `protect`, `eject`, `update`
[[nodiscard]] std::string_view to_string(Operation::Kind kind);
/// `running`, `undoing`, `finished`, `undone`, `interrupted`, `failed`
[[nodiscard]] std::string_view to_string(Operation::State state);
[[nodiscard]] std::string to_json(const Operation& operation);
[[nodiscard]] Result<Operation> operation_from_json(std::string_view json);

}  // namespace kith
