// The first list of a group of voters: docs/design/failover.md#leases.
#include "lease/founding.h"

#include <doctest/doctest.h>

#include <set>
#include <utility>

namespace kith::model {
namespace {

std::vector<NodeId> ids(const std::set<uint8_t>& hosts) {
  std::vector<NodeId> out;
  for (const uint8_t host : hosts) out.emplace_back().key[0] = host;
  return out;
}

/// Hosts 1 to 5, and their disks. What is sent arrives at once, or never.
class Five {
 public:
  Five() {
    for (const NodeId& host : all_) start(host);
  }

  void restart(uint8_t host) { start(ids({host}).front()); }
  Bytes& disk(uint8_t host) { return disks_[ids({host}).front()]; }

  /// The first of `side` proposes the hosts of that side, and reaches only these.
  std::optional<Founded> found(const std::set<uint8_t>& side) {
    reached_ = ids(side);
    const NodeId founder = reached_.front();
    Founding& founding = hosts_.at(founder);
    LeaseEffects effects;
    founding.propose(all_, reached_, now_, effects);
    for (carry_out(founder, effects); founding.proposing(); carry_out(founder, effects)) {
      now_ = founding.next_deadline();
      founding.advance(now_, effects);
    }
    return founding.founded();
  }

 private:
  void start(const NodeId& host) {
    ++boots_;
    hosts_.insert_or_assign(host, Founding(Founding::after(Founding::kNoGroup), host, boots_,
                                           disks_[host], Rng(boots_)));
  }

  void carry_out(const NodeId& host, LeaseEffects& effects) {
    auto [sends, keeps, proposed] = std::exchange(effects, {});
    for (const LeaseEffects::Keep& keep : keeps) {
      disks_[host] = keep.state;
      sends.insert(sends.end(), keep.then.begin(), keep.then.end());
    }
    for (const LeaseSend& sending : sends) {
      if (!VoterList{0, reached_}.has(sending.to)) continue;
      LeaseEffects answers;
      hosts_.at(sending.to).hear(host, sending.message, now_, answers);
      carry_out(sending.to, answers);
    }
  }

  std::vector<NodeId> all_ = ids({1, 2, 3, 4, 5});
  std::vector<NodeId> reached_;
  std::map<NodeId, Founding> hosts_;
  std::map<NodeId, Bytes> disks_;
  uint64_t boots_ = 0;
  Instant now_{};
};

}  // namespace

TEST_CASE("founding: two hosts of five come to nothing, and do not hinder the rest") {
  Five five;
  CHECK_FALSE(five.found({1, 2}));
  CHECK(five.found({3, 4, 5}).value_or(Founded{}).voters == ids({3, 4, 5}));
}

TEST_CASE("founding: what was chosen stays, though one host alone knows, and from its disk") {
  Five five;
  const auto first = five.found({1, 2, 3});
  REQUIRE(first);
  five.restart(3);
  const auto second = five.found({3, 4, 5});
  REQUIRE(second);
  CHECK(second->voters == ids({1, 2, 3}));
  CHECK(second->group == first->group);
  CHECK(first->group < Founding::after(Founding::kNoGroup));
}

TEST_CASE("founding: a host that cannot read what it said has no say") {
  Five five;
  REQUIRE(five.found({1, 2, 3}));
  five.disk(3) = {0};
  five.restart(3);
  CHECK_FALSE(five.found({3, 4, 5}));
  CHECK(five.found({2, 4, 5}).value_or(Founded{}).voters == ids({1, 2, 3}));
}

}  // namespace kith::model
