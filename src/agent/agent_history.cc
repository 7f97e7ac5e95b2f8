#include "agent/agent_history.h"

#include <functional>

#include "agent/protected_host/agent_in_place.h"
#include "node/node.h"

namespace kith {
namespace {

/// Changes within this time are looked at together.
constexpr Duration kHistoryPause = std::chrono::milliseconds(100);
constexpr Duration kHistoryTick = std::chrono::seconds(2);
/// No event says that a container has ended.
constexpr Duration kHistoryTickWithoutDocker = std::chrono::milliseconds(500);
constexpr Duration kHistoryIdleTick = std::chrono::minutes(1);
/// Every host syncs each write to its disk, which a failover needs too.
constexpr Duration kBetweenPages = std::chrono::seconds(3);

HistorySight::Input sight_input(const Node& node, const AgentInPlace* in_place) {
  HistorySight::Input out{node.self(),       node.catalog(),  node.work(),
                          node.membership(), node.observed(), node.documents()};
  if (in_place == nullptr) return out;
  out.started = std::bind_front(&AgentInPlace::started, in_place);
  out.has_ended = std::bind_front(&AgentInPlace::has_ended, in_place);
  return out;
}

}  // namespace

AgentHistory::AgentHistory(Loop& loop, Cluster& cluster, const Node& node,
                           const AgentInPlace* in_place, history::Start start)
    : cluster_(cluster),
      node_(node),
      sight_(sight_input(node, in_place), read_now().mono),
      recorder_(node.self(), start),
      timer_(loop, [this] { look(); }) {}

void AgentHistory::refresh() {
  const std::array<uint64_t, 4> changes = {node_.observed().root(), node_.documents().root(),
                                           node_.membership().changes(), node_.work().changes()};
  if (std::exchange(changes_, changes) != changes && !std::exchange(look_due_, true))
    timer_.start(kHistoryPause);
}

void AgentHistory::look() {
  const Now now = read_now();
  look_due_ = false;
  timer_.start(kHistoryTick);
  if (!node_.synced() || !node_.catalog().roster().contains(node_.self())) return;
  std::vector<uint64_t> pages;
  for (const Document* page :
       node_.documents().list(std::string(kActionPrefix) + history::kRecordPrefix))
    pages.push_back(version_digest(page->key, page->version));
  if (std::exchange(pages_, pages) != pages)
    recorder_.read(action_records(node_.documents(), history::kRecordPrefix));

  // A host without a clock of its own boots with the time at which it went down.
  const history::Sight sight = sight_.see(now, node_.clock_skew());
  recorder_.look(sight);
  if (now.mono >= store_at_) store(sight.now);
  if (recorder_.idle()) timer_.start(kHistoryIdleTick);
  if (sight_.lacks_docker()) timer_.start(kHistoryTickWithoutDocker);
}

/// After a failure, a later look tries again.
void AgentHistory::store(int64_t now) {
  for (ActionRecord& page : recorder_.unwritten(now)) {
    store_at_ = kNever;
    cluster_.write_action(std::move(page.name), std::move(page.body),
                          [this](const Status&) { store_at_ = read_now().mono + kBetweenPages; });
  }
}

}  // namespace kith
