// A promotion that has lost "no commit" has every write that a client was told of. No reply waits
// over a second on a host that works and reaches a majority, and none for good.

#include <algorithm>
#include <memory>

#include "fake_copiers.h"
#include "lease/lease.h"
#include "projects/promotions.h"
#include "state/action_record.h"

namespace kith::sim {
namespace {

class CommitChecker final : public Checker {
 public:
  CommitChecker(World& world, FakeCopiers& copiers)
      : Checker("commits"), world_(world), copiers_(copiers), hosts_(world.size()) {
    copiers.output.acknowledged = std::bind_front(&CommitChecker::reply_arrived, this);
    copiers.events.promoted = [this, next = copiers.events.promoted](size_t host,
                                                                     const CopyJob& job) {
      next(host, job);
      if (job.kind != CopyJob::Kind::kResume) promoted(host, job);
    };
  }

  void document_stored(World&, size_t, const Document& document) override {
    if (!document.key.starts_with(record_prefix_)) return;
    for (const auto& [workload, promotion] : promotions_in(document.body)) {
      const auto lacking = lacking_.extract(promotion.branch);
      if (!lacking || promotion.loss.is_none()) continue;
      count(promotion.loss.no_commit ? "claims" : "losses without a claim");
      if (!promotion.loss.no_commit) continue;
      for (const Write& write : (*lacking.mapped())[promotion.from]) {
        denied_[write] = workload;
        expect(world_, "lost writes that no client knows of", !acknowledged_.contains(write),
               [&] { return wrong_claim(write); });
      }
    }
  }

  void stepped(World& world, size_t host) override {
    if (!world.host(host).agent_up()) return;
    const Node& node = world.host(host).node();
    if (std::ranges::count(node.work().storage().copy_sets, node.self(), &CopySet::alone) != 0)
      hosts_[host].excused_until = world.now() + kLeaseTime;
  }

  void now_and_then(World& world) override {
    for (size_t host = 0; host < hosts_.size(); ++host)
      if (std::exchange(hosts_[host].life, world.host(host).lives()) != world.host(host).lives())
        hosts_[host].started = world.now();
    for (size_t host = 0; host < hosts_.size(); ++host) check_waits(host);
  }

 private:
  static constexpr Duration kLongestWait = std::chrono::seconds(1);
  /// A new agent has listed its containers and met the others by then.
  static constexpr Duration kToMeet = std::chrono::seconds(3);

  using Write = std::pair<StorageItem, uint64_t>;
  /// What each other host has in place, and a promoted copy has not.
  using Lacking = std::map<NodeId, std::vector<Write>>;
  struct Host {
    uint64_t life = 0;
    Instant started;
    Instant works_since = kNever;    ///< while replies wait
    Instant healthy_since = kNever;  ///< and it reaches a majority
    Instant excused_until = Instant::min();
  };

  [[nodiscard]] std::string wrong_claim(const Write& write) const {
    return "the promotion of " + denied_.at(write) +
           " has lost no commit, but a client was told of a write to " + write.first.text() +
           " that it lacks";
  }

  void reply_arrived(size_t host, const FakeOutput::Reply& reply) {
    count(reply.since == world_.now() ? "replies at once" : "replies after a wait");
    if (world_.now() < hosts_[host].excused_until) return;
    const Write write{reply.item, reply.write};
    acknowledged_.insert(write);
    if (denied_.contains(write)) world_.violated(name(), wrong_claim(write) + ", afterwards");
  }

  /// The copier promotes a part of a unit by itself, and kTake even each item.
  void promoted(size_t host, const CopyJob& job) {
    if (job.items.empty()) return;
    const auto part = std::ranges::find_if(job.parts, [&](const auto& items) {
      return std::ranges::count(items, job.items.front()) != 0;
    });
    const std::tuple key(host, job.id, world_.now(), part - job.parts.begin());
    if (std::exchange(last_job_, key) != key) last_lacking_ = std::make_shared<Lacking>();
    for (const StorageItem& item : job.items) {
      lacking_[copiers_.disk(host).ledger.at(item).lineage.branch()] = last_lacking_;
      const std::vector<uint64_t>& own = copiers_.disk(host).volumes.at(item).writes;
      const std::set<uint64_t> has(own.begin(), own.end());
      for (size_t other = 0; other < hosts_.size(); ++other)
        if (const auto& volumes = copiers_.disk(other).volumes; volumes.contains(item))
          for (const uint64_t write : volumes.at(item).writes)
            if (!has.contains(write))
              (*last_lacking_)[world_.host(other).id()].emplace_back(item, write);
    }
  }

  [[nodiscard]] bool agent_works(size_t host) const {
    return world_.host(host).process_up() && !world_.host(host).frozen() &&
           world_.now() >= hosts_[host].started + kToMeet;
  }

  [[nodiscard]] bool reaches_majority(size_t host) const {
    const auto answers = [&](const NodeId& voter) {
      const auto at = world_.index_of(voter);
      return at && agent_works(*at) && world_.net().is_clear(host, *at) &&
             world_.net().is_clear(*at, host);
    };
    return std::ranges::all_of(
        world_.host(host).node().failover_input().voters, [&](const auto& group) {
          return 2 * std::ranges::count_if(group.second, answers) > std::ssize(group.second);
        });
  }

  void check_waits(size_t host) {
    const auto& replies = copiers_.output.waiting(host);
    Host& at = hosts_[host];
    const Instant now = world_.now();
    const auto late = std::ranges::find_if(replies, [&](const FakeOutput::Reply& reply) {
      return now >= reply.since + kLongestReplyWait && !copiers_.output.is_fenced(host, reply.item);
    });
    const bool works = late != replies.end() && agent_works(host);
    at.works_since = works ? std::min(at.works_since, now) : kNever;
    at.healthy_since = works && reaches_majority(host) ? std::min(at.healthy_since, now) : kNever;
    if (!works) return;
    const auto what = [&](const char* how_long) {
      return world_.host(host).name() + " holds a reply of " + late->item.text() + how_long;
    };
    expect(world_, "late replies", at.works_since > now - kLeaseTime,
           [&] { return what(" for longer than any lease, and its container is not frozen"); });
    if (at.healthy_since != kNever)
      expect(world_, "late replies with a majority",
             now < at.healthy_since + kLongestWait - kLongestReplyWait,
             [&] { return what(" for a second, although it reaches a majority"); });
  }

  World& world_;
  const FakeCopiers& copiers_;
  const std::string record_prefix_ = std::string(kActionPrefix) + kPromotionsAction + "/";
  std::vector<Host> hosts_;
  std::set<Write> acknowledged_;
  std::map<Write, std::string> denied_;  ///< lost by this workload, with "no commit"
  std::map<uint64_t, std::shared_ptr<Lacking>> lacking_;  ///< by the branch that a promotion began
  std::tuple<size_t, uint64_t, Instant, std::ptrdiff_t> last_job_;
  std::shared_ptr<Lacking> last_lacking_;
};

}  // namespace

std::unique_ptr<Checker> check_commits(World& world, FakeCopiers& copiers) {
  return std::make_unique<CommitChecker>(world, copiers);
}

}  // namespace kith::sim
