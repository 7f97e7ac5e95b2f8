#pragma once

#include <string_view>

#include "api/alerts/alerts_api.h"
#include "api/error.h"
#include "api/event_stream.h"
#include "api/images/image_fetches.h"
#include "api/images/update_duties.h"
#include "api/images/updates_api.h"
#include "api/logs/log_stream.h"
#include "api/native/admission_api.h"
#include "api/native/backup_api.h"
#include "api/projects/alone_api.h"
#include "api/projects/hosts_api.h"
#include "api/projects/operations_api.h"
#include "api/restores/points_api.h"
#include "api/restores/restore_api.h"
#include "api/route.h"
#include "api/schedules/schedules_api.h"
#include "api/snapshots/snapshots_api.h"
#include "api/storage/copies_api.h"
#include "api/storage/storage_api.h"
#include "api/usage/usage_api.h"
#include "cluster/cluster.h"
#include "failover/forecast.h"
#include "io/http_proxy.h"
#include "io/http_server.h"
#include "probes/image_resolver.h"

namespace kith {

/// kith's own API under /kith/v1/, and /metrics:
///
///   GET  status, nodes, services, tasks[?service=], containers, explain/{slot}, conflicts,
///       dns/{name}[?network=]
///   GET  events[?since=][&follow=1]    one JSON object a line, recent ones first
///   POST check/stack, check/secrets, check/configs: check_api.h; unix socket only
///   GET  backup; POST restore[?dry_run=1][&force=1][&skip_unreadable=1]; unix socket only
///   GET  logs?service=ID|task=ID&...   this host's part, in Docker's frames; unix socket only
///   GET  health[?survival=0], nodes/{id}/host    health/health_json.h; unix socket only
///   GET, DELETE conflicts/{id}[?node=]; POST conflicts/{id}/restore    conflicts_api.h; likewise
///   GET  moves                         what would make the load even
///   POST move?slot=web.2&to=NODE       answered by that node, or by storage/copies_api.h
///   POST leave[?keep_running=1]        `{"pinned":[SLOT]}`: what waits for this host from now on
///   POST nodes/{id}/images?image=NAME&from=ID    that node fetches it there: a JSON object a line,
///   `{"percent":N}` while it comes, at last `{"done":true}` or `{"error":WORDS}`; unix socket only
///   POST images/resolve                images/resolve_api.h; unix socket only
///   GET  keys; POST keys (a key in base64 as body, or none for a fresh one); POST keys/rotate,
///   keys/{id}/use[?force=1]; DELETE keys/{id}[?force=1]. No answer ever holds a secret.
class NativeApi {
 public:
  NativeApi(Loop& loop, Cluster& cluster);

  /// Whether `path` is this API's to answer.
  [[nodiscard]] static bool owns(std::string_view path);
  /// Answers `exchange`, now or later.
  void handle(const ExchangePtr& exchange, Access access);
  [[nodiscard]] static std::vector<Route> routes();
  [[nodiscard]] AdmissionApi& admission() { return admission_; }

 private:
  struct Call {
    ExchangePtr exchange;
    std::string argument;  ///< the path's first `{parameter}`
    Access access;
    const ClusterReader& view;  ///< what this client may see; valid during the call only
  };
  struct Row;
  [[nodiscard]] static std::span<const Row> table();

  // Public routes are static, so that they can read only `Call::view`.
  static void tasks(const Call& call, bool containers);
  static void explain(const Call& call);
  static void name(const Call& call);
  /// Public too. It filters each event by `Call::access`.
  void events(const Call& call);
  /// Public too. The history and its total downtime have only names and times.
  void incidents(const Call& call);
  /// Public too. Beside `Call::view` it reads other state, of which it prints names and numbers.
  void metrics(const Call& call);
  /// Served even without `api.listen`, so it answers with one word and no name.
  void monitor(const Call& call);

