#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/instant.h"

namespace kith::sim {

/// What may befall a cluster. Names, for a command line: name_of.
enum class FaultKind : uint8_t {
  kEdit,       ///< somebody creates, changes or removes a service
  kKill,       ///< the agent's process ends at once; it is started again later
  kCrash,      ///< the power goes; what was not acknowledged by the disk is there or not
  kFreeze,     ///< SIGSTOP: the whole process rests
  kStall,      ///< the process goes on, but sends and receives nothing until later (Lifeguard, V-B)
  kPartition,  ///< some hosts against the others
  kOneWay,     ///< what one host sends to one other does not arrive
  kLoss,       ///< every link loses and doubles datagrams
  kReorder,    ///< every link delays by up to 80 ms, each datagram by another time
  kLink,       ///< one direction between two hosts is slow, loses, doubles
  kClock,      ///< a wall clock jumps, and back
  kFull,       ///< the disk takes nothing
  kLoseDisk,   ///< the agent ends and begins anew with an empty disk
  kClone,      ///< a host is started with a copy of another's data_dir
  kExit,       ///< a container's process ends by itself
  kVanish,     ///< somebody removes a container behind the agent's back
  kUnhealthy,  ///< a container's health check fails for a while
  kEngine,     ///< Docker stops, and with it what it runs
  kSlowPull,   ///< a start takes up to 20 s longer
  kBadStart,   ///< every start on the host fails
  kFlood,      ///< a client hands in more edits at once than may wait
  kDrain,      ///< somebody drains or pauses a host, and later tries to undo that
  kLeave,      ///< `kith leave`, which may be cut short; the host comes again
  kNodeRm,     ///< somebody removes hosts that seem down
  kRotate,     ///< `kith key rotate`
  kStorage,    ///< somebody creates, moves or removes a service that has storage
  kWipe,       ///< the power goes, and the volumes are gone afterwards
  kCopier,  ///< a copier is killed. With this kind, all edits are of services whose data is copied.
  kBlackout,  ///< all hosts lose power. One may return first, and a user starts its copies alone.
  kWorn,  ///< a disk takes nothing, another host crashes, and after a blackout those two boot first
  kOperation,  ///< in the place of all others: project_stories.h
  kOwner,      ///< as kCopier, but all edits are by the owner of a host that is protected in place
  kPast,       ///< in the place of all others: past.h
  kLife,       ///< in the place of all others: life.h
  kCommits,    ///< in the place of all others: commit_scene.h
  kPriority,   ///< an edit. With this kind, all edits are of services with priorities and much
               ///< memory.
};
constexpr size_t kFaultKinds = 36;

[[nodiscard]] std::string_view name_of(FaultKind kind);
[[nodiscard]] std::optional<FaultKind> fault_kind(std::string_view name);
/// All but edits, and what needs a person afterwards: two agents of one identity are to be stopped,
/// and after a rotation a host that was removed, or lost its disk, is to be given the new key.
[[nodiscard]] std::vector<FaultKind> usual_faults();

/// One thing that goes wrong. What it needs of chance it holds itself, so that leaving another out
/// changes nothing here.
struct Fault {
  size_t number = 0;  ///< in the schedule as drawn
  Duration at{};      ///< since the chaos began
  Duration lasts{};
  FaultKind kind = FaultKind::kEdit;
  size_t host = 0;
  size_t other = 0;
  uint64_t draw = 0;  ///< whatever else it has to choose
};

struct ScheduleShape {
  uint64_t seed = 0;
  size_t hosts = 10;
  Duration length{};
  std::vector<FaultKind> kinds = usual_faults();
  /// 0: one storm from beginning to end. Else faults come in bursts, so long apart on average, and
  /// some last for minutes: the cluster comes to rest between them, also while it is cut in two.
  Duration lull{};
};

/// In the order of their times; a third are edits. A shorter length gives the beginning of the
/// longer one.
[[nodiscard]] std::vector<Fault> draw_schedule(const ScheduleShape& shape);
/// Of a life. They have only numbers and draws.
[[nodiscard]] std::vector<Fault> draw_steps(uint64_t seed, size_t count);

}  // namespace kith::sim
