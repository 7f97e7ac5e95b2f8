#include "api/images/deploy_log.h"

#include "io/loop.h"
#include "probes/cluster_view.h"

namespace kith {
namespace {

constexpr Duration kBetweenLooksAtDeploys = std::chrono::seconds(2);

}  // namespace

DeployLog::DeployLog(Loop& loop, Cluster& cluster)
    : cluster_(cluster), timer_(loop, [this] { look(); }) {}

void DeployLog::changed(const std::string& service_id, Generation before) {
  for (const ServiceEntry& service : cluster_.services_matching(service_id))
    if (service.doc.id == service_id && service.doc.generation != before)
      deploys_.note(service.doc, operations_of(cluster_));
  if (!deploys_.empty() && !std::exchange(is_busy_, true)) timer_.start(kBetweenLooksAtDeploys);
}

void DeployLog::look() {
  const auto go_on = [this](const Status&) {
    is_busy_ = !deploys_.empty();
    if (is_busy_) timer_.start(kBetweenLooksAtDeploys);
  };
  const auto log =
      deploys_.extended_log(cluster_.actions(kDeployLogAction), cluster_view(cluster_));
  log ? cluster_.write_action(kDeployLogAction, *log, guard_(go_on)) : go_on({});
}

}  // namespace kith
