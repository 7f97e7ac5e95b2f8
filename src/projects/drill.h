#pragma once

// The steps of `kith drill`: docs/design/drills.md. A core; api/projects/drill_driver performs
// them.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "failover/storage.h"

namespace kith {

/// How well a TCP port answers; a later value is better.
enum class PortAnswer : uint8_t {
  kClosed,
  kAccepts,  ///< a connection, but sends nothing
  kSpeaks,   ///< another protocol than HTTP, or HTTP with a server error
  kServes,   ///< HTTP with a status below 500
};

struct DrillPort {
  std::string address;  ///< empty: that of the host which runs the project
  uint16_t number = 0;
  PortAnswer before = PortAnswer::kClosed;  ///< it must answer as well after each switch
  bool operator==(const DrillPort&) const = default;
};
constexpr size_t kMaxDrillPorts = 32;
constexpr size_t kMaxDrillError = 1000;

/// The replicated record of a project's last drill. Only `home` changes it while the drill runs.
struct Drill {
  enum class Step : uint8_t { kLeaving, kCheckingStandby, kReturning, kCheckingHome, kDone };
  uint64_t id = 0;
  Step step = Step::kLeaving;
  NodeId home = {};
  NodeId standby = {};
  std::string home_name = {};
  std::string standby_name = {};
  std::vector<DrillPort> ports = {};
  WallTime started = {};
  WallTime ended = {};
  std::optional<Duration> outage_there = {};
  std::optional<Duration> outage_back = {};
  std::string error = {};    ///< empty: nothing has failed
  bool interrupted = false;  ///< by the loss or restart of one of its hosts
  bool operator==(const Drill&) const = default;

  [[nodiscard]] bool checks() const {
    return step == Step::kCheckingStandby || step == Step::kCheckingHome;
  }
  /// Where the project belongs in this step.
  [[nodiscard]] const NodeId& target() const { return step < Step::kReturning ? standby : home; }
};

struct DrillFacts {
  const CopySet* set = nullptr;  ///< null: the project is gone, stopped, or no longer copied
  bool standby_up = true;
  std::string refused = {};  ///< why this step's move has failed
  // In a step that checks:
  std::string unhealthy = {};  ///< a service that is not up on the target, and why
  bool crash_loop = false;
  std::string silent_port = {};  ///< one that has yet to answer as it did before
};

class DrillRun {
 public:
  static constexpr Duration kSwitchLimit = std::chrono::minutes(10);
  static constexpr Duration kHealthLimit = std::chrono::minutes(5);
  static constexpr Duration kAnswerLimit = std::chrono::minutes(2);  ///< once it is healthy
  /// It must stay healthy this long, so that a crash just after the start is seen.
  static constexpr Duration kSteady = std::chrono::seconds(5);
  static constexpr Duration kAskAgain = std::chrono::seconds(5);
  /// For how long the move home may be refused, unless a host has restarted.
  static constexpr Duration kRefusalLimit = std::chrono::seconds(30);
  /// Later than this after its start, nobody expects a drill to restart the project.
  static constexpr Duration kResumeLimit = std::chrono::minutes(30);

  /// kMove is to Drill::target. Act only once the record is on disk.
  enum class Action : uint8_t { kWait, kMove, kProbe };

  /// `resumed`: an earlier agent began it, so it only brings the project home.
  DrillRun(Drill drill, bool resumed, Now now);

  /// A call that changes the step returns kWait.
  [[nodiscard]] Action advance(const DrillFacts& facts, Now now);
  [[nodiscard]] const Drill& record() const { return drill_; }

 private:
  Action leave(const DrillFacts& facts, Now now);
  Action go_home(const DrillFacts& facts, Now now);
  Action check(const DrillFacts& facts, Now now);
  Action enter(Drill::Step step, Now now, const std::string& error = {});

  Drill drill_;
  bool resumed_;
  Instant entered_;
  std::optional<Instant> asked_;
  std::optional<Instant> last_served_;  ///< before this switch, where its outage begins
  Instant refused_since_ = kNever;
  Instant healthy_since_ = kNever;
  Instant answers_since_ = kNever;
};

}  // namespace kith
