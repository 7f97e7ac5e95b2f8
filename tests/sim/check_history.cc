#include "check_history.h"

#include <algorithm>

#include "history/entries.h"
#include "history/incidents.h"
#include "history/recorder.h"
#include "node/history_sight.h"

namespace kith::sim {
namespace {

using namespace std::chrono_literals;

/// All hosts have recorded a loss once they have been in touch for this long.
constexpr Duration kToRecordLoss = 15s;
/// By which an outage in the history may miss the time between a lost write and the next one.
constexpr int64_t kOutageSlackMs = 11'000;

class LossChecker final : public HistoryChecker {
 public:
  LossChecker(World& world, FakeCopiers& copiers, const Wishes& wishes, const UnitChecker& unit)
      : HistoryChecker("history"),
        world_(world),
        copiers_(copiers),
        wishes_(wishes),
        unit_(unit),
        hosts_(world.size()) {
    copiers.events.written = [this, next = copiers.events.written](size_t host, const auto& item,
                                                                   uint64_t write) {
      next(host, item, write);
      written(host, item, write);
    };
    copiers.events.deleted = [this, next = copiers.events.deleted](const auto& item,
                                                                   const Folder& folder) {
      next(item, folder);
      for (const uint64_t write : folder.writes) acknowledged_[item].erase(write);
    };
  }

  Json history(size_t host) const override {
    const auto incidents = history::incidents_of(history::accounts_in(pages_of(hosts_[host])));
    return Json::parse(history::history_json(incidents, world_.host(host).now().wall.ms));
  }

  void disk_lost(World& /*world*/, size_t host) override { hosts_[host] = {}; }

  void now_and_then(World& world) override {
    if (!unit_.knows_faults || world.now() < next_look_) return;
    next_look_ = world.now() + 100ms;
    for (size_t host = 0; host < world.size(); ++host) record(host);
    if (std::exchange(spread_due_, false) || world.now() >= next_judgement_) spread_pages();
    well_since_ = unit_.all_well() ? std::min(well_since_, world.now()) : kNever;
    if (world.now() < next_judgement_) return;
    next_judgement_ = world.now() + 1s;
    if (well_since_ > world.now() - kToRecordLoss) return;
    const auto due = static_cast<size_t>(std::ranges::count_if(
        losses_, [&](const Loss& one) { return one.found < world.now() - kToRecordLoss; }));
    // Again after each change, since an entry must not lose a fact later.
    if (std::exchange(judged_, {due, last_page_}) == std::pair(due, last_page_) || due == 0) return;
    const Json entries = history(0);
    for (size_t i = 0; i < due; ++i) judge(losses_[i], entries);
  }

 private:
  struct Agent {
    Agent(const SimHost& host, history::Start start)
        : life(host.lives()),
          sight({host.node().self(), host.node().catalog(), host.node().work(),
                 host.node().membership(), host.node().observed(), host.node().documents()},
                host.now().mono),
          recorder(host.id(), start) {}

    uint64_t life;
    HistorySight sight;
    history::Recorder recorder;
    std::array<uint64_t, 4> changes = {};
    Instant tick_at = Instant::min();
    Instant store_at = Instant::min();
  };
  struct Host {
    std::unique_ptr<Agent> agent;
    history::Start start = history::Start::kUnknown;
    std::map<std::string, std::pair<uint64_t, ActionRecord>> pages;  ///< with their versions
    bool unread = true;
  };
  /// Acknowledged writes that a later writer of the item did not find.
  struct Loss {
    StorageItem item;
    std::set<std::string> projects;
    int64_t first_ms;
    int64_t last_ms;
    int64_t found_ms;
    Instant found;
  };

  static std::vector<ActionRecord> pages_of(const Host& host) {
    std::vector<ActionRecord> out;
    for (const auto& [key, page] : host.pages) out.push_back(page.second);
    return out;
  }

  void record(size_t index) {
    Host& host = hosts_[index];
    const SimHost& at = world_.host(index);
    if (!at.up()) host.start = history::Start::kNewBoot;
    if (!at.agent_up() || (host.agent && host.agent->life != at.lives())) host.agent.reset();
    if (!at.agent_up() || at.frozen()) return;
    if (!host.agent) {
      host.agent =
          std::make_unique<Agent>(at, std::exchange(host.start, history::Start::kSameBoot));
      host.unread = true;
    }
    Agent& agent = *host.agent;
    const Node& node = at.node();
    const std::array<uint64_t, 4> changes = {node.observed().root(), node.documents().root(),
                                             node.membership().changes(), node.work().changes()};
    if (!node.synced() || !node.catalog().roster().contains(node.self()) ||
        (std::exchange(agent.changes, changes) == changes && !host.unread &&
         world_.now() < agent.tick_at))
      return;
    agent.tick_at = world_.now() + 2s;
    if (std::exchange(host.unread, false)) agent.recorder.read(pages_of(host));
    const history::Sight sight = agent.sight.see(at.now(), node.clock_skew());
    agent.recorder.look(sight);
    if (world_.now() < agent.store_at) return;
    for (const ActionRecord& page : agent.recorder.unwritten(sight.now)) {
      host.pages[action_key(page.name, page.host)] = {++last_page_, page};
      host.unread = spread_due_ = true;
      agent.store_at = world_.now() + 3s;
    }
  }

