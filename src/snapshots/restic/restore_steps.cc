#include "snapshots/restic/restore_steps.h"

#include <algorithm>

#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "io/timer.h"
#include "probes/cluster_view.h"
#include "probes/survey.h"
#include "snapshots/definitions.h"
#include "snapshots/restic/restore_download.h"
#include "snapshots/restic/restore_export.h"
#include "snapshots/restic/restore_listing.h"
#include "snapshots/restic/restore_verify.h"
#include "snapshots/restic/snapshot_state.h"
#include "snapshots/restore_scope.h"
#include "state/unit_service.h"

namespace kith {
namespace {

/// Of the snapshots that are read or downloaded on one host at a time.
constexpr size_t kMaxOpenRestores = 256;
/// They are forgotten this long after the last step, unless a restore is unfinished.
constexpr Duration kRestoreIdle = std::chrono::minutes(5);
constexpr Duration kSweepEvery = std::chrono::seconds(30);

template <class T>
void answer_done(const RestoreSteps::Reply& reply, const Result<T>& done) {
  reply(done ? Result<Json>(Json::object()) : fail(done.error()));
}

Result<RestoreSite> restore_site(Cluster& cluster, const std::string& project) {
  auto definitions = ParsedDefinitions::parse(cluster.backup().contents());
  if (!definitions) return fail(definitions.error());
  RestoreSite site{cluster.self(), std::move(*definitions)};
  for (const NodeEntry& node : cluster.nodes()) {
    site.nodes.push_back(node.view);
    if (node.info)
      for (const LanAddress& own : node.info->addresses) site.subnets.push_back(own.subnet());
  }
  site.sets = cluster.storage()->copies().plan().copy_sets;
  site.storage = cluster.storage()->remembered();
  site.copies = cluster.storage()->copies().records();
  site.witnessed = is_witnessed(project, cluster.nodes(), cluster.services());
  return site;
}

/// Other hosts copy a build from this one. A stopped service can pull its image later.
std::vector<ImageRequest> images_for(const NodeView& host, const FittedDefinitions& fitted,
                                     const RestoreSource& source) {
  std::vector<ImageRequest> out;
  for (const ServiceDoc& service : fitted.services) {
    // A project that is left on another host may have an image that no other host can give.
    if (is_unit(service.spec)) {
      for (ImagePin& pin : source.pins()) out.push_back({std::move(pin)});
      continue;
    }
    const auto request = image_request_of(service.spec_json);
    if (!request || service.storage.origin != host.id ||
        !request->pin.applies_to(platform_text(host.engine.os, host.engine.architecture)))
      continue;
    if (std::ranges::count(source.parts.front().images, request->pin.key) != 0 ||
        (!is_stopped(service.spec) && may_run_on(service.spec, host)))
      out.push_back(*request);
  }
  return out;
}

/// Its definition, its data, and the trees that have any of what it mounts.
std::set<std::string> names_of_member(const HostUnit& unit, const std::string& name,
                                      const RestoreSource& source) {
  const UnitProject& project = unit.projects.at(name);
  std::set<std::string> out = {unit.definition(name).name};
  for (const StorageItem& item : project.items) out.insert(item.name);
  for (const DataTree& tree : source.parts.front().trees)
    if (project.uses(tree.item) || project.files.contains(tree.item)) out.insert(tree.item.name);
  return out;
}

Backup::Entry service_entry_of(const ServiceDoc& service) {
  return {service_key(service.name), {}, to_json(service)};
}

}  // namespace

class RestoreSteps::Impl {
 public:
  Impl(Loop& loop, Cluster& cluster)
      : loop_(loop),
        cluster_(cluster),
        idle_(loop, [this] { forget(); }),
        sweep_(loop, [this] { sweep(); }) {
    sweep_.start_repeating(kSweepEvery);
  }

