#include "snapshots/restic/restore_steps.h"

#include <algorithm>

#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "cluster/survey.h"
#include "io/timer.h"
#include "snapshots/definitions.h"
#include "snapshots/restic/restore_download.h"
#include "snapshots/restic/snapshot_state.h"
#include "state/in_place.h"

namespace kith {
namespace {

/// Of the snapshots that are read or downloaded on one host at a time.
constexpr size_t kMaxOpenRestores = 256;
/// They are forgotten this long after the last step, unless a restore is unfinished.
constexpr Duration kRestoreIdle = std::chrono::minutes(5);

template <class T>
void answer_done(const RestoreSteps::Reply& reply, const Result<T>& done) {
  reply(done ? Result<Json>(Json::object()) : fail(done.error()));
}

/// Prints the definitions and each part's contents, with a NUL after each.
std::string source_script(const RestoreRecord& record) {
  const auto print = [&](const RestorePart& part, const std::string& file) {
    return "restic dump --no-lock " + part.restic_id + " " +
           shell_word(snapshot_root(record.project) + "/" + file) + "\nprintf '\\0'\n";
  };
  std::string script = print(record.parts.front(), "definitions.json");
  for (const RestorePart& part : record.parts) script += print(part, kContentsFile);
  return script;
}

Result<RestoreSource> source_from(std::string_view output, size_t parts) {
  const auto next = [&] {
    const std::string_view file = output.substr(0, output.find('\0'));
    output.remove_prefix(std::min(file.size() + 1, output.size()));
    return file;
  };
  const auto stored = read_definitions(next());
  auto parsed = stored ? ParsedDefinitions::parse(stored->documents) : fail(stored.error());
  if (!parsed) return fail(parsed.error());
  RestoreSource out{std::move(*parsed), {}, stored->projects};
  while (out.parts.size() < parts) {
    auto contents = part_contents_from_json(next());
    if (!contents) return fail(contents.error());
    out.parts.push_back(std::move(*contents));
  }
  return out;
}

Result<RestoreSite> restore_site(Cluster& cluster, const std::string& project) {
  auto definitions = ParsedDefinitions::parse(cluster.backup().contents());
  if (!definitions) return fail(definitions.error());
  RestoreSite site{cluster.self(), std::move(*definitions)};
  for (const NodeEntry& node : cluster.nodes()) site.nodes.push_back(node.view);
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
    for (ImagePin& pin : unit_pins(service.spec.labels)) out.push_back({std::move(pin)});
    const auto request = image_request_of(service.spec_json);
    if (!request || service.spec.labels.contains(kInPlaceLabel) ||
        service.storage.origin != host.id ||
        !request->pin.applies_to(platform_text(host.engine.os, host.engine.architecture)))
      continue;
    if (std::ranges::count(source.parts.front().images, request->pin.key) != 0 ||
        (!is_stopped(service.spec) && may_run_on(service.spec, host)))
      out.push_back(*request);
  }
  return out;
}

/// For each project of a unit: the items that go back together with it.
Json members_json(const HostUnit& unit) {
  Json out = Json::object();
  for (const std::vector<StorageItem>& part : unit.parts())
    for (const auto& [name, project] : unit.projects)
      if (std::ranges::count(part, unit.definition(name)) != 0)
        for (const StorageItem& item : part) out[name].push_back(item.name);
  return out;
}

Backup::Entry service_entry_of(const ServiceDoc& service) {
  return {service_key(service.name), {}, to_json(service)};
}

}  // namespace

class RestoreSteps::Impl {
 public:
  Impl(Loop& loop, Cluster& cluster)
      : loop_(loop), cluster_(cluster), idle_(loop, [this] { forget(); }) {}

  void take(const std::string& name, const Reply& reply, const RestoreRecord& record,
            const std::string& folder) {
    using Step = Status (Impl::*)(const Call&);
    static const std::map<std::string, Step> kSteps = {
        {"read", &Impl::read},         {"plan", &Impl::survey},     {"export", &Impl::into},
        {"download", &Impl::download}, {"replace", &Impl::replace}, {"define", &Impl::define}};
    idle_.start(kRestoreIdle);
    if (name == "record") return write(reply, record);
    if (name == "cancel") return cancel(reply, record);
    if (!kSteps.contains(name)) return reply(fail(ErrorCode::kNotFound, "page not found"));
    const auto source = source_of(record);
    const Status begun =
        source ? (this->*kSteps.at(name))({reply, record, *source, folder}) : fail(source.error());
    if (!begun) answer_done(reply, begun);
  }

