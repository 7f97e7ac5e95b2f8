#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "io/readable.h"
#include "io/timer.h"
#include "io/worker.h"
#include "overlay/nat/nft_occupied.h"
#include "overlay/nat/nft_socket.h"
#include "overlay/nat/nft_table.h"
#include "overlay/nat/udp_handover.h"
#include "overlay/plan/nft_ruleset.h"

namespace kith {

/// Keeps the kernel of this host as a ruleset says: nf_tables, the host's firewall, the bridges'
/// settings, and connections to replicas that are gone. Writes only what differs, on a thread of
/// its own; puts right again what others change. What it wrote stays when it is destroyed.
class TrafficDriver {
 public:
  struct State {
    std::string fault;       ///< what is wrong, for people; empty: nothing
    bool leads = true;       ///< the kernel sends connections to services' addresses on
    std::string shortcut{};  ///< a sentence if it is not as it was to be
    std::map<NftExtra, std::string> refused{};  ///< tables that the kernel did not take, and why
    bool written = false;                       ///< by this agent, at least once
    std::optional<RulesWritten> rules{};        ///< none: the kernel refused them
    bool operator==(const State&) const = default;
  };
  /// `shortcut`: TCP between hosts takes it. `on_state`: each time it is another.
  TrafficDriver(Loop& loop, bool shortcut, std::function<void(const State&)> on_state);
  ~TrafficDriver();

  /// From now on; empty: nothing is to be left of it.
  void want(Ruleset rules);
  /// Docker or a program is about to serve this port: see UdpHandovers.
  void watch_udp_port(const PortKey& port);
  /// Bridges or what is on them may have changed.
  void look_at_bridges();
  /// All that is wanted is done.
  [[nodiscard]] bool settled() const;
  /// The rules are as wanted; connections to replicas that are gone may be left.
  [[nodiscard]] bool written() const;
  [[nodiscard]] const State& state() const { return state_; }
  /// Appends what does not work although the rules are written, and the fix.
  void explain(std::vector<std::string>& warnings, std::vector<std::string>& notes) const;

  static constexpr Duration kRetry = std::chrono::seconds(1);  ///< and twice as long each time
  static constexpr Duration kLongestRetry = std::chrono::seconds(60);
  /// From what others did to when it is put right: they seldom do one thing alone.
  static constexpr Duration kGather = std::chrono::milliseconds(50);
  /// From one look at all connections to the next: rules that change all the time go before.
  static constexpr Duration kForgetPause = std::chrono::milliseconds(100);
  static constexpr Duration kTick = std::chrono::seconds(1);
  static constexpr unsigned kTicksToBridges = 10;
  static constexpr unsigned kTicksToFirewall = 60;

 private:
  class Kernel;
  struct Todo {
    bool whole = false;      ///< whatever is there
    bool firewall = false;   ///< see what of it is missing
    bool unnoticed = false;  ///< the same, if it is of a kind that tells nobody of changes
    bool bridges = false;
    [[nodiscard]] bool any() const { return whole || firewall || unnoticed || bridges; }
  };

  void go();
  void forget();
  void done(const State& state);
  void watch();
  void read_news();
  void tick();
  void poll_handovers();
  void list_listeners(const Ruleset& rules);
  void add_occupied(Ruleset& rules) const;

  Loop& loop_;
  std::function<void(const State&)> on_state_;
  std::unique_ptr<Kernel> kernel_;  ///< touched by the worker only
  uint32_t port_ = 0;
  std::optional<NftNews> news_;
  std::optional<Readable> watch_;  ///< of `news_`
  Timer gather_;
  Timer tick_;
  Timer handover_tick_;
  Timer forget_pause_;
  unsigned ticks_ = 0;
  bool firewall_tells_ = true;
  std::optional<Ruleset> wanted_;
  std::optional<Ruleset> done_;  ///< none: not known
  Todo todo_;
  /// As last listed, without `latecomers_`, with the user's ID. At first, those to which an earlier
  /// agent has left their ports.
  Occupants listeners_;
  /// Programs of login users that began to listen on a port that was published already, with the
  /// user's ID.
  std::map<HostListener, uint32_t> latecomers_;
  UdpHandovers handovers_;
  std::set<PortKey> bound_;  ///< from `handovers_`, until the worker has them
  bool busy_ = false;
  bool forget_ = false;  ///< there are connections to forget
  State state_;
  Duration pause_ = kRetry;
  Worker worker_;  ///< last: joined before what its jobs touch is gone
};

}  // namespace kith
