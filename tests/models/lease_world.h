#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/rng.h"
#include "lease.h"
#include "lease/leases.h"

namespace kith::model {

/// True milliseconds since the world began.
using Millis = int64_t;

struct Letter {
  int from = 0;
  int to = 0;
  LeaseMessage message;
};

enum class Container : uint8_t { kNone, kRunning, kStopping, kFrozen };

struct LeaseHost {
  int64_t rate = 1000;  ///< its microseconds in a true millisecond
  bool machine = true;
  Millis frozen_until = 0;
  Millis back_at = 0;
  uint64_t epoch = 0;
  bool old_agent = false;         ///< it sends and reads only what 0.2.0 does
  bool old_watchdog = false;      ///< it kills where it is asked to freeze
  LeaseKind kind;                 ///< that it asks for
  bool freezes = false;           ///< as the watchdog was told
  uint64_t term = 0;              ///< LeaseRun::terms at the start of its container
  std::unique_ptr<Leases> agent;  ///< null while it is dead
  VoterList list_on_disk;         ///< a document, written now and then
  Bytes kept;
  Instant yields_until = Instant::min();  ///< drained: it does not ask
  Container copy = Container::kNone;
  Instant until = Instant::min();  ///< the container's deadline
  Duration late{};                 ///< the watchdog is, for that deadline
  Instant ends;                    ///< of a container that was told to stop
  std::vector<Letter> inbox;       ///< while frozen
};

class LeaseWorld {
 public:
  explicit LeaseWorld(uint64_t seed);
  LeaseRun run();
  // Ways things go that random faults hardly ever make.
  LeaseRun play_forgotten_promise();
  LeaseRun play_late_release();
  LeaseRun play_old_replies();
  LeaseRun play_late_renewal();
  LeaseRun play_collected_promises();
  LeaseRun play_forgotten_term();
  LeaseRun play_restarts();
  LeaseRun play_eager_rivals();
  LeaseRun play_forgotten_list();
  LeaseRun play_unreadable_list();
  LeaseRun play_forgotten_of_three();

 private:
  [[nodiscard]] Instant clock(int host) const {
    return Instant(std::chrono::microseconds(hosts_[host].rate * now_));
  }
  [[nodiscard]] bool awake(const LeaseHost& host) const {
    return host.machine && host.agent && now_ >= host.frozen_until;
  }
  [[nodiscard]] bool linked(int from, int to) const;

  void build(size_t hosts, size_t voters);
  void step();
  void until(Millis when) {
    while (now_ < when) step();
  }
  void post(Letter letter);
  void deliver(const Letter& letter);
  void carry_out(int at, LeaseEffects& effects);
  void tend(int at);
  void follow_lease(int at);
  void guard(int at);
  // The voters' list.
  void gossip();
  void change_voters();
  void propose(int editor, std::vector<NodeId> next);
  void build_short();
  LeaseRun play_lost_database(const std::optional<Bytes>& kept);
  // Faults.
  void injure();
  void injure_links();
  void change_kind(LeaseHost& host);
  void lose_agent(int at, bool machine);
  void lose_database(int at);
  void come_back(int at);
  void begin_calm();
  void check();
  void wrong(const std::string& what);

  Rng rng_;
  Rng disks_;  ///< what they lose, drawn apart: all else stays as it was without
  Millis now_ = 0;
  Millis calm_at_ = 0;
  std::vector<LeaseHost> hosts_;
  std::multimap<Millis, Letter> mail_;
  std::vector<int> group_;              ///< by host: who is with whom
  std::set<std::pair<int, int>> cuts_;  ///< one way
  uint64_t loss_ = 0;                   ///< percent
  uint64_t late_ = 0;                   ///< percent of letters that come seconds late
  uint64_t gossip_ = 1;                 ///< a host tells another of its list once in so many steps
  bool freezing_ = false;               ///< hosts ask for leases of every kind
  std::function<Millis(const Letter&)> route_;  ///< of a script: when it arrives; negative: never
  bool forget_ = false;                         ///< voters lose what they said about lists, too
  uint64_t restart_ = 0;                        ///< how often agents die, of 10,000 steps
  std::set<int> kept_;                          ///< the majority that is left after the faults
  Millis regained_ = 0;
  Millis hold_releases_ = 0;  ///< what is given back arrives that late
  Millis echo_until_ = 0;     ///< all that is sent comes again each second
  LeaseRun out_;
};

}  // namespace kith::model