 private:
  using Phase = RestoreRecord::Phase;
  using Source = std::shared_ptr<const RestoreSource>;
  /// A step that succeeds answers it.
  struct Call {
    const Reply& reply;
    const RestoreRecord& record;
    Source source;
    std::string folder = {};
  };
  struct Reading {
    ResticRun run;
    Result<Source> source = fail(ErrorCode::kUnavailable, "Reading the snapshot");
  };

  void forget() {
    if (!may_snapshot(cluster_, {})) return idle_.start(kRestoreIdle);
    readings_.clear();
    downloads_.clear();
    removals_.clear();
  }

  [[nodiscard]] Result<Repository> repository() const {
    if (readings_.size() >= kMaxOpenRestores || downloads_.size() >= kMaxOpenRestores)
      return fail(ErrorCode::kTooLarge,
                  "this host has " + std::to_string(kMaxOpenRestores) +
                      " snapshots open. Finish their restores, and wait 5 minutes");
    const auto setting = snapshot_setting(cluster_);
    if (!setting) return fail(setting.error());
    return setting->repository;
  }

  /// It holds secrets, so each agent reads it by itself, and no client sees it.
  Result<Source> source_of(const RestoreRecord& record) {
    const std::string script = source_script(record);
    if (!readings_.contains(script)) {
      const auto from = repository();
      if (!from) return fail(from.error());
      Reading& reading = readings_[script];
      reading.run = ResticRun(
          loop_, cluster_, *from, {.script = script, .impatient = true},
          [&reading, parts = record.parts.size()](const Result<std::string>& output) {
            auto source = output ? source_from(*output, parts) : fail(output.error().message);
            reading.source =
                source ? Result<Source>(std::make_shared<const RestoreSource>(std::move(*source)))
                       : fail(source.error());
          });
    }
    Result<Source> source = readings_.at(script).source;
    if (!source && source.error().code != ErrorCode::kUnavailable) readings_.erase(script);
    if (!source || record.spared.empty()) return source;
    return std::make_shared<const RestoreSource>((*source)->without_spared(record));
  }

  [[nodiscard]] RestoreRecord latest_of(const std::string& project) const {
    return restore_records(cluster_)[project];
  }

