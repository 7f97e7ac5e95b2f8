#pragma once

// What the hosts have recorded about incidents and their delivery: src/alerts/README.md.

#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "alerts/outcome.h"
#include "alerts/receiver.h"
#include "base/ids.h"

namespace kith::alerts {

constexpr std::string_view kRecordName = "alerts/ledger";

struct Host {
  NodeId id;
  std::string name;
  bool reachable = true;
  bool only_votes = false;  ///< a witness, which sends nothing
};

struct IncidentId {
  std::string key;
  uint32_t episode = 1;  ///< rises when a fault comes back after its recovery
  auto operator<=>(const IncidentId&) const = default;
};

/// A fault that has lasted, or an event such as a failover.
struct Incident {
  /// It only rises.
  enum class State : uint8_t {
    kHeld,  ///< an event waits for the message about its cause
    kOpen,
    kEnded,
    kWithdrawn,  ///< it was muted, or its witness cut off; only receivers that know of it hear of
                 ///< its end
    kDone,       ///< nothing is left to send; it is remembered so that no host repeats it
  };
  enum class Kind : uint8_t { kFault, kLocalFault, kEvent };
  static constexpr uint32_t kEnd = std::numeric_limits<uint32_t>::max();

  State state = State::kOpen;
  Kind kind = Kind::kFault;
  uint32_t revision = 1;  ///< rises with each reminder, and when the fault gets worse
  bool reminder = false;  ///< this revision says nothing new
  NodeId witness = {};    ///< the host that follows it
  uint32_t reach = 0;     ///< how many hosts the witness reached, with itself
  uint32_t flaps = 0;     ///< episodes in quick succession before this one
  std::string code = {};
  std::string host = {};  ///< the name of the host that is the cause, if any
  std::string title = {};
  std::string details = {};       ///< lines
  std::set<uint32_t> harms = {};  ///< hashes of the symptoms and services that it has reported
  std::string exempt = {};        ///< a receiver that is not to hear of it
  WallTime began = {};
  WallTime changed = {};
  WallTime since = {};  ///< what `title` says has held without a break from then on
  /// By receiver: the last `step` that it has accepted; 0: none yet.
  std::map<std::string, uint32_t> told = {};
  bool operator==(const Incident&) const = default;

  [[nodiscard]] uint32_t step() const { return state >= State::kEnded ? kEnd : revision; }
  [[nodiscard]] bool known_to(const std::string& receiver) const;
  [[nodiscard]] bool known() const;
  [[nodiscard]] bool owed_to(const std::string& receiver) const;
  /// Takes in another host's version. The order does not matter.
  void merge(const Incident& other);
};
using Incidents = std::map<IncidentId, Incident>;

/// A host's last request to one receiver.
struct Attempt {
  uint32_t number = 0;      ///< above that of every attempt that the host knew of
  uint32_t failures = 0;    ///< in a row, of all hosts
  std::string error = {};   ///< empty: it succeeded
  WallTime delivered = {};  ///< this host's last success
  std::string answer = {};  ///< see Outcome
  bool operator==(const Attempt&) const = default;
};

/// Whether one host can deliver to one receiver, as far as its requests have shown.
struct Access {
  /// The most that has ever worked. The numbers are stored.
  enum class Proof : uint8_t { kNone, kConnected, kDelivered };
  std::string setting = {};  ///< Receiver::id
  Proof proof = Proof::kNone;
  Outcome last = {};
  bool refuses_probes = false;  ///< although it accepts messages, as a proxy for one path does
  bool operator==(const Access&) const = default;
};

/// One host's action record.
struct Record {
  Incidents incidents;                      ///< those that it has changed
  std::map<std::string, Attempt> attempts;  ///< by receiver
  std::map<std::string, Access> access;     ///< by receiver; agents before 0.4.0 record none
  bool has_curl = true;
  bool operator==(const Record&) const = default;
};
using Records = std::map<NodeId, Record>;

/// Without proof or failure if the host has recorded nothing about the present setting.
[[nodiscard]] Access access_of(const NodeId& host, const Receiver& to, const Records& records);

/// At most kMaxActionBody bytes. Details are left out first, then whole incidents.
[[nodiscard]] std::string to_json(const Record& record);
/// Skips what it cannot read.
[[nodiscard]] Record record_from_json(std::string_view body);
[[nodiscard]] Incidents merged(const Records& records);

/// How delivery to one receiver stands. Hosts with equal records get equal results.
struct Delivery {
  /// Reachable hosts with curl, in the order of their turns: by rank, and then those whose last
  /// attempt failed, the earliest first.
  std::vector<NodeId> senders;
  size_t failed_senders = 0;
  Attempt last;        ///< of any reachable host
  WallTime delivered;  ///< of any host
  size_t waiting = 0;  ///< incidents
  std::string error;   ///< why no host can deliver; empty: that is not known
  std::string answer;  ///< the server's reason for `error`
};
[[nodiscard]] Delivery delivery_to(const Receiver& receiver, const Records& records,
                                   const Incidents& incidents, std::span<const Host> hosts);

// Codes of faults and events.
constexpr const char* kHostDown = "host_down";
constexpr const char* kHostSuspect = "host_suspect";
constexpr const char* kUndelivered = "alert_undelivered";
constexpr const char* kCannotAlert = "host_cannot_alert";
constexpr const char* kNoCurl = "no_curl";
constexpr const char* kFailover = "failover";
constexpr const char* kRolledBack = "rolled_back";
constexpr const char* kTooManyFaults = "too_many_faults";

/// The host is down, has left, or its Docker is down.
[[nodiscard]] bool is_host_failure(std::string_view code);

}  // namespace kith::alerts
