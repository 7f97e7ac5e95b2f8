#include "dashboard/usage_survey.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "api/cluster_storage.h"
#include "api/health/disk_use.h"
#include "api/json.h"

namespace kith {
namespace {

/// Each question begins with a handshake, and a burst of those would delay the agent's probes.
constexpr size_t kHostsAtOnce = 8;
constexpr Duration kUsageTimeout = std::chrono::seconds(3);

struct UsageRound {
  AgentCalls& calls;
  std::function<void(std::string)> done;
  std::vector<NodeId> unasked = {};
  size_t unanswered = 0;
  Json found = Json::object();
};

Json usage_in(const Answer<std::string>& answer) {
  if (!answer)
    return {{"error", answer.error().status == 404 ? "upgrade kith on this host to see its load"
                                                   : answer.error().message}};
  const auto usage = parse_json(*answer);
  return usage && usage->is_object() ? *usage : Json{{"error", "its answer cannot be read"}};
}

void ask_next_host(const std::shared_ptr<UsageRound>& round) {
  if (round->unasked.empty()) return;
  const NodeId node = round->unasked.back();
  round->unasked.pop_back();
  round->calls.ask(node, {"GET", "/kith/v1/usage", {}, {}}, kUsageTimeout,
                   [round, node](const Answer<std::string>& answer) {
                     round->found[node.docker_id()] = usage_in(answer);
                     if (--round->unanswered == 0) return round->done(dump(round->found));
                     ask_next_host(round);
                   });
}

}  // namespace

std::string usage_json(const HostLoad& load, Cluster& cluster) {
  Share disk;
  if (ClusterStorage* storage = cluster.storage())
    if (const std::vector<DiskUse> disks = storage->disks(); !disks.empty())
      disk = {disks.front().size_bytes - disks.front().available_bytes, disks.front().size_bytes};
  const auto share = [](const Share& one) {
    return one.total == 0 ? Json() : Json{{"used", one.used}, {"total", one.total}};
  };
  return dump({{"cpu", share(load.cpu)}, {"memory", share(load.memory)}, {"disk", share(disk)}});
}

void survey_usage(const Cluster& cluster, AgentCalls& calls,
                  std::function<void(std::string)> done) {
  const auto round = std::make_shared<UsageRound>(UsageRound{calls, std::move(done)});
  for (const NodeEntry& node : cluster.nodes())
    if (node.view.liveness == Liveness::kAlive) round->unasked.push_back(node.view.id);
  round->unanswered = round->unasked.size();
  if (round->unanswered == 0) return round->done("{}");
  for (size_t i = 0; i < kHostsAtOnce; ++i) ask_next_host(round);
}

}  // namespace kith
