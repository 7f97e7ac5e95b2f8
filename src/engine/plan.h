#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"
#include "engine/sides.h"
#include "placement/view.h"
#include "state/records.h"

namespace kith {

// What one node does about one slot: a pure function of what it sees. The rows are those of the
// table in docs/design/placement.md, "Start and stop rules".

/// What placement says of one slot.
struct SlotFacts {
  NodeId target;   ///< of `assign`; none: nobody can run it
  NodeId move_to;  ///< a move allowed now (rebalance, drain, by hand) goes there; none: no move
  std::optional<uint32_t> place;  ///< mine in the walk: 0 the target, 1 the next that could run it
  bool pinned = false;            ///< no row 2: it waits for its node
  bool all_refused = false;  ///< every eligible node refused: each is free again after its back-off
  bool elsewhere = false;    ///< this node is not to run it: a copy here is not updated
  bool alone = false;        ///< no port or device is left here for a second copy beside it
  bool outgrown = false;     ///< it moves for what it is updated to: not before its turn
  bool unstartable = false;  ///< this host lacks its storage: nothing starts or is updated here
  bool evicted = false;      ///< nor moved: this node is drained, or no longer fits
  bool contested = false;  ///< it has duplicates, mine could stay, and only row 9 has a say in that
  bool provisional = false;  ///< a task that starts here now stands in for hosts that still boot
  std::string run = {};      ///< of a scheduled service: the id of the one task that may start here
  std::vector<NodeId> unfit = {};  ///< hosts that are up, and say that they cannot run it
  TaskMove moved = {};             ///< what it is if this node starts the slot now
  bool shares_files = false;       ///< its task on another host may write to the same files
  bool displaces = false;          ///< a start here would stop less important tasks
  std::string displaced_by = {};   ///< `evicted` for this more important service
};

/// A task record of another node, or of an earlier start of this one, with what my view says of its
/// node.
struct PeerCopy {
  const TaskRecord* record = nullptr;
  bool hidden = false;  ///< its node is dead or has left, or it is my own
  bool suspect = false;
  Separation separation = {};
};

/// A task of mine that has not ended.
struct OwnCopy {
  const TaskRecord* record = nullptr;
  bool due = false;                                 ///< backing off, and the wait is over
  const std::vector<std::string>* asked = nullptr;  ///< task ids that the current ask went to
  uint32_t claims = 0;                              ///< by row 9, against the present duplicates
  Term term_before_boot = 0;                        ///< as in Task
  bool guarded = true;                              ///< as in Task
};

/// All that the table looks at.
struct SlotView {
  SlotKey slot;
  NodeId self;
  const ServiceDoc* service = nullptr;  ///< null: removed, or not heard of yet
  SlotFacts facts;
  std::vector<OwnCopy> own;
  std::vector<PeerCopy> peers;
  bool paused = false;    ///< row 0
  bool synced = false;    ///< knows what a peer knows, so that an absence means something
  bool can_start = true;  ///< engine listed, not refused, no wait to sit out
  bool open = true;       ///< the service's generation is open for this slot
  bool leaving = false;   ///< this node stops all it runs
  Duration absent_for{};  ///< how long no copy has been present
  bool leased = true;     ///< this node has the slot's lease, if its service needs one
  bool has_image = true;  ///< false: it has to fetch its image before a task stops for it
  uint32_t roster_size = 1;
  uint32_t alive = 1;  ///< nodes, this one included
};

enum class ActionKind : uint8_t {
  kStart,    ///< rows 1, 2, 4, and the second copy of a start-first update
  kRestart,  ///< a copy that waited out its back-off starts
  kReplace,  ///< stop-first update: stop, then start the open generation in its place
  kFetch,    ///< before kReplace, or a start that displaces others: get the image
  kStop,     ///< row 7, or a lower copy of my own, or this node leaves
  kYield,    ///< row 5 with its confirmation: a higher copy stays
  kDrop,     ///< row 3: end a copy that is not healthy
  kAsk,      ///< row 5: ask `asked` under a new nonce
  kUnask,    ///< nobody to ask any more
  kConfirm,  ///< row 6: `confirmations` is what my record should say
  kClaim,    ///< row 9: raise my task's term above all others
  kReturn,   ///< row 10: my task takes the slot back, as in a planned move
  kSettle,   ///< a move is over: not `moving` any more
  kLease,    ///< rows 1 and 2 of a majority service: ask for the slot's lease first
  kLapse,    ///< its lease is not renewed any more: stop, whatever else is known
};

struct Action {
  ActionKind kind = ActionKind::kStart;
  int row = 0;               ///< of the table; 0: an update, a restart, my own duplicate
  std::string task_id = {};  ///< of mine; empty for kStart
  bool moving = false;       ///< kStart by row 4
  std::vector<std::string> asked = {};
  std::vector<Confirmation> confirmations = {};
  uint32_t side = 0;  ///< kClaim: the size of my side; 0: lower my term instead
};

constexpr Duration kTakeoverStep = std::chrono::seconds(3);  ///< row 2: times my place
constexpr size_t kMaxConfirmations = 64;                     ///< in one record
/// Nodes that disagree about their sides would outbid each other forever.
constexpr uint32_t kMaxClaims = 4;
/// Row 10: hosts that start within this time of each other count as booting together.
constexpr std::chrono::milliseconds kBootSpread = std::chrono::minutes(10);
/// How long a task stays provisional: for the others to boot, and for its turn to move.
constexpr Duration kProvisionalFor = std::chrono::minutes(30);

/// Ordered actions for this slot; empty once converged.
[[nodiscard]] std::vector<Action> plan(const SlotView& view);

/// (term, node id): which of two copies stays.
[[nodiscard]] bool outranks(const TaskRecord& a, const TaskRecord& b);
/// Its owner keeps it up: preparing, starting, running or backing off, and not told to stop.
[[nodiscard]] bool present(const TaskRecord& task);
/// Runs, not told to stop, and healthy if it has a health check.
[[nodiscard]] bool healthy(const TaskRecord& task);
/// Nobody else may start the slot: `present`, or of a job a copy that has not ended yet.
[[nodiscard]] bool occupies(const ServiceDoc& service, const TaskRecord& task);
/// A dead node's copy of a manual service: the slot waits for its node, for the removal of that, or
/// for somebody who moves it.
[[nodiscard]] bool awaited(const ServiceDoc& service, const PeerCopy& peer);
/// The service still has this slot, as far as documents tell (not: whether this node fits).
[[nodiscard]] bool wants(const ServiceDoc& service, const SlotKey& slot);
/// 1 + the highest term known for the slot, hidden records included.
[[nodiscard]] Term next_term(const SlotView& view, std::span<const TaskRecord> history);
/// The last copy is of the generation that the slot is to run, ended, and the restart policy says
/// that is that.
[[nodiscard]] bool finished(const ServiceDoc& service, const SlotKey& slot, Generation wanted,
                            std::span<const TaskRecord* const> records);
/// A task on a host that is down keeps its slot.
[[nodiscard]] bool waits_for_host(const ServiceDoc& service);
/// Its slots run only where their leases are.
[[nodiscard]] bool needs_lease(const ServiceDoc& service);

}  // namespace kith