  void spread_pages() {
    for (const size_t from : world_.live())
      for (const size_t to : world_.live())
        if (from != to && world_.connected(from, to))
          for (const auto& [key, page] : hosts_[from].pages)
            if (auto& known = hosts_[to].pages[key]; known.first < page.first)
              known = page, hosts_[to].unread = true;
  }

  /// Before the write is made.
  void written(size_t host, const StorageItem& item, uint64_t write) {
    std::set<std::string> projects;
    bool is_protected = false;
    for (const auto& [project, wish] : wishes_)
      for (const auto& [mount, writes] : wish.file.mounts)
        if (writes && data_at(mount) == item) {
          projects.insert(project);
          is_protected = is_protected || (wish.has_joined && !wish.skipped);
        }
    if (!is_protected) return (void)acknowledged_.erase(item);
    std::map<uint64_t, int64_t>& known = acknowledged_[item];
    const int64_t now_ms = world_.host(host).now().wall.ms;
    if (const Folder* folder = copiers_.disk(host).in_place(item);
        folder != nullptr && !known.empty() &&
        (folder->writes.empty() || folder->writes.back() != known.rbegin()->first)) {
      const std::set<uint64_t> found(folder->writes.begin(), folder->writes.end());
      Loss loss{item, projects, INT64_MAX, 0, now_ms, world_.now()};
      std::erase_if(known, [&](const auto& one) {
        if (found.contains(one.first)) return false;
        if (unit_.stays_behind(one.first)) return true;
        loss.first_ms = std::min(loss.first_ms, one.second);
        loss.last_ms = one.second;
        return true;
      });
      if (loss.last_ms != 0) losses_.push_back(std::move(loss));
    }
    known[write] = now_ms;
  }

  void judge(const Loss& loss, const Json& entries) {
    const int64_t span_ms = loss.last_ms - loss.first_ms;
    bool bounded = false;
    bool unknown = false;
    std::string said;
    std::string others;
    for (const Json& entry : entries)
      for (const Json& outage : entry["outages"]) {
        const int64_t began = outage["began_ms"];
        const bool ended_before =
            outage["down_ms"].is_number() &&
            began + outage["down_ms"].get<int64_t>() < loss.last_ms - kOutageSlackMs &&
            !entry["ended_ms"].is_null() &&
            (outage["down_ms"] != 0 || entry["ended_ms"] < loss.last_ms);
        // A host that has lost writes of its own says so when it is back.
        const bool began_after = began > loss.found_ms + kOutageSlackMs && outage["down_ms"] != 0;
        if (!loss.projects.contains(outage["name"])) continue;
        if (ended_before || began_after) {
          others += " " + outage.dump();
          continue;
        }
        said += " " + outage.dump();
        bounded = bounded || (outage["loss"] == "at_most" && outage["lost_ms"] >= span_ms);
        unknown = unknown || outage["loss"] == "unknown";
      }
    expect(world_, bounded ? "losses within their bound" : "losses told as unknown",
           bounded || unknown, [&] {
             return loss.item.text() + " has lost the writes of " + std::to_string(span_ms) +
                    " ms, up to " + std::to_string(loss.last_ms) + ", " +
                    std::to_string((world_.now() - loss.found) / 1s) +
                    " s ago, and the history says" +
                    (said.empty() ? " only of other times:" + others : said);
           });
  }

  World& world_;
  const FakeCopiers& copiers_;
  const Wishes& wishes_;
  const UnitChecker& unit_;
  std::vector<Host> hosts_;
  uint64_t last_page_ = 0;
  bool spread_due_ = false;
  /// By item: each write that should be there, with its time.
  std::map<StorageItem, std::map<uint64_t, int64_t>> acknowledged_;
  std::vector<Loss> losses_;
  std::pair<size_t, uint64_t> judged_;  ///< so many losses, by the pages up to this one
  Instant well_since_ = kNever;
  Instant next_look_ = Instant::min();
  Instant next_judgement_ = Instant::min();
};

}  // namespace

std::unique_ptr<HistoryChecker> check_history(World& world, FakeCopiers& copiers,
                                              const Wishes& wishes, const UnitChecker& unit) {
  return std::make_unique<LossChecker>(world, copiers, wishes, unit);
}

}  // namespace kith::sim
