#include "dashboard/host_survey.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "base/json.h"
#include "cluster/cluster_storage.h"
#include "failover/input.h"

namespace kith {
namespace {

/// Each question begins with a handshake, and a burst of those would delay the agent's probes.
constexpr size_t kHostsAtOnce = 8;
constexpr Duration kHostTimeout = std::chrono::seconds(3);

struct SurveyRound {
  AgentCalls& calls;
  std::string target;
  std::function<void(std::string)> done;
  std::vector<NodeId> unasked = {};
  size_t unanswered = 0;
  Json found = Json::object();
};

Json survey_entry(const Answer<std::string>& answer) {
  if (!answer)
    return {{"error", answer.error().status == 404 ? "upgrade kith on this host to see its figures"
                                                   : answer.error().message}};
  const auto body = parse_json(*answer);
  return body && body->is_structured() ? *body : Json{{"error", "its answer cannot be read"}};
}

void ask_next_host(const std::shared_ptr<SurveyRound>& round) {
  if (round->unasked.empty()) return;
  const NodeId node = round->unasked.back();
  round->unasked.pop_back();
  round->calls.ask(node, {"GET", round->target, {}, {}}, kHostTimeout,
                   [round, node](const Answer<std::string>& answer) {
                     round->found[node.docker_id()] = survey_entry(answer);
                     if (--round->unanswered == 0) return round->done(dump(round->found));
                     ask_next_host(round);
                   });
}

void survey_hosts(const Cluster& cluster, const std::function<bool(const NodeId&)>& wanted,
                  SurveyRound first) {
  const auto round = std::make_shared<SurveyRound>(std::move(first));
  for (const NodeEntry& node : cluster.nodes())
    if (node.view.liveness == Liveness::kAlive && !node.view.witness && wanted(node.view.id))
      round->unasked.push_back(node.view.id);
  round->unanswered = round->unasked.size();
  if (round->unanswered == 0) return round->done("{}");
  for (size_t i = 0; i < kHostsAtOnce; ++i) ask_next_host(round);
}

}  // namespace

void survey_primaries(Cluster& cluster, AgentCalls& calls, std::function<void(std::string)> done) {
  if (cluster.storage() == nullptr) return done("{}");
  const FailoverInput placement = cluster.storage()->placement();
  const auto other_primary = [&](const NodeId& node) {
    return node != cluster.self() &&
           std::ranges::count(placement.plan.copy_sets, node, &CopySet::primary) != 0;
  };
  survey_hosts(cluster, other_primary, {calls, "/kith/v1/projects?hosts=1", std::move(done)});
}

}  // namespace kith
