#pragma once

// What one host has seen of one incident, and the action records that hold it:
// src/history/README.md.

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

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

/// What a host knows of the time before its agent's start.
enum class Start : uint8_t { kUnknown, kSameBoot, kNewBoot };

/// Times are milliseconds since 1970, by the witness's clock.
struct Outage {
  int64_t began = 0;
  std::optional<int64_t> down_ms = {};  ///< none: it lasts. 0: the containers had run on.
  std::string ran_on = {};              ///< empty at its end: the owner has stopped or removed it
  std::optional<int64_t> lost_ms = {};
  bool first_hand = false;  ///< it ended on the witness
  bool at_least = false;    ///< no witness saw it begin
  bool operator==(const Outage&) const = default;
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
  bool operator==(const Account&) const = default;

  [[nodiscard]] bool planned() const { return cause == Cause::kMove || cause == Cause::kReboot; }
  /// None until the host is back, and all outages are over.
  [[nodiscard]] std::optional<int64_t> ended() const;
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