  void take(const std::string& name, const Reply& reply, const RestoreRecord& record,
            const Options& options) {
    using Step = Status (Impl::*)(const Call&);
    static const std::map<std::string, Step> kSteps = {
        {"read", &Impl::read},       {"locate", &Impl::locate}, {"plan", &Impl::survey},
        {"export", &Impl::into},     {"pull", &Impl::pull},     {"download", &Impl::download},
        {"replace", &Impl::replace}, {"define", &Impl::define}, {"verify", &Impl::verify},
        {"claim", &Impl::claim}};
    idle_.start(kRestoreIdle);
    if (name == "record") return write(reply, record);
    if (name == "cancel") return cancel(reply, record);
    if (name == "last")
      return recall_restore(cluster_, record.project, [reply](const Result<RestoreRecord>& last) {
        last ? reply(Json::parse(to_json(*last))) : answer_done(reply, last);
      });
    if (!kSteps.contains(name)) return reply(fail(ErrorCode::kNotFound, "page not found"));
    const auto source = source_of(record);
    const Status begun =
        source ? (this->*kSteps.at(name))({reply, record, *source, options}) : fail(source.error());
    if (!begun) answer_done(reply, begun);
  }

  Result<std::shared_ptr<FileLines>> list_files(const RestoreRecord& record, const Options& options,
                                                FileLines::Sink sink) {
    const auto source = source_of(record);
    if (!source) return fail(source.error());
    const auto path = options.path.empty()
                          ? std::string()
                          : resolve_path(**source, record.project, options.path, options.cwd, true);
    auto snapshot = path ? open(record, *source) : fail(path.error());
    if (!snapshot) return fail(snapshot.error());
    return std::make_shared<FileLines>(std::move(*snapshot), *path, std::move(sink));
  }

 private:
  using Phase = RestoreRecord::Phase;
  using Source = SourceReading::Source;
  using Job = Result<std::shared_ptr<RestoreWork>>;
  /// A step that succeeds answers it.
  struct Call {
    const Reply& reply;
    const RestoreRecord& record;
    Source source;
    Options options = {};
  };

  void forget() {
    if (!may_snapshot(cluster_, {})) return idle_.start(kRestoreIdle);
    readings_.clear();
    jobs_.clear();
    removals_.clear();
  }

  [[nodiscard]] Result<OpenSnapshot> open(const RestoreRecord& record, Source source) const {
    if (readings_.size() >= kMaxOpenRestores || jobs_.size() >= kMaxOpenRestores)
      return fail(ErrorCode::kTooLarge,
                  "this host has " + std::to_string(kMaxOpenRestores) +
                      " snapshots open. Finish their restores, and wait 5 minutes");
    if (record.from_points()) return OpenSnapshot{loop_, cluster_, {}, record, std::move(source)};
    // The second repository may have become the first since a restore that is now undone.
    const auto setting =
        snapshot_setting(cluster_, record.second && !snapshot_secrets(cluster_, true).empty());
    if (!setting) return fail(setting.error());
    return OpenSnapshot{loop_, cluster_, setting->repository, record, std::move(source)};
  }

  /// With only the data that the record asks for.
  Result<Source> source_of(const RestoreRecord& record) {
    const std::string key = SourceReading::key_of(record);
    if (!readings_.contains(key)) {
      const auto from = open(record, nullptr);
      if (!from) return fail(from.error());
      readings_.try_emplace(key, loop_, cluster_, from->repository, record);
    }
    Result<Source> source = readings_.at(key).source();
    if (!source && source.error().code != ErrorCode::kUnavailable) readings_.erase(key);
    if (!source || (record.spared.empty() && record.path.empty())) return source;
    return std::make_shared<const RestoreSource>(
        record.path.empty() ? (*source)->without_spared(record) : only_path(**source, record.path));
  }

  [[nodiscard]] RestoreRecord latest_of(const std::string& project) const {
    return restore_records(cluster_)[project];
  }

