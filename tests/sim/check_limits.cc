// Tables stay within their named limits, and nobody wakes up without end.

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "checker.h"
#include "world.h"

namespace kith::sim {
namespace {

constexpr Duration kWindow = std::chrono::seconds(5);
constexpr uint64_t kMaxWakeups = 2'500;  ///< by timers, within it
constexpr size_t kMostTurns = 12;
constexpr Duration kReceipt = Receipts::kPatience + std::chrono::milliseconds(2);

class LimitChecker final : public Checker {
 public:
  LimitChecker() : Checker("limits") {}

  void now_and_then(World& world) override {
    if (world.now() < next_) return;
    next_ = world.now() + kWindow;
    ++looks_;
    identities_ = identities(world);
    for (size_t i = 0; i < world.size(); ++i) {
      const SimHost& host = world.host(i);
      uint64_t& before = wakeups_[i];
      expect(world, "wake-ups", host.wakeups() - before <= kMaxWakeups, [&] {
        return host.name() + " woke up " + std::to_string(host.wakeups() - before) +
               " times in 5 s";
      });
      before = host.wakeups();
      if (!host.agent_up()) continue;
      look(world, host, host.node());
    }
  }

  void stepped(World& world, size_t host) override {
    const size_t waiting = world.unanswered(host);
    if (waiting == 0) return;
    // One more is being written, and what was a moment ago may wait for a peer's receipt.
    const auto written = std::ranges::count_if(
        written_[host], [&](Instant at) { return world.now() - at <= kReceipt; });
    expect(world, "edits that wait", waiting <= EditQueue::kMaxQueuedEdits + 1 + written, [&] {
      return world.host(host).name() + " lets " + std::to_string(waiting) + " edits wait";
    });
  }

  void persisted(World& world, size_t host, const StoreBatch&) override {
    std::erase_if(written_[host], [&](Instant at) { return world.now() - at > kReceipt; });
    written_[host].push_back(world.now());
  }

 private:
  void look(World& world, const SimHost& host, const Node& node) {
    const auto within = [&](std::string_view about, bool holds, const char* what) {
      expect(world, about, holds, [&] { return host.name() + what; });
    };
    within("documents",
           node.documents().size() - node.documents().tombstones().size() <= kMaxDocuments &&
               node.documents().conflicts().size() <= kMaxConflicts,
           " keeps too many documents");
    within("members", node.membership().members().size() <= identities_,
           " knows members that never were");
    within("tasks", node.reconciler().tasks().size() <= kMaxLocalTasks, " has too many tasks");
    // This reads every record; a digest that is wrong stays wrong until its host's turn comes.
    if ((looks_ + host.index()) % std::min<size_t>(1 + world.size() / 64, kMostTurns) != 0) return;
    const std::array<uint64_t, 3> from{node.documents().root(), node.observed().root(),
                                       host.lives()};
    if (std::exchange(looked_at_[host.index()], from) == from) return;
    within("digests", node.documents().digests_hold() && node.observed().digests_hold(),
           ": the digests are not those of the records");
    for (const ObservedVector& vector : node.observed().vectors())
      within("records of a node", node.observed().kept(vector.node).size() <= kMaxObservedPerNode,
             " keeps too many records of one node");
  }

  static size_t identities(const World& world) {
    size_t count = 0;
    for (size_t i = 0; i < world.size(); ++i) count += world.host(i).identities();
    return count;
  }

  Instant next_ = Instant::min();
  size_t identities_ = 0;
  size_t looks_ = 0;
  ByHost<uint64_t> wakeups_;
  ByHost<std::vector<Instant>> written_;  ///< lately
  /// What a host's stores were at the last look.
  ByHost<std::array<uint64_t, 3>> looked_at_;
};

}  // namespace

std::unique_ptr<Checker> check_limits() {
  return std::make_unique<LimitChecker>();
}

}  // namespace kith::sim