  void usage(const Call& call) { usage_.usage(call.exchange); }
  void stats(const Call& call) { usage_.stats(call.exchange); }
  void health(const Call& call);
  void faults(const Call& call);
  void unattended(const Call& call);
  void host(const Call& call);
  void conflict(const Call& call);
  void leave(const Call& call);
  void move(const Call& call);
  void move_preview(const Call& call);
  void move_progress(const Call& call);
  void verify_volume(const Call& call);
  void project_files(const Call& call);
  void logs(const Call& call);
  void check(const Call& call);
  void test_paths(const Call& call);
  void backup(const Call& call);
  void restore(const Call& call);
  void admit(const Call& call) { admission_.handle(call.exchange, call.argument); }
  void add_key(const Call& call);
  void rotate_keys(const Call& call);
  void use_key(const Call& call);
  void remove_key(const Call& call);
  void fetch_image(const Call& call);
  void resolve_image(const Call& call);
  void fetch_pinned_image(const Call& call) { image_fetches_.handle(call.exchange); }
  void updates(const Call& call) { updates_.handle(call.exchange); }
  void update_schedules(const Call& call) { update_duties_.schedules(call.exchange); }
  void update_history(const Call& call) { update_duties_.history(call.exchange); }
  void probe_storage(const Call& call) { storage_.probe(call.exchange); }
  void compare_storage(const Call& call) { storage_.compare(call.exchange); }
  void match_storage(const Call& call) { storage_.match(call.exchange); }
  void storage_elsewhere(const Call& call) { storage_.elsewhere(call.exchange); }
  void list_writers(const Call& call) { storage_.writers(call.exchange); }
  void plan_storage(const Call& call) { storage_.plan(call.exchange); }
  void plan_protection(const Call& call) { storage_.plan_protection(call.exchange); }
  void projects(const Call& call);
  void schedules(const Call& call) { send_schedules(cluster_, call.exchange); }
  void run_schedule(const Call& call) {
    request_scheduled_run(cluster_, call.argument, call.exchange);
  }
  void list_operations(const Call& call) {
    if (!forwarded(call)) operations_.list(call.exchange);
  }
  void begin_operations(const Call& call) { operations_.begin(call.exchange); }
  void signal_operation(const Call& call) {
    operations_.signal(call.exchange, call.argument,
                       path_segments(call.exchange->request().path).back());
  }
  void cancel_operation(const Call& call) { operations_.cancel(call.exchange); }
  void drill(const Call& call) { operations_.drill(call.exchange); }
  void update_project(const Call& call) { operations_.update(call.exchange); }
  void last_drill(const Call& call) { operations_.last_drill(call.exchange); }
  void preview_alone(const Call& call) { preview_alone_start(cluster_, call.exchange); }
  void protected_hosts(const Call& call);
  void host_projects(const Call& call) {
    if (!forwarded(call)) hosts_.projects(call.exchange);
  }
  void host_logs(const Call& call) { hosts_.logs(call.exchange); }
  void protect_host(const Call& call);
  void rehearse(const Call& call);
  void on_copy(const Call& call);
  void begin_alone(const Call& call) { start_alone(cluster_, call.exchange); }
  void places(const Call& call) {
    if (!forwarded(call)) operations_.places(call.exchange);
  }
  void list_receivers(const Call& call) { alerts_.list(call.exchange); }
  void put_receiver(const Call& call) { alerts_.put(call.exchange, call.argument); }
  void remove_receiver(const Call& call) { alerts_.remove(call.exchange, call.argument); }
  void mute(const Call& call) { alerts_.mute(call.exchange, call.argument); }
  void unmute(const Call& call) { alerts_.unmute(call.exchange, call.argument); }
  void test_receiver(const Call& call) {
    if (!forwarded(call)) alerts_.test(call.exchange, call.argument);
  }
  void list_points(const Call& call) { points_.list(call.exchange); }
  void describe_point(const Call& call) {
    points_.ask_copier(call.exchange, PointOrder::Step::kDescribe);
  }
  void take_point(const Call& call) { points_.ask_copier(call.exchange, PointOrder::Step::kTake); }
  void list_restores(const Call& call) { restores_.list(call.exchange); }
  void restore_step(const Call& call) {
    if (!forwarded(call)) restores_.step(call.exchange, call.argument);
  }
  void snapshots(const Call& call) { snapshots_.handle(call.exchange, call.argument); }
  void list_volumes(const Call& call);
  void remove_volume(const Call& call);
  void prune_volumes(const Call& call);
  void set_volume_aside(const Call& call);

  /// Whether the query names another node, which then answers.
  [[nodiscard]] bool forwarded(const Call& call);
  void forward(const ExchangePtr& exchange, const NodeId& to);

  Cluster& cluster_;
  AdmissionApi admission_{cluster_};
  BackupApi backups_;
  EventStreams events_;
  LogStreams logs_;
  ImageResolver images_;
  ImageFetches image_fetches_;
  UpdatesApi updates_;
  UpdateDuties update_duties_;
  StorageApi storage_;
  CopiesApi copies_;
  OperationsApi operations_;
  HostsApi hosts_;
  AlertsApi alerts_;
  SnapshotsApi snapshots_;
  RestoreApi restores_;
  PointsApi points_;
  UsageApi usage_;
  HttpProxy peers_;                                         ///< to other nodes only
  Forecasts forecasts_;                                     ///< for the metrics
  std::map<std::string, std::string_view> project_states_;  ///< likewise
  ClusterStats stats_;                                      ///< likewise
  Instant stats_until_ = Instant::min();
  Instant forecasts_until_ = Instant::min();
  std::string_view verdict_;  ///< for monitors
  Instant verdict_until_ = Instant::min();
};

/// `web.2`, or `web.nas` and `web.<node id>` for a global service's slot.
[[nodiscard]] Answer<SlotKey> parse_slot(std::string_view text, const ClusterReader& cluster);

}  // namespace kith