  static Error overtaken(const RestoreRecord& record) {
    return {ErrorCode::kConflict,
            "another command has taken over the restore of " + record.subject().text()};
  }

  /// Only the command that wrote the latest record changes anything, and only as that allows.
  [[nodiscard]] Status check_current(const RestoreRecord& record, Phase from, Phase to) const {
    const RestoreRecord latest = latest_of(record.project);
    if (latest.serial < record.serial)
      return fail(ErrorCode::kUnavailable, "the host has not heard of the restore yet");
    if (to_json(latest) != to_json(record) || latest.phase < from || latest.phase > to)
      return fail(overtaken(record));
    return {};
  }

  void write(const Reply& reply, const RestoreRecord& record) {
    if (record.serial != latest_of(record.project).serial + 1)
      return reply(fail(overtaken(record)));
    cluster_.write_action(kRestoreAction + record.project, to_json(record),
                          [reply](const Status& done) {
                            answer_done(reply, done ? done : fail(done.error().message));
                          });
  }

  Status read(const Call& call) {
    const auto site = restore_site(cluster_, call.record.project);
    if (!site) return fail(site.error());
    Json services = Json::array();
    Json running = Json::array();
    Json members = Json::object();
    for (const auto& [name, service] : call.source->definitions.services) {
      services.push_back(name);
      const HostUnit& unit = unit_or_empty(service.spec);
      for (const auto& [member, project] : unit.projects)
        if (!call.record.undoes.empty() || call.source->has_project(unit, member))
          members[member] = names_of_member(unit, member, *call.source);
      for (const auto& [member, project] : unit.behind_data)
        for (const DataTree& tree : call.source->parts.front().trees)
          if (project.has_data_in(tree.item)) members[member].push_back(tree.item.name);
      if (!is_stopped(service.spec)) running.push_back(name);
    }
    Json items = Json::array();
    for (size_t i = 0; i < call.source->parts.size(); ++i)
      for (const DataTree& tree : call.source->parts[i].trees)
        items.push_back({{"from", call.record.parts[i].from},
                         {"name", tree.item.name},
                         {"live", tree.live},
                         {"bytes", tree.bytes},
                         {"files", tree.files},
                         {"writes", !call.source->only_reads(tree.item)}});
    std::set<std::string> pulled;
    uint64_t image_bytes = 0;
    for (const ImagePin& pin : call.source->pins())
      if (std::ranges::count(call.source->parts.front().images, pin.key) != 0)
        image_bytes += pin.size;
      else
        pulled.insert(pin.name);
    call.reply(Json{{"services", services},
                    {"pulled_images", pulled},
                    {"image_bytes", image_bytes},
                    {"items", items},
                    {"running", running},
                    {"members", members},
                    {"same_images", has_images_of(*call.source, *site)},
                    {"decisions", decisions_about(*call.source, *site)},
                    {"projects", call.source->projects}});
    return {};
  }

  Status locate(const Call& call) {
    RestoreRecord record = call.record;
    const auto path =
        resolve_path(*call.source, record.project, call.options.path, call.options.cwd);
    if (!path) return fail(path.error());
    record.path = *path;
    const auto source = source_of(record);
    if (!source) return fail(source.error());
    return follow("locate " + record.id, {call.reply, record, *source},
                  [](OpenSnapshot snapshot) -> Job {
                    if (snapshot.record.from_points())
                      return std::make_shared<PointPathSearch>(std::move(snapshot));
                    return std::make_shared<PathSearch>(std::move(snapshot));
                  });
  }

  Status survey(const Call& call) {
    surveys_[call.record.id] = std::make_unique<Survey>(
        loop_, cluster_, restore_question(*call.source),
        [this, reply = call.reply, record = call.record,
         source = call.source](const Survey::Outcome& found) {
          if (const Status planned = plan({reply, record, source}, found); !planned)
            answer_done(reply, planned);
          surveys_.erase(std::string(record.id));
        });
    return {};
  }