  static Error overtaken(const RestoreRecord& record) {
    return {ErrorCode::kConflict,
            "another command has taken over the restore of " + record.project};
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
      if (const auto unit = host_unit_in(service.spec.labels)) members = members_json(*unit);
      if (!is_stopped(service.spec)) running.push_back(name);
    }
    Json items = Json::array();
    for (size_t i = 0; i < call.source->parts.size(); ++i)
      for (const DataTree& tree : call.source->parts[i].trees)
        items.push_back({{"from", call.record.parts[i].from},
                         {"name", tree.item.name},
                         {"live", tree.live},
                         {"writes", !call.source->only_reads(tree.item)}});
    call.reply(Json{{"services", services},
                    {"items", items},
                    {"running", running},
                    {"members", members},
                    {"same_images", has_images_of(*call.source, *site)},
                    {"decisions", decisions_about(*call.source, *site)},
                    {"projects", call.source->projects}});
    return {};
  }

  Status survey(const Call& call) {
    StorageQuestion question;
    for (const PartContents& part : call.source->parts)
      question.items.insert(question.items.end(), part.read_only.begin(), part.read_only.end());
    if (question.items.empty()) return plan(call, {});
    surveys_[call.record.id] = std::make_unique<Survey>(
        loop_, cluster_, question,
        [this, reply = call.reply, record = call.record,
         source = call.source](const Survey::Outcome& found) {
          if (const Status planned = plan({reply, record, source}, found.answers); !planned)
            answer_done(reply, planned);
          surveys_.erase(std::string(record.id));
        });
    return {};
  }

  Status plan(const Call& call, const StorageSurvey& found) {
    auto site = restore_site(cluster_, call.record.project);
    if (site) site->survey = found;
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
    cluster_.restore(std::move(fitted->groundwork),
                     {.dry_run = true, .force = true, .replace = true},
                     [reply = call.reply, answer](const Result<std::string>& steps) {
                       steps ? reply(answer) : answer_done(reply, steps);
                     });
    return {};
  }

  /// Starts the download unless it runs, and forgets it once it has answered with its outcome.
  Status follow(const Call& call, const std::function<Status(RestoreDownload&)>& start) {
    const std::string& id = call.record.id;
    if (!downloads_.contains(id)) {
      const auto from = repository();
      if (!from) return fail(from.error());
      auto begun =
          std::make_shared<RestoreDownload>(loop_, cluster_, *from, call.record, call.source);
      if (Status started = start(*begun); !started) return started;
      downloads_[id] = std::move(begun);
    }
    const std::shared_ptr<RestoreDownload> job = downloads_.at(id);
    if (job->outcome()) {
      downloads_.erase(id);
      answer_done(call.reply, *job->outcome());
    } else {
      call.reply(Json{{"wait", job->progress()}, {"running", true}});
    }
    return {};
  }

  Status into(const Call& call) {
    if (!call.folder.starts_with('/'))
      return fail(ErrorCode::kInvalid, "folder: name an absolute path");
    return follow(call,
                  [&](RestoreDownload& job) { return job.start_into(call.folder), Status{}; });
  }

  Status download(const Call& call) {
    if (Status current = check_current(call.record, Phase::kDownloading, Phase::kReplacing);
        !current)
      return current;
    return follow(call, [&](RestoreDownload& job) -> Status {
      const auto site = restore_site(cluster_, call.record.project);
      const auto fitted =
          site ? fit_definitions(call.record, *call.source, *site) : fail(site.error());
      if (!fitted) return fail(fitted.error());
      // Its anonymous volumes are deleted once it has ended, and the restored ones have their
      // names.
      for (const TaskRecord& task : cluster_.tasks())
        if (const std::string& name = task.slot.service;
            task.state == TaskState::kRunning && call.source->definitions.services.contains(name) &&
            !site->definitions.services.contains(name))
          return fail(ErrorCode::kUnavailable, "the removed " + name + " is still stopping");
      job.start(images_for(*std::ranges::find(fitted->nodes, site->self, &NodeView::id), *fitted,
                           *call.source));
      return {};
    });
  }

  Status replace(const Call& call) {
    if (Status current = check_current(call.record, Phase::kReplacing, Phase::kReplacing); !current)
      return current;
    std::vector<StorageItem> items;
    for (const DataTree& tree : trees_for(cluster_.self(), call.record, *call.source))
      items.push_back(tree.item);
    if (items.empty()) return answer_done(call.reply, Status{}), Status{};
    cluster_.storage()->copies().replace(call.record.id, std::move(items),
                                         [reply = call.reply, node = cluster_.backup().node](
                                             const Result<std::vector<KeptCopy>>& kept) {
                                           if (!kept) return answer_done(reply, kept);
                                           Json names = Json::array();
                                           for (const KeptCopy& copy : *kept)
                                             names.push_back(copy.name());
                                           reply(Json{{"kept", names}, {"node", node}});
                                         });
    return {};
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

  /// Answers whether the data was `replaced`. If not, it never will be by this attempt.
  void cancel(const Reply& reply, const RestoreRecord& record) {
    downloads_.erase(record.id);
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

  Loop& loop_;
  Cluster& cluster_;
  Timer idle_;
  std::map<std::string, Reading> readings_;                            ///< by script
  std::map<std::string, std::shared_ptr<RestoreDownload>> downloads_;  ///< by attempt
  std::map<std::string, std::unique_ptr<Survey>> surveys_;             ///< by attempt
  std::map<std::string, ResticRun> removals_;                          ///< by project
};

RestoreSteps::RestoreSteps(Loop& loop, Cluster& cluster)
    : impl_(std::make_unique<Impl>(loop, cluster)) {}

RestoreSteps::~RestoreSteps() = default;

void RestoreSteps::take(const std::string& name, const RestoreRecord& record,
                        const std::string& folder, const Reply& reply) {
  impl_->take(name, reply, record, folder);
}

}  // namespace kith
