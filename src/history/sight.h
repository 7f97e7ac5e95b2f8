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
    bool drained = false;
    bool keeps_leases = false;  ///< although it is silent: by the vote of a witness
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
    std::vector<std::string> displaced_by = {};  ///< the more important services that have its room
    bool troubled = false;                       ///< its host cannot bring it up
    /// By host: its data or its Docker has been out of order there since then.
    std::map<NodeId, int64_t> failed = {};
    std::optional<Cause> stopping = {};  ///< kith is stopping it, for a handover or a restore
    Action action = Action::kNone;       ///< what a move of it would be for
    uint32_t operation = 0;              ///< as in Account
    /// Changes with each promotion of a copy. 0: it stays with its host. None: it has no data.
    std::optional<uint64_t> data = {};
    uint64_t continues = 0;       ///< its last promotion has kept all writes of this `data`
    bool outlived_agent = false;  ///< the old primary still sent its writes after it fell silent
    int64_t started = 0;          ///< known only to the host that runs it
  };
  /// Writes of a workload were given up, or may have been. It need not be meant to run.
  struct Loss {
    std::string workload;
    uint64_t id = 0;   ///< the same in each sight
    NodeId from = {};  ///< the host that had those writes
    WriteLoss amount = {};
    bool presumed = false;  ///< as in Outage
    StartedBy started_by = StartedBy::kNone;
    int64_t at = 0;          ///< 0: not known
    bool own = true;         ///< this host is to record it
    uint32_t operation = 0;  ///< of a restore, or of a move without a promotion
  };
  int64_t now = 0;
  std::map<NodeId, Host> hosts = {};               ///< all members
  std::map<std::string, Workload> workloads = {};  ///< keys as in Account::outages
  bool unplugged = false;
  int64_t age = 0;  ///< of this host's agent, by a clock that is never set
  std::vector<Loss> losses = {};
};

}  // namespace kith::history
