#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "agent/config.h"
#include "agent/host_address.h"
#include "io/stream.h"
#include "io/timer.h"
#include "report/entries.h"

namespace kith {

/// The address with which an agent of this configuration and data_dir would start now.
[[nodiscard]] Result<std::string> starting_address(const Config& config);
/// Whether such an agent, started at `address`, would move to where it meets the other hosts.
[[nodiscard]] bool address_is_provisional(const Config& config, const std::string& address);

/// Decides when the agent has to start again at another address: its own is gone, the routes show a
/// better one, or the other hosts are on another of this host's networks.
///
/// The routes cannot tell the last case, so the choice of `auto` is provisional. While no member
/// reaches it, the host also listens at its `other_addresses`, and moves to the one at which
/// it meets the cluster. An address is kept after such a move, or once a member is in its subnet.
class AddressWatch {
 public:
  struct Handlers {
    std::function<std::vector<NodeEntry>()> nodes;
    std::function<bool()> reached;  ///< by some member, at the present address and without NAT
    Listener::Accept on_stream;     ///< at one of the other addresses
    std::function<void(std::vector<std::string>)> on_others;  ///< those that are on a LAN
    std::function<void(const std::string&)> restart_at;
  };

  /// Reads data_dir, so it must precede the node's identity. No handler is called before `start`.
  AddressWatch(Loop& loop, const Config& config, std::string address, Handlers handlers);
  [[nodiscard]] Status save() const;
  void start();

  /// Follows the host's addresses and routes. Call it every few seconds.
  void refresh();
  void members_changed();
  /// True if `peer` is on the LAN of another address, and must not be dialled yet: it would learn
  /// an address that it may not reach. The host moves there, unless it meets a member meanwhile.
  [[nodiscard]] bool holds_back(const std::string& peer);

  /// The host did not have its address at the last look.
  [[nodiscard]] bool gone() const { return gone_; }
  [[nodiscard]] const std::vector<HostAddress>& others() const { return others_; }
  /// The interfaces by which this machine is recognised before and after a move.
  [[nodiscard]] std::vector<std::string> devices() const;
  /// Call it after the Node's own report, whose advice about blocked UDP it may replace.
  void report(StatusReport& report) const;

 private:
  void look_at_address();
  void look_for_better_address();
  void follow_members();
  void follow_neighbours();
  void listen_at(std::vector<HostAddress> others);
  void move_for_good(const std::string& address);

  Loop& loop_;
  const Config& config_;
  std::string address_;
  Handlers handlers_;
  bool kept_;
  AddressEvidence evidence_;   ///< the best that `address_` has had
  std::string device_;         ///< that last had `address_`; empty: none since the start
  std::string former_device_;  ///< that has the address of the last start, if any does
  bool gone_;
  std::vector<HostAddress> others_;
  std::map<std::string, Listener> listeners_;  ///< by their address in `others_`
  std::string dialled_from_;                   ///< the one on whose LAN a dial was held back
  std::string called_at_;                      ///< the one that last accepted a connection
  Timer decision_;
};

}  // namespace kith
