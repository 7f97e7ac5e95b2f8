#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "history/sight.h"

namespace kith::history {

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
    return own_.empty() && heard_.empty() && untold_.empty() && start_ == Start::kUnknown;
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
    std::optional<uint64_t> data = {};  ///< as in Outage
    bool told_to_stop = false;          ///< it has served on since, until its stop signal
  };
  /// A workload that it has never seen run.
  struct Wait {
    NodeId home;
    Outage outage;
  };
  struct UntoldLoss {
    Sight::Loss loss;
    int64_t seen_at_age = 0;
  };

  /// This host's. `begin`: also if it has none yet.
  Account* account_of(const Account& incident, bool begin);
  void begin(const Sight& sight);
  void follow_clock(const Sight& sight);
  void adopt(const Sight& sight);
  void explain_start(const Sight& sight);
  void follow_host(const NodeId& id, const Sight::Host& host, const Sight& sight);
  void reopen(const std::string& key, Run& run, const Sight& sight);
  void note_stop(const std::string& key, Run& run, const Sight& sight);
  [[nodiscard]] Account* cause_of_stop(const NodeId& host, const std::string& key, int64_t stopped,
                                       const Sight& sight);
  void note_waiting(const Sight& sight);
  void note_boot(const Sight& sight);
  void note_losses(const Sight& sight);
  /// Null: it may yet get an outage. `force`: never null, unless the account is full.
  [[nodiscard]] Outage* outage_of(const Sight::Loss& loss, bool force, const Sight& sight);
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
  std::map<std::string, Wait> waiting_;
  /// After a boot: the outages that belong to a kAllDown, if there has been one.
  Account boot_;
  std::set<std::pair<std::string, uint64_t>> losses_;  ///< that it has seen
  std::vector<UntoldLoss> untold_;
  std::optional<int64_t> clock_;  ///< at the last sight: its time less its age
  std::map<NodeId, int64_t> silent_;
  std::map<NodeId, uint64_t> epochs_;  ///< of the hosts that it has seen up
  bool writes_ = false;
};

}  // namespace kith::history
