// An update opens slot by slot: each only once every slot of an earlier batch was stable or failed,
// and not where more failures are known than are tolerated. What runs elsewhere meanwhile has been
// settled. Two hosts never write different rollbacks, and what is known of a rollout never shrinks.
// Once faults have ended, every update ends within a bound.

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "checker.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "rollout_bound.h"
#include "world.h"

namespace kith::sim {
namespace {

class RolloutChecker final : public Checker {
 public:
  RolloutChecker() : Checker("rollouts") {}

  void starting(World& world, size_t host, const StartTask& start) override {
    const SimHost& at = world.host(host);
    if (!at.agent_up() || at.is_clone() || !start.slot.node.none()) return;
    const Catalog& catalog = at.node().catalog();
    const auto service = catalog.services().find(start.slot.service);
    if (service == catalog.services().end() || service->second->id != start.service_id) return;
    const ServiceDoc& doc = *service->second;
    if (!rolls(doc) || doc.rolled_back || start.slot.index > doc.spec.replicas) return;
    if (doc.previous_generation == doc.generation) return;  // back to what was settled
    const RolloutDoc* known = catalog.rollout_of(doc);
    if (start.generation != doc.generation) {
      expect(world, "takeovers", start.generation == doc.previous_generation, [&] {
        return at.name() + " starts " + start.slot.text() + " of a generation that is not settled";
      });
      return;
    }
    if (known != nullptr && (known->ended || known->stable.contains(start.slot))) return;
    if (!opened_[doc.rollout].insert(start.slot.index).second) return;  // goes on as it began
    if (again(at, start)) return;
    judge_opening(world, at, doc, known, start);
  }

  void stepped(World& world, size_t host) override {
    const SimHost& at = world.host(host);
    if (!at.agent_up() || at.is_clone()) return;
    const uint64_t root = at.node().documents().root();
    if (std::exchange(roots_[host], root) == root) return;
    for (const auto& [name, doc] : at.node().catalog().services()) look(world, at, *doc);
    if (identities_[host] != std::pair(at.identities(), at.epoch())) {
      identities_[host] = {at.identities(), at.epoch()};
      seen_[host].clear();
    }
    for (const auto& [name, known] : at.node().catalog().rollouts()) {
      const auto last = seen_[host].find(name);
      if (last != seen_[host].end() && last->second.id == known->id) {
        RolloutDoc joined = *known;
        joined.join(last->second);
        expect(world, "records of rollouts", joined == *known,
               [&] { return at.name() + " has forgotten some of the rollout of " + name; });
      }
      seen_[host][name] = *known;
    }
  }

  void now_and_then(World& world) override {
    const Instant settled = world.settled_since();
    if (settled == kNever) return going_.clear();
    const std::vector<size_t> live = world.live();
    if (live.empty()) return;
    const SimHost& at = world.host(live[0]);
    std::map<std::string, Going> going;
    for (const auto& [name, doc] : at.node().catalog().services()) {
      if (doc->spec.mode != ServiceMode::kReplicated || lacks_copies(at, *doc)) continue;
      const RolloutDoc* known = at.node().catalog().rollout_of(*doc);
      const RolloutState state = rollout_state(*doc, known, {});
      const bool goes = state == RolloutState::kUpdating || state == RolloutState::kRollbackStarted;
      Going& mine = going[name];
      const auto last = going_.find(name);
      if (last != going_.end()) mine = last->second;
      if (mine.rollout != doc->rollout) mine = {doc->rollout, world.now()};
      expect(world, "updates that end",
             !goes || world.now() - mine.since <= kSettle + RolloutBound::longest(world, *doc),
             [&] { return name + " is not through with its update: " + to_words(state, known); });
    }
    going_ = std::move(going);
  }

 private:
  struct Going {
    RolloutId rollout;
    Instant since;  ///< it is there, and nothing is in its way
  };

  /// An update waits for a slot that nobody tries to run.
  static bool lacks_copies(const SimHost& at, const ServiceDoc& doc) {
    const auto tasks = at.node().catalog().tasks_by_slot();
    for (uint32_t index = 1; index <= doc.spec.replicas; ++index) {
      const auto copies = tasks->of({doc.name, index, {}});
      if (std::none_of(copies.begin(), copies.end(), [&](const TaskIndex::Entry& copy) {
            return present(*copy.record) && !at.node().work().hidden(copy.record->node);
          }))
        return true;
    }
    return false;
  }

  static std::string to_words(RolloutState state, const RolloutDoc* known) {
    std::string words(to_string(state));
    if (known == nullptr) return words + ", nothing is known of it";
    return words + ", stable " + known->stable.text() + ", failed " + known->failed.text();
  }

  /// In the place of one of the same generation that failed here: as that began, this goes on.
  static bool again(const SimHost& at, const StartTask& start) {
    const auto tasks = at.node().catalog().tasks_by_slot();
    const auto known = tasks->of(start.slot);
    return std::any_of(known.begin(), known.end(), [&](const TaskIndex::Entry& entry) {
      return entry.record->node == at.id() && entry.record->id != start.task_id &&
             entry.record->generation == start.generation && entry.record->term < start.term;
    });
  }

  void judge_opening(World& world, const SimHost& at, const ServiceDoc& doc,
                     const RolloutDoc* known, const StartTask& start) {
    const uint64_t parallelism = doc.spec.update.parallelism;
    const size_t place = start.slot.index - 1;
    const size_t before = parallelism == 0 ? 0 : place / parallelism * parallelism;
    for (uint32_t earlier = 1; earlier <= before; ++earlier)
      expect(world, "slots opened",
             known != nullptr && (known->stable.contains({doc.name, earlier, {}}) ||
                                  known->failed.contains({doc.name, earlier, {}})),
             [&] {
               return at.name() + " opens " + start.slot.text() + " before " + doc.name + "." +
                      std::to_string(earlier) + " was stable";
             });
    const size_t failed = known == nullptr ? 0 : known->failed.size();
    const bool goes_on = doc.spec.update.on_failure == FailureAction::kContinue;
    expect(world, "slots opened among failures",
           goes_on || failed * 1'000'000 <= doc.spec.update.max_failure_ppm * doc.spec.replicas,
           [&] { return at.name() + " opens " + start.slot.text() + " over too many failures"; });
  }

  void look(World& world, const SimHost& at, const ServiceDoc& doc) {
    if (doc.rollout.step == 0 || !doc.rolled_back) return;
    const Document* document = at.node().documents().find(service_key(doc.name));
    if (document == nullptr || document->step() == 0 || document->ancestors.empty()) return;
    const auto [first, fresh] =
        rollbacks_.try_emplace({doc.name, document->ancestors[0]}, document->version);
    expect(world, "rollbacks compared", first->second == document->version, [&] {
      return at.name() + " has another rollback of " + doc.name + " than was written elsewhere";
    });
  }

  std::map<std::string, Going> going_;
  std::map<RolloutId, std::set<uint32_t>> opened_;
  std::map<std::pair<std::string, Ancestor>, DocVersion> rollbacks_;
  ByHost<uint64_t> roots_;
  ByHost<std::pair<size_t, Epoch>> identities_;
  ByHost<std::map<std::string, RolloutDoc>> seen_;
};

}  // namespace

std::unique_ptr<Checker> check_rollouts() {
  return std::make_unique<RolloutChecker>();
}

}  // namespace kith::sim