  Status plan(const Call& call, const Survey::Outcome& found) {
    auto site = restore_site(cluster_, call.record.project);
    if (site) site->survey = found.answers, site->silent = found.silent;
    const auto planned =
        site ? plan_project_restore(call.record, *call.source, *site) : fail(site.error());
    auto fitted =
        planned ? fit_definitions(planned->record, *call.source, *site) : fail(planned.error());
    if (!fitted) return fail(fitted.error());
    // An update cannot be rehearsed before its networks exist.
    for (const ServiceDoc& service : fitted->services)
      if (!site->definitions.services.contains(service.name))
        fitted->groundwork.entries.push_back(service_entry_of(service));
    const Json answer = {{"record", Json::parse(to_json(planned->record))},
                         {"promote", planned->promote},
                         {"lines", planned->lines}};
    if (!call.record.path.empty()) return call.reply(answer), Status{};
    cluster_.restore(std::move(fitted->groundwork),
                     {.dry_run = true, .force = true, .replace = true},
                     [reply = call.reply, answer](const Result<std::string>& steps) {
                       steps ? reply(answer) : answer_done(reply, steps);
                     });
    return {};
  }

  static Json waiting_for(const RestoreWork& job) {
    return {{"wait", job.progress()}, {"running", true}};
  }

  /// Starts the job unless it runs, and forgets it once it has answered with its outcome.
  Status follow(const std::string& key, const Call& call,
                const std::function<Job(OpenSnapshot)>& start) {
    if (!jobs_.contains(key)) {
      auto snapshot = open(call.record, call.source);
      auto begun = snapshot ? start(std::move(*snapshot)) : fail(snapshot.error());
      if (!begun) return fail(begun.error());
      jobs_[key] = std::move(*begun);
    }
    const std::shared_ptr<RestoreWork> job = jobs_.at(key);
    if (!job->outcome()) return call.reply(waiting_for(*job)), Status{};
    jobs_.erase(key);
    if (!*job->outcome()) return fail(job->outcome()->error());
    call.reply(Json::parse(**job->outcome()));
    return {};
  }

  Status into(const Call& call) {
    if (!call.options.folder.starts_with('/'))
      return fail(ErrorCode::kInvalid, "folder: name an absolute path");
    return follow(call.record.id, call, [&](OpenSnapshot snapshot) -> Job {
      if (call.record.from_points())
        return std::make_shared<PointExport>(std::move(snapshot), call.options.folder);
      return std::make_shared<RestoreExport>(std::move(snapshot), call.options.folder);
    });
  }

  Status verify(const Call& call) {
    return follow(call.record.id, call, [&](OpenSnapshot snapshot) -> Job {
      const int64_t budget = call.options.budget;
      return std::make_shared<Verification>(std::move(snapshot),
                                            budget > 0 ? budget : kDefaultVerifyBudget);
    });
  }

  /// With the login of the user, which stays on this host. The others copy the image from here.
  Status pull(const Call& call) {
    return follow("pull " + call.record.id, call, [&](OpenSnapshot snapshot) -> Job {
      std::vector<ImageRequest> images;
      for (const ImagePin& pin : call.source->pins())
        if (pin.name == call.options.image) images.push_back({pin, call.options.registry_auth});
      const auto job = std::make_shared<RestoreDownload>(std::move(snapshot));
      job->start_images(std::move(images));
      return job;
    });
  }

  Status download(const Call& call) {
    const RestoreRecord& record = call.record;
    if (Status current = check_current(record, Phase::kDownloading, Phase::kReplacing); !current)
      return current;
    return follow(record.id, call, [&](OpenSnapshot snapshot) -> Job {
      const auto images = record.path.empty() ? images_to_get(call) : std::vector<ImageRequest>{};
      if (!images) return fail(images.error());
      const auto job = std::make_shared<RestoreDownload>(std::move(snapshot));
      job->start(*images,
                 record.phase == Phase::kDownloading
                     ? readings_.at(SourceReading::key_of(record)).undo_note(record)
                     : "",
                 new_members(call));
      return job;
    });
  }

