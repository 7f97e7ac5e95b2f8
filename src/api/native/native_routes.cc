// NativeApi: the route table.

#include <variant>

#include "api/native/native_api.h"
#include "api/native/native_json.h"
#include "api/native/public_view.h"

namespace kith {

struct NativeApi::Row {
  using Reader = void (*)(const Call&);
  using Method = void (NativeApi::*)(const Call&);
  Route route;
  std::variant<Reader, Method> handler;
};

std::span<const NativeApi::Row> NativeApi::table() {
  using enum Access;
  static const Row kRows[] = {
      {{"GET", "/metrics", kPublic}, &NativeApi::metrics},
      {{"GET", "/kith/v1/monitor", kPublic}, &NativeApi::monitor},
      {{"GET", "/kith/v1/status", kPublic},
       [](const Call& c) {
         c.exchange->send_json(
             200, status_json(c.view.status(), c.view.nodes(), c.view.services().size()));
       }},
      {{"GET", "/kith/v1/nodes", kPublic},
       [](const Call& c) { c.exchange->send_json(200, native_nodes_json(c.view.nodes())); }},
      {{"GET", "/kith/v1/services", kPublic},
       [](const Call& c) {
         c.exchange->send_json(
             200, native_services_json(c.view.services(), c.view.tasks(), read_now().wall));
       }},
      {{"GET", "/kith/v1/conflicts", kPublic},
       [](const Call& c) {
         c.exchange->send_json(200, conflicts_json(c.view.conflicts(), c.access == kAdmin));
       }},
      {{"GET", "/kith/v1/moves", kPublic},
       [](const Call& c) { c.exchange->send_json(200, moves_json(c.view.planned_moves())); }},
      {{"GET", "/kith/v1/keys", kPublic},
       [](const Call& c) { c.exchange->send_json(200, keys_json(c.view.keys())); }},
      {{"GET", "/kith/v1/tasks", kPublic}, [](const Call& c) { tasks(c, false); }},
      {{"GET", "/kith/v1/containers", kPublic}, [](const Call& c) { tasks(c, true); }},
      {{"GET", "/kith/v1/explain/{slot}", kPublic}, &explain},
      {{"GET", "/kith/v1/dns/{name}", kPublic}, &name},
      {{"GET", "/kith/v1/events", kPublic}, &NativeApi::events},
      {{"GET", "/kith/v1/history", kPublic}, &NativeApi::incidents},
      {{"GET", "/kith/v1/downtime", kPublic}, &NativeApi::incidents},

      {{"POST", "/kith/v1/keys", kAdmin}, &NativeApi::add_key},
      {{"POST", "/kith/v1/keys/rotate", kAdmin}, &NativeApi::rotate_keys},
      {{"POST", "/kith/v1/keys/{id}/use", kAdmin}, &NativeApi::use_key},
      {{"DELETE", "/kith/v1/keys/{id}", kAdmin}, &NativeApi::remove_key},
      {{"GET", "/kith/v1/removed-nodes", kAdmin}, &NativeApi::admit},
      {{"POST", "/kith/v1/removed-nodes/{id}/ban", kAdmin}, &NativeApi::admit},
      {{"POST", "/kith/v1/invitations", kAdmin}, &NativeApi::admit},
      {{"GET", "/kith/v1/health", kAdmin}, &NativeApi::health},
      {{"GET", "/kith/v1/usage", kAdmin}, &NativeApi::usage},
      {{"GET", "/kith/v1/stats", kAdmin}, &NativeApi::stats},
      {{"GET", "/kith/v1/faults", kAdmin}, &NativeApi::faults},
      {{"GET", "/kith/v1/unattended", kAdmin}, &NativeApi::unattended},
      {{"GET", "/kith/v1/nodes/{id}/host", kAdmin}, &NativeApi::host},
      {{"GET", "/kith/v1/conflicts/{id}", kAdmin}, &NativeApi::conflict},
      {{"DELETE", "/kith/v1/conflicts/{id}", kAdmin}, &NativeApi::conflict},
      {{"POST", "/kith/v1/conflicts/{id}/restore", kAdmin}, &NativeApi::conflict},
      {{"GET", "/kith/v1/schedules", kAdmin}, &NativeApi::schedules},
      {{"POST", "/kith/v1/schedules/{service}/run", kAdmin}, &NativeApi::run_schedule},
      {{"GET", "/kith/v1/logs", kAdmin}, &NativeApi::logs},
      {{"GET", "/kith/v1/backup", kAdmin}, &NativeApi::backup},
      {{"POST", "/kith/v1/restore", kAdmin}, &NativeApi::restore},
      {{"POST", "/kith/v1/check/{what}", kAdmin}, &NativeApi::check},
      {{"POST", "/kith/v1/paths/test", kAdmin}, &NativeApi::test_paths},
      {{"POST", "/kith/v1/move", kAdmin}, &NativeApi::move},
      {{"GET", "/kith/v1/move/preview", kAdmin}, &NativeApi::move_preview},
      {{"GET", "/kith/v1/move/progress", kAdmin}, &NativeApi::move_progress},
      {{"POST", "/kith/v1/volumes/verify", kAdmin}, &NativeApi::verify_volume},
      {{"GET", "/kith/v1/volumes/verify", kAdmin}, &NativeApi::verify_volume},
      {{"POST", "/kith/v1/storage/probe", kAdmin}, &NativeApi::probe_storage},
      {{"POST", "/kith/v1/storage/compare", kAdmin}, &NativeApi::compare_storage},
      {{"POST", "/kith/v1/storage/match", kAdmin}, &NativeApi::match_storage},
      {{"GET", "/kith/v1/storage/elsewhere", kAdmin}, &NativeApi::storage_elsewhere},
      {{"POST", "/kith/v1/storage/plan", kAdmin}, &NativeApi::plan_storage},
      {{"GET", "/kith/v1/projects", kAdmin}, &NativeApi::projects},
      {{"POST", "/kith/v1/projects/plan", kAdmin}, &NativeApi::plan_protection},
      {{"GET", "/kith/v1/hosts", kAdmin}, &NativeApi::protected_hosts},
      {{"GET", "/kith/v1/hosts/projects", kAdmin}, &NativeApi::host_projects},
      {{"GET", "/kith/v1/hosts/logs", kAdmin}, &NativeApi::host_logs},
      {{"POST", "/kith/v1/hosts/protect", kAdmin}, &NativeApi::protect_host},
      {{"POST", "/kith/v1/hosts/rehearse", kAdmin}, &NativeApi::rehearse},
      {{"GET", "/kith/v1/hosts/on-copy", kAdmin}, &NativeApi::on_copy},
      {{"POST", "/kith/v1/hosts/on-copy", kAdmin}, &NativeApi::on_copy},
      {{"GET", "/kith/v1/storage/writers", kAdmin}, &NativeApi::list_writers},
      {{"GET", "/kith/v1/operations", kAdmin}, &NativeApi::list_operations},
      {{"POST", "/kith/v1/operations", kAdmin}, &NativeApi::begin_operations},
      {{"DELETE", "/kith/v1/operations", kAdmin}, &NativeApi::cancel_operation},
      {{"POST", "/kith/v1/operations/{id}/{signal}", kAdmin}, &NativeApi::signal_operation},
      {{"POST", "/kith/v1/projects/drill", kAdmin}, &NativeApi::drill},
      {{"POST", "/kith/v1/projects/update", kAdmin}, &NativeApi::update_project},
      {{"GET", "/kith/v1/projects/drill", kAdmin}, &NativeApi::last_drill},
      {{"POST", "/kith/v1/projects/operations/drill", kAdmin}, &NativeApi::drill},
      {{"GET", "/kith/v1/projects/operations/drill", kAdmin}, &NativeApi::last_drill},
      {{"GET", "/kith/v1/projects/alone", kAdmin}, &NativeApi::preview_alone},
      {{"POST", "/kith/v1/projects/alone", kAdmin}, &NativeApi::begin_alone},
      {{"GET", "/kith/v1/projects/places", kAdmin}, &NativeApi::places},
      {{"GET", "/kith/v1/volumes", kAdmin}, &NativeApi::list_volumes},
      {{"DELETE", "/kith/v1/volumes", kAdmin}, &NativeApi::remove_volume},
      {{"POST", "/kith/v1/volumes/prune", kAdmin}, &NativeApi::prune_volumes},
      {{"POST", "/kith/v1/volumes/set-aside", kAdmin}, &NativeApi::set_volume_aside},
      {{"GET", "/kith/v1/projects/files", kAdmin}, &NativeApi::project_files},
      {{"POST", "/kith/v1/projects/files", kAdmin}, &NativeApi::project_files},
      {{"POST", "/kith/v1/projects/files/check", kAdmin}, &NativeApi::project_files},
      {{"GET", "/kith/v1/alerts", kAdmin}, &NativeApi::list_receivers},
      {{"PUT", "/kith/v1/alerts/{name}", kAdmin}, &NativeApi::put_receiver},
      {{"DELETE", "/kith/v1/alerts/{name}", kAdmin}, &NativeApi::remove_receiver},
      {{"POST", "/kith/v1/alerts/{name}/test", kAdmin}, &NativeApi::test_receiver},
      {{"PUT", "/kith/v1/mutes/{name}", kAdmin}, &NativeApi::mute},
      {{"DELETE", "/kith/v1/mutes/{name}", kAdmin}, &NativeApi::unmute},
      {{"GET", "/kith/v1/points", kAdmin}, &NativeApi::list_points},
      {{"POST", "/kith/v1/points/describe", kAdmin}, &NativeApi::describe_point},
      {{"POST", "/kith/v1/points/take", kAdmin}, &NativeApi::take_point},
      {{"GET", "/kith/v1/restores", kAdmin}, &NativeApi::list_restores},
      {{"POST", "/kith/v1/restores/{step}", kAdmin}, &NativeApi::restore_step},
      {{"GET", "/kith/v1/snapshots", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/snapshots", kAdmin}, &NativeApi::snapshots},
      {{"GET", "/kith/v1/snapshots/setting", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/snapshots/setting", kAdmin}, &NativeApi::snapshots},
      {{"DELETE", "/kith/v1/snapshots/setting", kAdmin}, &NativeApi::snapshots},
      {{"GET", "/kith/v1/snapshots/recovery", kAdmin}, &NativeApi::snapshots},
      {{"GET", "/kith/v1/snapshots/work-space", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/snapshots/pause", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/snapshots/resume", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/snapshots/try", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/snapshots/part", kAdmin}, &NativeApi::snapshots},
      {{"POST", "/kith/v1/leave", kAdmin}, &NativeApi::leave},
      {{"POST", "/kith/v1/nodes/{id}/images", kAdmin}, &NativeApi::fetch_image},
      {{"POST", "/kith/v1/images/resolve", kAdmin}, &NativeApi::resolve_image},
      {{"POST", "/kith/v1/images/fetch", kAdmin}, &NativeApi::fetch_pinned_image},
      {{"GET", "/kith/v1/updates", kAdmin}, &NativeApi::updates},
      {{"POST", "/kith/v1/updates", kAdmin}, &NativeApi::updates},
      {{"GET", "/kith/v1/updates/schedules", kAdmin}, &NativeApi::update_schedules},
      {{"POST", "/kith/v1/updates/schedules", kAdmin}, &NativeApi::update_schedules},
      {{"GET", "/kith/v1/updates/history", kAdmin}, &NativeApi::update_history},
  };
  return kRows;
}

std::vector<Route> NativeApi::routes() {
  std::vector<Route> out;
  for (const Row& row : table()) out.push_back(row.route);
  return out;
}

void NativeApi::handle(const ExchangePtr& exchange, Access access) {
  constexpr size_t kArgument = 3;  // /kith/v1/keys/{id}
  const std::string& method = exchange->request().method;
  const std::vector<std::string> path = path_segments(exchange->request().path);
  const PublicView filtered(cluster_);
  const ClusterReader& everything = cluster_;
  const Call call{exchange, path.size() > kArgument ? path[kArgument] : "", access,
                  access == Access::kAdmin ? everything : filtered};
  std::vector<std::string> other_methods;
  for (const Row& row : table()) {
    if (row.route.access > access || !row.route.matches_path(path)) continue;
    if (row.route.matches_method(method)) {
      if (const auto* reader = std::get_if<Row::Reader>(&row.handler)) return (*reader)(call);
      return (this->*std::get<Row::Method>(row.handler))(call);
    }
    other_methods.emplace_back(row.route.method);
  }
  if (other_methods.size() == 1) return exchange->send_error(405, "only " + other_methods.front());
  exchange->send_error(404, "page not found");
}

}  // namespace kith
