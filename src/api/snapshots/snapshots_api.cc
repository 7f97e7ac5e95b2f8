#include "api/snapshots/snapshots_api.h"

#include "api/error.h"
#include "api/exchange.h"
#include "api/snapshots/work_space_survey.h"
#include "base/json.h"
#include "base/time_text.h"
#include "io/time_zones.h"
#include "snapshots/restic/setting_change.h"
#include "snapshots/restic/snapshot_driver.h"
#include "snapshots/restic/snapshot_state.h"
#include "state/features.h"
#include "state/host_paths.h"
#include "state/unit_service.h"

namespace kith {

class SnapshotsApi::Impl {
 public:
  Impl(Loop& loop, Cluster& cluster, ImageResolver& images, Forward forward)
      : loop_(loop),
        cluster_(cluster),
        images_(images),
        forward_(std::move(forward)),
        parts_(loop, cluster),
        first_(loop, cluster, parts_, false),
        second_(loop, cluster, parts_, true) {}

  void handle(const ExchangePtr& exchange, const std::string& what) {
    const std::string& method = exchange->request().method;
    if (what.empty()) return method == "POST" ? create(exchange) : list(exchange);
    if (what == "recovery") return show_recovery(exchange);
    if (what == "work-space") return survey_work_space(exchange);
    if (method == "GET") return show(exchange, {});
    if (method == "DELETE") return turn_off(exchange);
    if (what == "pause" || what == "resume") return pause(exchange, what == "pause");
    if (what == "setting" && (lacks_feature(exchange) || passed_on(exchange))) return;
    exchange->collect(kMaxSnapshotSetting, [this, exchange, what](const Bytes& body) {
      if (what == "setting") return set_up(exchange, as_text(body));
      what == "try" ? try_setting(exchange, as_text(body)) : take_part(exchange, as_text(body));
    });
  }

 private:
  static constexpr size_t kMaxRequests = 32;  ///< that wait for restic

  static bool is_second(const ExchangePtr& exchange) { return query_of(exchange, "second") == "1"; }
  SnapshotDriver& driver_of(const ExchangePtr& exchange) {
    return is_second(exchange) ? second_ : first_;
  }
  [[nodiscard]] Result<SnapshotSetting> setting_of(const ExchangePtr& exchange) const {
    return snapshot_setting(cluster_, is_second(exchange));
  }
  [[nodiscard]] SnapshotControl control_of(const ExchangePtr& exchange) const {
    return snapshot_control(snapshot_actions(cluster_, is_second(exchange), kControlAction));
  }

  /// A host with 0.6.0 would take the second repository's setting for the first one's.
  bool lacks_feature(const ExchangePtr& exchange) {
    for (const NodeEntry& node : cluster_.nodes())
      if (is_second(exchange) && node.info &&
          std::ranges::count(node.info->capabilities.features, kSecondRepositoryFeature) == 0) {
        exchange->send_error(
            409, "a second repository needs kith 0.7.0 on every host. Upgrade " + node.view.name);
        return true;
      }
    return false;
  }

  /// What a setup changes. A new second repository begins with the first one's schedule and
  /// exclusions.
  [[nodiscard]] Result<SnapshotSetting> base_of(const ExchangePtr& exchange) const {
    if (auto known = setting_of(exchange); known || !is_second(exchange))
      return known.value_or(SnapshotSetting{});
    const auto first = snapshot_setting(cluster_);
    if (!first)
      return fail(ErrorCode::kConflict, "there is no first repository yet. Leave out --second");
    return SnapshotSetting{.repository = {.image = first->repository.image, .second = true},
                           .at = first->at,
                           .timezone = first->timezone,
                           .exclude = first->exclude};
  }

  /// A host without Docker cannot run restic.
  bool passed_on(const ExchangePtr& exchange) {
    const std::vector<NodeEntry> hosts = compatible_docker_hosts(cluster_);
    if (!hosts.empty() && hosts.front().self) return false;
    hosts.empty() ? exchange->send_error(503, "no reachable host runs Docker, which restic needs")
                  : forward_(exchange, hosts.front().view.id);
    return true;
  }

  /// Keeps `work` until `release`, or until the client goes away.
  bool hold(const ExchangePtr& exchange, std::shared_ptr<void> work) {
    if (requests_.size() >= kMaxRequests) {
      exchange->send_error(503, "too many snapshot commands are under way. Try again later");
      return false;
    }
    requests_[exchange.get()] = std::move(work);
    exchange->on_abort(guard_([this, key = exchange.get()](bool) { requests_.erase(key); }));
    return true;
  }
  void release(const ExchangePtr& exchange) { requests_.erase(exchange.get()); }