  /// The projects of a whole protected host, if this cluster does not have that host.
  [[nodiscard]] std::map<std::string, UnitProject> new_members(const Call& call) const {
    std::map<std::string, UnitProject> out;
    if (!call.record.member.empty() || !snapshot_services(cluster_, call.record.project).empty())
      return out;
    for (const auto& [name, service] : call.source->definitions.services) {
      const HostUnit& unit = unit_or_empty(service.spec);
      for (const auto& [member, project] : unit.projects)
        if (call.source->has_project(unit, member)) out[member] = project;
    }
    return out;
  }

  Result<std::vector<ImageRequest>> images_to_get(const Call& call) {
    const auto site = restore_site(cluster_, call.record.project);
    const auto fitted =
        site ? fit_definitions(call.record, *call.source, *site) : fail(site.error());
    if (!fitted) return fail(fitted.error());
    // Its anonymous volumes are deleted once it has ended, and the restored ones have their names.
    for (const TaskRecord& task : cluster_.tasks())
      if (const std::string& name = task.slot.service;
          task.state == TaskState::kRunning && call.source->definitions.services.contains(name) &&
          !site->definitions.services.contains(name))
        return fail(ErrorCode::kUnavailable, "the removed " + name + " is still stopping");
    return images_for(*std::ranges::find(fitted->nodes, site->self, &NodeView::id), *fitted,
                      *call.source);
  }

  /// Until they stopped, the services may have changed files that were not downloaded.
  Status replace(const Call& call) {
    const RestoreRecord& record = call.record;
    if (Status current = check_current(record, Phase::kReplacing, Phase::kReplacing); !current)
      return current;
    std::string losses;
    if (const auto found = jobs_.find(record.id); found != jobs_.end()) {
      const auto outcome = found->second->outcome();
      if (!outcome) return call.reply(waiting_for(*found->second)), Status{};
      if (!*outcome) return jobs_.erase(found), fail(outcome->error());
      losses = text_at(Json::parse(**outcome), "losses");
    }
    cluster_.storage()->copies().stage(
        record.id, trees_for(cluster_.self(), record, *call.source), {StageOrder::Step::kReview},
        guard_([this, reply = call.reply, record, source = call.source,
                losses](const Result<Staging>& staging) {
          if (!staging) return answer_done(reply, staging);
          if (!staging->refill) return swap(reply, record.id, staging->trees, losses);
          auto snapshot = open(record, source);
          if (!snapshot) return answer_done(reply, snapshot);
          const auto job = std::make_shared<RestoreDownload>(std::move(*snapshot));
          job->refill(*staging);
          jobs_[record.id] = job;
          reply(waiting_for(*job));
        }));
    return {};
  }

  void swap(const Reply& reply, const std::string& id, const std::vector<DataTree>& trees,
            const std::string& losses) {
    std::vector<StorageItem> items;
    std::ranges::transform(trees, std::back_inserter(items), &DataTree::item);
    cluster_.storage()->copies().replace(
        id, std::move(items),
        [reply, losses, node = cluster_.backup().node](const Result<std::vector<KeptCopy>>& kept) {
          if (!kept) return answer_done(reply, kept);
          Json names = Json::array();
          for (const KeptCopy& copy : *kept) names.push_back(copy.name());
          reply(Json{{"kept", names}, {"node", node}, {"losses", losses}});
        });
  }

