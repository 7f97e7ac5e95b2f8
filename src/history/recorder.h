#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "history/account.h"
#include "state/task_move.h"

namespace kith::history {

/// What one host sees at one moment.
struct Sight {
  struct Host {
    std::string name;
    uint64_t epoch = 0;
    bool up = false;                     ///< it answers, and so does its Docker
    std::optional<Cause> down = {};      ///< none while it is not `up`: that is not known yet
    std::optional<int64_t> silent = {};  ///< it does not answer: about when it last did
  };
  /// A service, or a project of a protected host, that is meant to run.
  struct Workload {
    std::map<NodeId, std::string> runs = {};  ///< on each host, a name for its present run there
    TaskMove moved = {};                      ///< of its newest task
    NodeId home = {};                         ///< the host with its data, if there is one
    bool leased = false;
    bool project = false;      ///< the name of its run outlasts a restart of its containers
    bool unreachable = false;  ///< its floating address is still that of a silent host
    int64_t answers_for = 0;   ///< from the moment that it is told to stop
    bool on_trial = false;     ///< all its containers run, but one has yet to pass a health check
    bool troubled = false;     ///< its host cannot bring it up
    /// By host: its data or its Docker has been out of order there since then.
    std::map<NodeId, int64_t> failed = {};
    // Known only to the host that runs it.
    int64_t started = 0;
    std::optional<int64_t> lost_ms = {};  ///< at its last promotion
    bool outlived_agent = false;  ///< the old primary still sent its writes after it fell silent
  };
  int64_t now = 0;
  std::map<NodeId, Host> hosts = {};               ///< all members
  std::map<std::string, Workload> workloads = {};  ///< keys as in Account::outages
  bool unplugged = false;
  int64_t age = 0;  ///< of this host's agent, by a clock that is never set
};

/// Keeps one host's accounts.
class Recorder {
 public:
  /// This many hosts store an incident, and so does each on which an outage ends.
  static constexpr size_t kWriters = 3;

  Recorder(const NodeId& self, Start start) : self_(self), start_(start) {}

  /// The pages of all hosts, whenever one has changed.
  void read(std::vector<ActionRecord> records);
  void look(const Sight& sight);
  /// This host's pages that differ from those last read.
  [[nodiscard]] std::vector<ActionRecord> unwritten(int64_t now) const;
  /// It has no incident in hand.
  [[nodiscard]] bool idle() const {
    return own_.empty() && heard_.empty() && start_ == Start::kUnknown;
  }

 private:
  /// A workload as it last ran.
  struct Run {
    std::map<NodeId, std::string> on;
    std::optional<int64_t> stopped = {};
    std::optional<int64_t> failed = {};  ///< it could not serve from then on, though it ran
    bool noted = false;                  ///< that stop is an outage in an account
    bool delayed = false;                ///< its next run serves later than it starts
    bool on_trial = false;  ///< it has ended an outage, and has yet to pass a health check
  };

  /// This host's. `begin`: also if it has none yet.
  Account* account_of(const Account& incident, bool begin);
  void adopt(const Sight& sight);
  void explain_start(const Sight& sight);
  void follow_host(const NodeId& id, const Sight::Host& host, const Sight& sight);
  void reopen(const std::string& key, Run& run, const Sight& sight);
  void note_stop(const std::string& key, Run& run, const Sight& sight);
  [[nodiscard]] Account* cause_of_stop(const NodeId& host, const std::string& key, int64_t stopped,
                                       const Sight& sight);
  void note_waiting(const Sight& sight);
  void end_outages(Account& account, const Sight& sight) const;
  [[nodiscard]] uint32_t episode_for(const NodeId& host, int64_t began) const;
  Account& open(const NodeId& host, Cause cause, int64_t began, const Sight& sight);
  [[nodiscard]] Account* while_down(const NodeId& host);

  NodeId self_;
  Start start_;                                           ///< kUnknown once it is explained
  std::vector<ActionRecord> pages_;                       ///< this host's
  std::vector<Account> stored_;                           ///< in those
  std::vector<Account> open_;                             ///< in any host's pages
  std::vector<Account> incidents_;                        ///< of all hosts' pages
  std::map<NodeId, uint32_t> episodes_;                   ///< the highest in those
  std::map<std::pair<NodeId, uint32_t>, int64_t> heard_;  ///< since when it has known an open one
  std::vector<Account> own_;                              ///< that last, or have just ended
  std::map<std::string, Run> runs_;
  /// Workloads that it has never seen run: for which host they wait, and since when.
  std::map<std::string, std::pair<NodeId, int64_t>> waiting_;
  std::map<NodeId, int64_t> silent_;
  std::map<NodeId, uint64_t> epochs_;  ///< of the hosts that it has seen up
  bool writes_ = false;
};

}  // namespace kith::history