  void show(const ExchangePtr& exchange, const std::vector<std::string>& notes) {
    const auto setting = setting_of(exchange);
    if (!setting) return refuse_with(exchange, setting.error());
    const SnapshotLog log = snapshot_log(cluster_, *setting, read_now().wall);
    const auto time = [](WallTime at) { return at == WallTime{} ? Json() : Json(rfc3339(at)); };
    Json projects = Json::array();
    for (const auto& [name, created] : log.projects()) {
      const SnapshotRecord last = log.record(name);
      const SnapshotPlan plan = snapshot_plan(cluster_, name, setting->repository);
      projects.push_back({{"name", name},
                          {"last_id", last.good.id},
                          {"last", last.good.id.empty() ? Json() : time(last.good.at)},
                          {"next", time(log.next(name))},
                          {"error", last.setback.error},
                          {"left_out", last.good.id.empty() ? plan.left_out : last.good.left_out}});
    }
    Json options = Json::array();
    for (const std::string& option : setting->repository.options)
      options.push_back(setting->repository.redact(option));
    exchange->send_json(200, dump({{"state", to_string(log.control().state)},
                                   {"repository", setting->repository.location()},
                                   {"second", is_second(exchange)},
                                   {"image", setting->repository.image.name},
                                   {"at", setting->at},
                                   {"timezone", setting->timezone},
                                   {"keep", to_string(setting->keep)},
                                   {"exclude", setting->exclude},
                                   {"options", options},
                                   {"limit_upload", setting->repository.limit_upload},
                                   {"pruned", time(log.upkeep().pruned_at)},
                                   {"checked", time(log.upkeep().checked_at)},
                                   {"projects", std::move(projects)},
                                   {"notes", notes}}));
  }

  /// With its secrets. The image's pin names a host of this cluster.
  void show_recovery(const ExchangePtr& exchange) {
    const auto setting = setting_of(exchange);
    if (!setting) return refuse_with(exchange, setting.error());
    Json json = parse_json(to_json(*setting)).value_or(Json::object());
    json.erase("pin");
    exchange->send_json(200, dump(json));
  }

  void survey_work_space(const ExchangePtr& exchange) {
    hold(exchange, std::make_shared<WorkSpaceSurvey>(loop_, cluster_, parts_.anything_left(),
                                                     query_of(exchange, "local") != "1",
                                                     [this, exchange](const std::string& json) {
                                                       exchange->send_json(200, json);
                                                       release(exchange);
                                                     }));
  }

  void set_up(const ExchangePtr& exchange, std::string_view body) {
    if (!change_.expired())
      return exchange->send_error(409, "another `kith snapshot setup` is under way");
    const auto base = base_of(exchange);
    auto setting = base ? snapshot_setting_from_json(body, *base) : base;
    if (!setting) return refuse_with(exchange, setting.error());
    if (is_second(exchange)) setting->repository.image = base->repository.image;
    if (const auto schedule = Schedule::parse(setting->at, setting->timezone, host_time_zone);
        !schedule)
      return exchange->send_error(400, schedule.error().message);
    if (const std::string folder = setting->repository.folder();
        folder != base->repository.folder())
      for (const ServiceEntry& service : cluster_.services())
        for (const StorageItem& item : unit_or_empty(service.doc.spec).items())
          if (const std::string real = query_of(exchange, "real_folder");
              !folder.empty() && path_within(real.empty() ? folder : real, item.name))
            return exchange->send_error(
                409, folder + " is inside " + item.name +
                         ", which is data of a protected project. Choose a folder outside it");
    Json others = parse_json(body).value_or(Json::object());
    const bool names_keep = others.contains("keep");
    for (const char* key : {"at", "timezone", "keep", "exclude", "limit_upload"}) others.erase(key);
    const auto change = std::make_shared<SettingChange>(
        loop_, cluster_, images_, *setting,
        SettingChange::Choice{!others.empty(), query_of(exchange, "existing") == "1",
                              query_of(exchange, "force") == "1", names_keep},
        [this, exchange](const Result<std::vector<std::string>>& notes) {
          notes ? show(exchange, *notes) : refuse_with(exchange, notes.error());
          release(exchange);
        });
    change_ = change;
    hold(exchange, change);
  }

  void try_setting(const ExchangePtr& exchange, std::string_view body) {
    const auto setting = snapshot_setting_from_json(body);
    if (!setting) return refuse_with(exchange, setting.error());
    const auto opened = [this, exchange,
                         wanted = setting->repository_id](const Result<std::string>& id) {
      if (id && *id == wanted)
        exchange->send_json(200, "{}");
      else
        refuse_with(exchange,
                    id ? Error{ErrorCode::kConflict, "it finds another repository in that place"}
                       : id.error());
      release(exchange);
    };
    hold(exchange, std::make_shared<ResticRun>(
                       open_repository(loop_, cluster_, setting->repository, opened)));
  }

  void pause(const ExchangePtr& exchange, bool pauses) {
    using enum SnapshotControl::State;
    const auto setting = setting_of(exchange);
    if (!setting) return refuse_with(exchange, setting.error());
    SnapshotControl control = snapshot_log(cluster_, *setting, read_now().wall).control();
    if (control.state == kUnconfirmed && pauses) return show(exchange, {});
    if (control.state == kUnconfirmed) control.since = read_now().wall;
    if (control.series.empty()) control.series = random_token();
    control.repository_id = setting->repository_id;
    control.state = pauses ? kPaused : kActive;
    ++control.sequence;
    cluster_.write_action(snapshot_action(is_second(exchange), kControlAction), to_json(control),
                          guard_([this, exchange](const Status& written) {
                            driver_of(exchange).wake();
                            written ? show(exchange, {}) : refuse_with(exchange, written.error());
                          }));
  }

