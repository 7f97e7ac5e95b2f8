#pragma once

// What one host has seen of one incident, and the action records that hold it:
// src/history/README.md.

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/write_loss.h"
#include "state/action_record.h"

namespace kith::history {

/// Followed by the number of the page. Each page has at most kMaxActionBody bytes.
constexpr const char* kRecordPrefix = "history/";
constexpr int64_t kPages = 12;
constexpr int64_t kPageMs = int64_t{31} * 24 * 3600 * 1000;
constexpr int64_t kKeptMs = int64_t{366} * 24 * 3600 * 1000;
/// A host sees within this time what another one has recorded.
constexpr int64_t kToSeeMs = 10'000;
/// Hosts that get power at once are up within this time.
constexpr int64_t kBootMs = 180'000;
constexpr size_t kMaxOutages = 200;  ///< of one incident

/// If accounts differ, the later one in this list counts. The numbers are stored.
enum class Cause : uint8_t {
  kMove,
  kUnfit,  ///< the host was up, and could no longer run something
  kDockerDown,
  kHostDown,
  kPartition,
  kAgentDown,
  kReboot,
  kAllDown,  ///< the host has booted, and no other one had missed it. It begins with that start.
};

/// What a kMove was for, or the kind of a kUnfit. If accounts differ, the later one counts. The
/// numbers are stored.
enum class Action : uint8_t { kNone, kWayHome, kDrain, kMove, kDrill, kRestore, kDisplacement };

/// The command by which a user has started a workload on other data. The numbers are stored.
enum class StartedBy : uint8_t { kNone, kOnCopy, kAlone, kRestore };

/// What a host knows of the time before its agent's start.
enum class Start : uint8_t { kUnknown, kSameBoot, kNewBoot };

/// Times are milliseconds since 1970, by the witness's clock.
struct Outage {
  int64_t began = 0;
  /// None: it lasts. 0: the containers had run on, or without `ran_on`, it only has a loss.
  std::optional<int64_t> down_ms = {};
  std::string ran_on = {};             ///< empty at its end: the owner has stopped or removed it
  std::optional<WriteLoss> loss = {};  ///< none: this witness cannot tell
  bool first_hand = false;             ///< it ended on the witness
  bool at_least = false;               ///< no witness saw it begin
  bool timed = false;                  ///< the witness saw it begin, and its agent has run since
  bool presumed = false;  ///< the loss is greater if the host ran on after it fell silent
  StartedBy started_by = StartedBy::kNone;
  /// While it lasts: the Sight::Workload::data that has all of its writes. None: not known.
  std::optional<uint64_t> data = {};
  bool operator==(const Outage&) const = default;

  [[nodiscard]] bool has_loss() const { return loss && !loss->is_none(); }
  /// Takes on what the other says of the loss, unless its own is worse.
  void add_loss(const Outage& other);
};

struct Account {
  NodeId host = {};
  uint32_t episode = 1;  ///< counts the incidents of that host
  std::string name = {};
  uint64_t epoch = 0;  ///< of the host's agent before the incident
  Cause cause = Cause::kHostDown;
  int64_t began = 0;
  std::optional<int64_t> back = {};  ///< when the host was up again
  /// By service, or by `UNIT/PROJECT`.
  std::map<std::string, Outage> outages = {};
  NodeId witness = {};
  uint32_t reach = 0;  ///< hosts that the witness reached, with itself; 0: it had no link
  NodeId side = {};    ///< the lowest of them
  Action action = Action::kNone;
  uint32_t operation = 0;  ///< equal in the accounts of one command; 0: there is none
  bool timed = false;      ///< as in Outage
  /// The witness's clock has been set forward by this since it began. Its times include that.
  int64_t clock_set = 0;
  bool operator==(const Account&) const = default;

  [[nodiscard]] bool planned() const { return cause == Cause::kMove || cause == Cause::kReboot; }
  /// None until the host is back, and all outages are over.
  [[nodiscard]] std::optional<int64_t> ended() const;
  [[nodiscard]] bool has_loss() const;
  /// `began` by the clock of that time, which no later jump changes.
  [[nodiscard]] int64_t first_date() const { return began - clock_set; }
  void set_clock(int64_t forward_ms);
  /// Gives it the clock of another account of its incident.
  void align_with(const Account& other);
  [[nodiscard]] bool same_incident(const Account& other) const;
  /// Whether it says why that host's agent had been away when it started at that time.
  [[nodiscard]] bool explains_start(const NodeId& of, int64_t at) const;
  [[nodiscard]] std::string page() const;
};

/// Skips what it cannot read.
[[nodiscard]] std::vector<Account> accounts_in(std::span<const ActionRecord> records);
/// Beyond the limit, it leaves out those of earlier years, then those without an outage, and then
/// the oldest. `open`: in any host's page. Their ends go last, or they would seem to go on.
[[nodiscard]] std::string page_json(std::vector<Account> accounts, int64_t now,
                                    std::span<const Account> open = {});

}  // namespace kith::history
