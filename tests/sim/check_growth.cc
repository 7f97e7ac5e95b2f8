// An incarnation, an epoch, a version and its generation never go back.

#include <unordered_map>
#include <utility>

#include "checker.h"
#include "world.h"

namespace kith::sim {
namespace {

class GrowthChecker final : public Checker {
 public:
  GrowthChecker() : Checker("growth") {}

  void stepped(World& world, size_t host) override {
    const SimHost& at = world.host(host);
    if (!at.agent_up() || at.is_clone()) return;
    const Node& node = at.node();
    Seen& seen = seen_[host];
    if (seen.identity != at.identities()) {
      seen = {};
      seen.identity = at.identities();
    }
    const Member& self = node.membership().self();
    if (std::exchange(seen.agents, at.lives()) != at.lives()) {
      expect(world, "starts", at.epoch() > seen.life,
             [&] { return at.name() + ": its epoch did not grow with its start"; });
      seen.life = at.epoch();
      seen.others.clear();
      seen.documents.clear();
      seen.changes = 0;
    }
    expect(world, "own epochs", self.epoch >= seen.epoch,
           [&] { return at.name() + ": its epoch went back"; });
    expect(world, "own incarnations", self.incarnation >= seen.incarnation,
           [&] { return at.name() + ": its incarnation went back"; });
    seen.epoch = self.epoch;
    seen.incarnation = self.incarnation;
    const Swim& swim = node.membership();
    swim.each_changed(std::exchange(seen.changes, swim.changes()), [&](const Member& member) {
      const Incarnation last =
          std::exchange(seen.others[member.id], {member.incarnation, member.state}).first;
      expect(world, "others' incarnations", member.incarnation >= last,
             [&] { return at.name() + ": the incarnation of " + member.name + " went back"; });
    });
  }

  // This checker and others look only at those that the product says have changed: one host a time
  // shows that it leaves none out.
  void now_and_then(World& world) override {
    if (world.size() == 0) return;
    const SimHost& at = world.host(turn_++ % world.size());
    if (!at.agent_up() || at.is_clone()) return;
    for (const auto& [id, member] : at.node().membership().members()) {
      const Told& told = seen_[at.index()].others[id];
      expect(world, "changes told", told == Told{member.incarnation, member.state},
             [&] { return at.name() + " has changed a member without saying so"; });
    }
  }

  void document_stored(World& world, size_t host, const Document& document) override {
    const SimHost& at = world.host(host);
    // Those of rollouts are joined: check_rollouts.cc.
    if (at.is_clone() || !service_of_rollout(document.key).empty()) return;
    const DocVersion last =
        std::exchange(seen_[host].documents[stable_hash(document.key)], document.version);
    expect(world, "documents", document.version >= last,
           [&] { return at.name() + ": " + document.key + " went back"; });
  }

 private:
  using Told = std::pair<Incarnation, MemberState>;
  struct Seen {
    size_t identity = 0;
    Epoch epoch = 0;
    Incarnation incarnation = 0;
    Epoch life = 0;
    uint64_t agents = 0;
    uint64_t changes = 0;
    NodeMap<Told> others;
    std::unordered_map<uint64_t, DocVersion> documents;  ///< by the hash of the key
  };

  ByHost<Seen> seen_;
  size_t turn_ = 0;
};

}  // namespace

std::unique_ptr<Checker> check_growth() {
  return std::make_unique<GrowthChecker>();
}

}  // namespace kith::sim