  void turn_off(const ExchangePtr& exchange) {
    const bool second = is_second(exchange);
    if (snapshot_secrets(cluster_, second).empty()) return exchange->send_json(200, "{}");
    if (!second && !snapshot_secrets(cluster_, true).empty())
      return exchange->send_error(
          409, "there is a second repository. Run `kith snapshot off --second` first");
    // The series stays, so that a later setup knows this cluster's snapshots.
    const SnapshotControl known = control_of(exchange);
    const auto reply = [exchange](const Status& done) {
      done ? exchange->send_json(200, "{}") : refuse_with(exchange, done.error());
    };
    cluster_.write_action(
        snapshot_action(second, kControlAction),
        to_json(SnapshotControl{.sequence = known.sequence + 1, .series = known.series}),
        guard_([this, second, reply](const Status& written) {
          written ? remove_snapshot_secrets(cluster_, second, UINT64_MAX, reply) : reply(written);
        }));
  }

  static Json snapshot_json(const Snapshot& one, const std::string& series, bool second) {
    Json parts = Json::array();
    int64_t bytes = 0;
    for (const SnapshotPart& part : one.parts) {
      parts.push_back({{"restic_id", part.restic_id}, {"node", part.node}, {"bytes", part.bytes}});
      bytes += part.bytes;
    }
    return {{"id", one.id},
            {"project", one.run.project},
            {"time", rfc3339(one.run.at)},
            {"kind", to_string(one.run.kind)},
            {"good", one.good},
            {"gaps", one.gaps},
            {"has", one.has},
            {"lacks", one.lacks},
            {"failing", one.health_known ? Json(one.failing) : Json()},
            {"own", one.run.series == series},
            {"second", second},
            {"bytes", bytes},
            {"parts", std::move(parts)}};
  }

  void list(const ExchangePtr& exchange) {
    const auto setting = setting_of(exchange);
    if (!setting) return refuse_with(exchange, setting.error());
    if (passed_on(exchange)) return;
    const auto reply = [this, exchange](const Result<std::vector<Snapshot>>& all) {
      release(exchange);
      if (!all) return refuse_with(exchange, all.error());
      const std::string project = query_of(exchange, "project");
      const std::string series = control_of(exchange).series;
      JsonList out;
      for (const Snapshot& one : *all)
        if ((project.empty() || one.run.project == project || one.has.contains(project)) &&
            (one.good || query_of(exchange, "all") == "1"))
          out.add(snapshot_json(one, series, is_second(exchange)));
      exchange->send_json(200, out.finish());
    };
    hold(exchange, std::make_shared<ResticRun>(list_and_verify(loop_, cluster_, *setting, reply)));
  }

  /// Progress is dropped while the client does not read.
  SnapshotSink lines_to(const ExchangePtr& exchange) {
    const auto reads = std::make_shared<bool>(true);
    exchange->on_drain([reads] { *reads = true; });
    return [this, exchange, reads](const SnapshotNews& news) {
      if (*reads || news.ends()) *reads = exchange->write(news.line());
      if (!news.ends()) return;
      exchange->end();
      release(exchange);
    };
  }

  void create(const ExchangePtr& exchange) {
    const SnapshotKind kind =
        query_of(exchange, "kind") == "deploy" ? SnapshotKind::kDeploy : SnapshotKind::kManual;
    const Status begun =
        driver_of(exchange).take(query_of(exchange, "project"), kind, lines_to(exchange));
    begun ? exchange->begin(200, {{"Content-Type", "application/json"}})
          : refuse_with(exchange, begun.error());
  }

  void take_part(const ExchangePtr& exchange, std::string_view body) {
    auto order = part_order_from_json(body);
    if (!order) return refuse_with(exchange, order.error());
    const auto upload = parts_.start(std::move(*order), lines_to(exchange));
    if (!upload) return exchange->send_json(200, SnapshotNews::refusal(upload.error()).line());
    if (hold(exchange, *upload)) exchange->begin(200, {{"Content-Type", "application/json"}});
  }

  Loop& loop_;
  Cluster& cluster_;
  ImageResolver& images_;
  Forward forward_;
  LocalParts parts_;
  SnapshotDriver first_;
  SnapshotDriver second_;
  std::map<const HttpExchange*, std::shared_ptr<void>> requests_;
  std::weak_ptr<SettingChange> change_;
  CallbackGuard guard_;
};

SnapshotsApi::SnapshotsApi(Loop& loop, Cluster& cluster, ImageResolver& images, Forward forward)
    : impl_(std::make_unique<Impl>(loop, cluster, images, std::move(forward))) {}

SnapshotsApi::~SnapshotsApi() = default;

void SnapshotsApi::handle(const ExchangePtr& exchange, const std::string& what) {
  impl_->handle(exchange, what);
}

}  // namespace kith
