#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/instant.h"

namespace kith {

/// A container that may run until `deadline`, whatever becomes of agent and engine.
struct Guarded {
  std::string task;       ///< its id
  std::string container;  ///< the engine's id, which is in the name of its control group
  /// A file that the container is given a mount of: without it the engine cannot start it any more.
  std::string gate;
  uint32_t pid = 0;      ///< of its first process; 0: not known yet
  Instant deadline{};    ///< of CLOCK_BOOTTIME, which counts a suspend
  bool freezes = false;  ///< at the deadline, if it can be; a later deadline thaws it
  /// A scheduled run, which holds no lease. With a `pid`, it is only the session of that process.
  bool run = false;
};

/// The gate of a container that has none. No such file can exist.
constexpr const char* kNoGate = "/dev/null/gate";

/// In place of a container's ID: see group.h.
constexpr std::string_view kGroup =
    "****************************************************************";
/// Of the gate of a frozen container.
constexpr const char* kShutSuffix = ".shut";

// Between agent and guard: a SOCK_SEQPACKET socket in data_dir, a line a packet.
//   watch TASK DEADLINE PID CONTAINER GATE    also instead of what it had; answered: ok TASK
//   drop TASK
//   list                                      answered: have ... as in watch, each; end
// Since 0.3.0:
//   hold TASK DEADLINE PID CONTAINER GATE     as watch, of one that freezes
//   renew DEADLINE TASK...                    answered: unknown TASK, each; ok -
//   list also answers, before its end: holds TASK, each; freezes, if this guard can
// Since 0.4.0:
//   CONTAINER may be kGroup, if it answers the line `groups` with that line
// Since 0.6.0:
//   it raises the alarms of io/lease_alarm.h, if it answers the line `alarms` with that line
// Since 0.7.0, if it answers the line `limits` with that line:
//   limit TASK DEADLINE PID CONTAINER GATE    as watch, of a scheduled run; list leaves it out
//   keep                                      with a descriptor, which it keeps open until the next
constexpr std::string_view kGuardSocket = "guard.sock";
constexpr size_t kMaxGuardLine = 4096 + 256;

[[nodiscard]] std::string guard_line(std::string_view verb, const Guarded& one);
/// Of a `watch`, `hold`, `limit` or `have`.
[[nodiscard]] std::optional<Guarded> guarded_of(std::string_view line);

/// A socket bound to, or connected with, the one in `data_dir`, however long its path. -1, and
/// errno, if it cannot be.
[[nodiscard]] int guard_socket(const std::string& data_dir, bool bound);

/// The text of /proc/PID/cgroup; empty if the process has ended.
[[nodiscard]] std::string control_groups_of(const char* pid);
/// Whether the process is one of the container's.
[[nodiscard]] bool runs_in(uint32_t pid, const std::string& container);
/// Signals the container's processes in the session of `leader`. False if there is none.
bool signal_session(uint32_t leader, const std::string& container, int signal);
/// Ends what runs of it, without the engine, and keeps it from being started. False as long as a
/// process of it is left: call it again. Looks at every process of this host.
bool end_without_engine(const Guarded& one);

/// Freezes it, drops its packets, and keeps it from being restarted. False: it has to be ended.
[[nodiscard]] bool freeze_without_engine(const Guarded& one);
/// Undoes that, if it was done. False: it has to be ended.
[[nodiscard]] bool thaw_without_engine(const Guarded& one);

/// `kith guard`: ends or freezes what outlives its deadline. One for each data_dir; it goes on
/// without the agent that started it, and until it guards nothing and nobody is connected. The exit
/// status.
int run_guard(const std::string& data_dir);

}  // namespace kith
