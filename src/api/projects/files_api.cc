#include "api/projects/files_api.h"

#include "api/exchange.h"
#include "api/lookup.h"
#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"

namespace kith {
namespace {

void with_bundle(const ExchangePtr& exchange, std::function<void(FileBundle)> then) {
  exchange->collect(kMaxDataBytes, [exchange, then = std::move(then)](const Bytes& body) {
    auto bundle = bundle_from_json(as_text(body));
    bundle ? then(std::move(*bundle)) : refuse_with(exchange, bundle.error());
  });
}

/// Nothing if the host does not keep the files.
std::optional<ProjectFilesState> files_on(const NodeEntry& node, const ClusterCopies& copies,
                                          const FileBundle& bundle) {
  const std::string& name = bundle.project;
  if (node.self && copies.copier().files.contains(name))
    return copies.copier().files.at(name).state;
  const auto doc = copies.records().find(node.view.id);
  if (doc != copies.records().end() && doc->second->files.contains(name))
    return doc->second->files.at(name);
  if (node.self && bundle.authored_by(node.view.id)) return ProjectFilesState{};
  return std::nullopt;
}

}  // namespace

void show_files(const ExchangePtr& exchange, Cluster& cluster) {
  const std::string* name = exchange->request().query_value("name");
  if (name == nullptr) return exchange->send_error(400, "name: say which project");
  const ClusterCopies& copies = cluster.storage()->copies();
  const auto bundle = copies.project_files(*name);
  if (!bundle) return refuse_with(exchange, bundle.error());
  Json hosts = Json::array();
  for (const NodeEntry& node : cluster.nodes())
    if (const auto state = files_on(node, copies, *bundle);
        state && node.view.liveness == Liveness::kAlive && node.view.runs_tasks)
      hosts.push_back({{"node", node.view.name},
                       {"self", node.self},
                       {"answered", state->version == bundle->version},
                       {"runs", state->runs},
                       {"ready", state->ready},
                       {"trouble", state->trouble.empty() ? state->note : state->trouble}});
  exchange->send_json(200, R"({"bundle":)" + to_json(*bundle) + R"(,"hosts":)" + dump(hosts) + "}");
}

void publish_files(const ExchangePtr& exchange, Cluster& cluster) {
  with_bundle(exchange, [exchange, &cluster](FileBundle bundle) {
    const std::string* force = exchange->request().query_value("force");
    cluster.storage()->copies().publish_files(
        std::move(bundle), force != nullptr && *force == "1", [exchange](const Status& done) {
          done ? exchange->send_json(200, "{}") : refuse_with(exchange, done.error());
        });
  });
}

void compare_files(const ExchangePtr& exchange, Cluster& cluster, const Forward& forward) {
  if (const std::string* name = exchange->request().query_value("node")) {
    const auto nodes = cluster.nodes();
    const auto node = find_node(nodes, *name);
    if (!node) return refuse_with(exchange, node.error());
    if (!(*node)->self) return forward(exchange, (*node)->view.id);
  }
  if (cluster.engine_socket().empty())
    return exchange->send_error(409, "a host without Docker keeps no project files");
  with_bundle(exchange, [exchange, &cluster](FileBundle bundle) {
    cluster.storage()->copies().check_files(
        std::move(bundle), [exchange](const Result<FileCheck>& check) {
          check ? exchange->send_json(200, to_json(*check)) : refuse_with(exchange, check.error());
        });
  });
}

}  // namespace kith