  /// All services change in one transaction, after what they refer to.
  Status define(const Call& call) {
    if (Status current = check_current(call.record, Phase::kReplacing, Phase::kReplacing); !current)
      return current;
    const auto site = restore_site(cluster_, call.record.project);
    const Status safe =
        site ? check_replaced(call.record, *call.source, *site) : fail(site.error());
    auto fitted = safe ? fit_definitions(call.record, *call.source, *site) : fail(safe.error());
    if (!fitted) return fail(fitted.error());
    Backup services;
    for (const ServiceDoc& service : fitted->services)
      services.entries.push_back(service_entry_of(service));
    static constexpr Cluster::RestoreChoice kChoice{.force = true, .replace = true};
    cluster_.restore(
        std::move(fitted->groundwork), kChoice,
        [&cluster = cluster_, reply = call.reply, services](const Result<std::string>& laid) {
          if (!laid) return answer_done(reply, laid);
          cluster.restore(services, kChoice,
                          [reply](const Result<std::string>& done) { answer_done(reply, done); });
        });
    return {};
  }

  /// As `read`, once this host has taken on what a running unit has got back. Until then its keeper
  /// would take a project without containers for one that the owner has removed.
  Status claim(const Call& call) {
    for (const ServiceEntry& service : snapshot_services(cluster_, call.record.project))
      for (const auto& [item, taking] : unit_or_empty(service.doc.spec).taking)
        if (disturbs(call.source->selection(), item.name, true))
          return fail(ErrorCode::kUnavailable, "the copier has not taken on the restored data yet");
    return read(call);
  }

  /// Answers whether the data was `replaced`. If not, it never will be by this attempt.
  void cancel(const Reply& reply, const RestoreRecord& record) {
    jobs_.erase(record.id);
    const auto unstaged = [reply](const Status& done) {
      if (!done && done.error().code != ErrorCode::kConflict) return answer_done(reply, done);
      reply(Json{{"replaced", !done}});
    };
    removals_[record.project] =
        ResticRun::remove(loop_, cluster_, download_job_name(record),
                          [this, reply, unstaged, id = record.id](const Status& removed) {
                            removed ? cluster_.storage()->copies().unstage(id, unstaged)
                                    : answer_done(reply, removed);
                          });
  }

  /// A restore that was given up while this host was unreachable has left its download here.
  void sweep() {
    if (cluster_.storage() == nullptr) return;
    for (const Operation& one : operations_of(cluster_).all) {
      const RestoreRecord& record = one.restore.record;
      if (one.kind != Operation::Kind::kRestore || one.state != Operation::State::kUndone ||
          !one.restore.begun || swept_.contains(record.id) ||
          std::ranges::count(record.parts, cluster_.self().docker_id(), &RestorePart::host) == 0 ||
          latest_of(record.project).phase != Phase::kOver)
        continue;
      cancel(guard_([this, id = record.id](const Result<Json>& done) {
               if (done) swept_.insert(id);
             }),
             record);
    }
  }

  Loop& loop_;
  Cluster& cluster_;
  Timer idle_;
  Timer sweep_;
  std::set<std::string> swept_;                               ///< attempts
  std::map<std::string, SourceReading> readings_;             ///< by their keys
  std::map<std::string, std::shared_ptr<RestoreWork>> jobs_;  ///< by attempt
  std::map<std::string, std::unique_ptr<Survey>> surveys_;    ///< by attempt
  std::map<std::string, ResticRun> removals_;                 ///< by project
  CallbackGuard guard_;
};

RestoreSteps::RestoreSteps(Loop& loop, Cluster& cluster)
    : impl_(std::make_unique<Impl>(loop, cluster)) {}

RestoreSteps::~RestoreSteps() = default;

void RestoreSteps::take(const std::string& name, const RestoreRecord& record,
                        const Options& options, const Reply& reply) {
  impl_->take(name, reply, record, options);
}

Result<std::shared_ptr<FileLines>> RestoreSteps::list_files(const RestoreRecord& record,
                                                            const Options& options,
                                                            FileLines::Sink sink) {
  return impl_->list_files(record, options, std::move(sink));
}

}  // namespace kith
