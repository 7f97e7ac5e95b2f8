#pragma once

#include <vector>

#include "base/instant.h"
#include "overlay/plan/host_events.h"

namespace kith {

/// Tells by ARP why the other of two hosts is silent: src/node/copies/README.md, "Two hosts".
class PeerCheck {
 public:
  static constexpr int kToAgree = 3;  ///< answers in a row
  static constexpr Duration kTrialEvery = std::chrono::seconds(20);

  enum class Verdict : uint8_t {
    kNone,  ///< the peer is not lost, or it and the router were never seen to answer ARP
    kAsking,
    kIsolated,     ///< neither answers
    kPeerAnswers,  ///< so its containers may be serving
    kPeerOff,      ///< only the router answers
  };

  /// A DHCP client removes the route when the link goes down, so none keeps the last one.
  void set_router(Ipv4 router);
  /// `peer`: its addresses; empty while nothing depends on a verdict. Returns whom to ask now.
  [[nodiscard]] std::vector<Ipv4> update(const std::vector<LanAddress>& peer, bool lost,
                                         Instant now);
  void handle(const ArpAnswers& answers);

  [[nodiscard]] Verdict verdict() const { return verdict_; }
  [[nodiscard]] bool forbids_promotion() const {
    return verdict_ != Verdict::kNone && (verdict_ != Verdict::kPeerOff || last_ != verdict_);
  }
  [[nodiscard]] Ipv4 router() const { return router_; }

 private:
  void doubt();

  Ipv4 router_;
  std::vector<LanAddress> peer_;
  bool proven_ = false;  ///< both have answered, so their silence means something
  Instant trial_at_ = Instant::min();
  bool asked_ = false;
  Verdict verdict_ = Verdict::kNone;
  Verdict last_ = Verdict::kNone;  ///< by the last answers alone
  int agreeing_ = 0;
};

}  // namespace kith
