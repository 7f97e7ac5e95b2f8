#include "overlay/reset/reset_driver.h"

#include <poll.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "overlay/bpf/shortcut.h"
#include "overlay/nat/conntrack.h"
#include "overlay/reset/container_namespaces.h"
#include "overlay/reset/tcp_resetter.h"
#include "overlay/reset/tcp_sockets.h"

namespace kith {
namespace {

/// Finds the connections to some lost addresses and ends them. Blocks for up to two seconds.
class ResetPass {
 public:
  explicit ResetPass(const LostAddresses& lost) : lost_(lost) {}

  Result<size_t> run() {
    find_translated();
    note(in_overlay_containers([this] { add_container(); }));
    add_host();
    for (int round = 0; round < kRounds; ++round) exchange();
    for (Site& site : sites_) abort_remaining(site);
    // A client that did not answer is reset by another replica when it next sends.
    note(forget_tracked(to_forget_));
    if (!status_) return fail(status_.error());
    return count_;
  }

 private:
  using Connection = TcpResetter::Connection;
  static constexpr int kRounds = 3;
  /// Linux answers one prompt in 500 ms (tcp_invalid_ratelimit).
  static constexpr std::chrono::milliseconds kRound{600};

  /// A network namespace with connections to end.
  struct Site {
    NetlinkSocket diag;
    TcpResetter resetter;
  };

  template <class T>
  bool note(const Result<T>& result) {
    if (!result) status_ = fail(result.error());
    return result.has_value();
  }

  void find_translated() {
    std::set<Ipv4> all;
    std::set<Ipv4> not_beyond_tunnel;
    for (const auto& [address, loss] : lost_) {
      all.insert(address);
      if (loss != Loss::kReused) not_beyond_tunnel.insert(address);
    }
    if (const auto tracked = tracked_connections_to(all); note(tracked))
      for (const TrackedTcp& one : *tracked) {
        const bool reset = lost_.at(one.ends.backend.peer) == Loss::kVacant;
        tracked_[one.ends.client] = {one.ends, reset};
        if (reset) to_forget_.push_back(one);
      }
    if (const auto fast = Shortcut::connections_to(all, not_beyond_tunnel); note(fast))
      for (const TranslatedTcp& one : *fast)
        fast_[one.client] = {one, not_beyond_tunnel.contains(one.backend.peer)};
  }

  /// Connections between containers may bypass conntrack, so their sockets are listed.
  void add_container() {
    auto diag = NetlinkSocket::open(NETLINK_SOCK_DIAG);
    if (!note(diag)) return;
    const auto sockets = waiting_sockets(*diag);
    if (!note(sockets)) return;
    std::vector<Connection> connections;
    for (const auto& [ends, request] : *sockets) {
      const auto tracked = tracked_.extract(ends);
      if (const auto fast = fast_.find(ends); fast != fast_.end())
        connections.push_back({{ends, ends}, fast->second.reset});
      else if (tracked)
        connections.push_back({{ends, ends}, tracked.mapped().reset});
      else if (const auto direct = lost_.find(ends.peer); direct != lost_.end())
        connections.push_back({{ends, ends}, direct->second == Loss::kVacant});
    }
    add_site(std::move(*diag), connections);
  }

  /// What no container has claimed: clients of published ports, and the host's own programs.
  void add_host() {
    std::vector<Connection> connections;
    for (const auto& [client, one] : tracked_) connections.push_back(one);
    if (auto diag = NetlinkSocket::open(NETLINK_SOCK_DIAG); note(diag))
      add_site(std::move(*diag), connections);
  }

  void add_site(NetlinkSocket diag, const std::vector<Connection>& connections) {
    if (connections.empty()) return;
    if (auto resetter = TcpResetter::open(connections); note(resetter))
      sites_.push_back({std::move(diag), std::move(*resetter)});
  }

  void exchange() {
    std::vector<pollfd> taps;
    for (Site& site : sites_) {
      site.resetter.prompt();
      taps.push_back({site.resetter.fd(), POLLIN, 0});
    }
    const auto done = [](const Site& site) { return site.resetter.remaining().empty(); };
    const Instant until = read_now().mono + kRound;
    while (!std::ranges::all_of(sites_, done)) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - read_now().mono);
      if (left.count() <= 0) return;
      (void)::poll(taps.data(), taps.size(), static_cast<int>(left.count()));
      for (Site& site : sites_) {
        const size_t before = site.resetter.remaining().size();
        site.resetter.answer();
        count_ += before - site.resetter.remaining().size();
      }
    }
  }

  /// A socket cannot send its ACK once ARP for the peer has failed.
  void abort_remaining(Site& site) {
    if (site.resetter.remaining().empty()) return;
    const auto sockets = waiting_sockets(site.diag);
    if (!note(sockets)) return;
    for (const auto& [client, one] : site.resetter.remaining())
      if (one.reset && sockets->contains(client) && abort_socket(site.diag, sockets->at(client)))
        ++count_;
  }

  const LostAddresses& lost_;
  std::map<TcpEnds, Connection> tracked_;  ///< by conntrack; the key is what the client sees
  std::map<TcpEnds, Connection> fast_;     ///< on the eBPF fast path
  std::vector<TrackedTcp> to_forget_;
  std::vector<Site> sites_;
  size_t count_ = 0;
  Status status_;
};

}  // namespace

void ResetDriver::reset(const LostAddresses& lost) {
  for (const auto& [address, loss] : lost) waiting_[address] = loss;
  if (busy_ || waiting_.empty()) return;
  if (!worker_) worker_.emplace(loop_);
  busy_ = worker_->submit([batch = std::exchange(waiting_, {})] { return ResetPass(batch).run(); },
                          [this](const Result<size_t>& count) {
                            busy_ = false;
                            on_done_(count);
                            reset({});
                          });
}

}  // namespace kith
