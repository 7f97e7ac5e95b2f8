#include "cli/snapshots/restore_command.h"

#include <algorithm>
#include <filesystem>

#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "base/time_text.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/snapshots/restore_choice.h"
#include "cli/snapshots/restore_into.h"
#include "cli/snapshots/restore_time.h"
#include "cli/terminal.h"
#include "cluster/host_calls.h"
#include "io/loop.h"
#include "snapshots/definitions.h"
#include "snapshots/restore_plan.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

class RestoreCommand {
 public:
  RestoreCommand(const AgentClient& agent, const SnapshotRestoreChoice& choice)
      : agent_(agent),
        choice_(choice),
        catalog_(agent, std::chrono::seconds(choice.timeout_s), choice.second) {}

  int run() {
    if (const Status planned = prepare(); !planned) return fail_with(planned.error());
    if (choice_.dry_run) print("Nothing was restored: this was a dry run.\n");
    if (restores_.empty() || choice_.dry_run) return failed_.empty() ? 0 : 1;
    if (Status begun = begin(); !begun)
      return begun.error().message.empty() ? 1 : fail_with(begun.error());
    if (choice_.detach) return failed_.empty() ? 0 : 1;
    explain_interrupt(restores_.front());
    if (Status known = follow_operations(agent_, restores_); !known)
      return fail_with(known.error());
    bool whole = true;
    for (const Operation& restore : restores_) {
      if (report_restore(client_, restore)) continue;
      whole = false;
      // The command would not repeat one that has come to its end.
      if (restore.state != Operation::State::kFinished) failed_.insert(restore.project);
    }
    whole = whole && failed_.empty();
    if (text_at(catalog_.state, "snapshots") == "unconfirmed")
      print(
          "This cluster takes no snapshots yet. Once the old one is gone for good, run `kith "
          "snapshot resume`.\n");
    else if (whole && !choice_.snapshot.empty() && choice_.path.empty() &&
             !restores_.front().restore.record.from_points())
      print("Any later snapshot still counts as the latest, until you run `kith snapshot create " +
            choice_.project + "`.\n");
    std::vector<std::string> names(failed_.begin(), failed_.end());
    for (std::string& name : names) name = client_.subject(name).text();
    if (!names.empty() && choice_.all)
      fail_with(listed(names) + " could not be restored. Run the command again");
    return whole ? 0 : 1;
  }

 private:
  /// Unless an earlier command has. A failure without a message was reported already.
  Status begin() {
    if (!restores_.front().id.empty()) return {};
    if (!confirm(
            !client_.member.empty() ? "The data that this replaces is kept. Continue?"
            : choice_.path.empty()
                ? "Services stop after the download. Replaced data and files are kept. Continue?"
                : "If that path exists, it is replaced and kept, and the services restart. "
                  "Continue?",
            choice_.yes))
      return fail("");
    for (const Operation& restore : restores_) pull_private_images(client_, restore.restore.record);
    const std::string batch = restores_.size() == 1 ? "" : restores_.front().restore.record.id;
    for (Operation& restore : restores_) {
      restore.restore.batch = batch;
      for (const auto& [project, provider] : providers_)
        if (project == restore.project) restore.restore.providers.push_back(provider);
    }
    return submit_operations(agent_, restores_);
  }

  /// The other projects go on, except those that need its data.
  void give_up(const std::string& project, const std::string& why) {
    fail_with(why);
    failed_.insert(project);
  }

  void drop_dependents() {
    for (size_t before = 0; std::exchange(before, failed_.size()) != failed_.size();)
      for (const auto& [project, provider] : providers_)
        if (failed_.contains(provider) && !failed_.contains(project))
          give_up(project, project + " needs data of " + provider + ", which was not restored");
    std::erase_if(restores_, [&](const Operation& one) { return failed_.contains(one.project); });
  }

  /// The command was repeated, so it only follows.
  bool finds_running(const std::string& project) {
    if (choice_.dry_run || !choice_.into.empty() || !choice_.at.empty()) return false;
    for (Operation& one : live_operations(agent_, choice_.all ? "" : project))
      if (const RestoreRecord& record = one.restore.record;
          one.kind == Operation::Kind::kRestore && one.state == Operation::State::kRunning &&
          (choice_.snapshot.empty() || choice_.snapshot == record.snapshot) &&
          (!choice_.second || record.second) &&
          (client_.member.empty() || record.member.empty() || client_.member == record.member) &&
          (record.undoes.empty() ? !choice_.undo && choice_.path == record.path : choice_.undo) &&
          !has_ended(agent_, one)) {
        print("Following " + one.title() + " that an earlier command has begun on " +
              one.owner_name + "\n");
        restores_.push_back(std::move(one));
      }
    return !restores_.empty();
  }

  /// A removed project is not among its host's until its restore has come far enough.
  void name_restored_project(std::string& project) {
    const std::string member = client_.member;
    const std::string unit = catalog_.name_by_restore(project);
    if (choice_.undo || choice_.abandon || unfinished(unit))
      project = unit;
    else
      client_.member = member;
  }

  /// Leaves `restores_` empty if nothing more is to be done.
  Status prepare() {
    for (const std::string& pair : choice_.hosts) {
      const size_t mark = pair.find('=');
      if (mark == 0 || mark >= pair.size() - 1)
        return fail("--host " + pair + ": write OLD=NEW, such as nas=nuc");
      renames_[pair.substr(0, mark)] = pair.substr(mark + 1);
    }
    const auto at =
        choice_.at.empty() ? WallTime{} : parse_restore_time(choice_.at, read_now().wall);
    if (!at) return fail(at.error());
    auto project = catalog_.name_project(choice_.all ? kClusterProject : choice_.project);
    if (!project) return fail("name a project, or add --all. " + project.error().message);
    if (Status known = catalog_.read_state(); !known) return known;
    if (!choice_.all) name_restored_project(*project);
    if (choice_.abandon) return abandon_restore(client_, *project);
    if (const RestoreRecord begun = latest_record(*project);
        choice_.second && !begun.second && begun.phase == RestoreRecord::Phase::kDownloading &&
        choice_.into.empty())
      return fail("a restore of " + begun.subject().text() + " from " +
                  (begun.from_points() ? "a restore point" : "the first repository") +
                  " is unfinished. Give it up with `kith snapshot restore " + begun.subject().name +
                  " --abandon` first");
    if (finds_running(*project)) return {};
    // A restore on another host may have ended, with its last record still on the way.
    await_late_news([&] { return !catalog_.read_state() || !any_unfinished(*project); });
    if (choice_.undo) return plan_undo(*project);
    if (!choice_.second && choice_.snapshot.empty() && choice_.at.empty() &&
        !wanted_snapshot(*project).empty())
      catalog_.second = latest_record(*project).second;
    // An unfinished restore names its restore point as a snapshot.
    if (const std::string id = choice_.all ? "" : wanted_snapshot(*project);
        !choice_.at.empty() || id.starts_with(kPointIdPrefix))
      return plan_by_time(*project, choice_.at.empty()
                                        ? WallTime{std::atoll(id.c_str() + kPointIdPrefix.size())}
                                        : *at);
    if (Status open = open_repository(); !open) return open;
    if (text_at(catalog_.state, "snapshots") == "off" && !choice_.all)
      return fail(
          "snapshots are not set up. Add --at 10m for a restore point, or run `kith snapshot setup "
          "--env-file FILE`");
    if (Status read = catalog_.read_snapshots(); !read) return read;
    if (!choice_.all) project = catalog_.name_by_snapshots(*project, choice_.snapshot);
    if (!project) return fail(project.error());
    const auto projects = choice_.all ? lacking_projects() : std::vector{*project};
    if (!projects) return fail(projects.error());
    std::map<std::string, Json> chosen;
    for (const std::string& name : *projects) {
      const auto snapshot =
          catalog_.choose_good(name, wanted_snapshot(name), !choice_.path.empty());
      if (snapshot && !(choice_.into + choice_.path).empty()) return take_part(*snapshot);
      if (const Status read = snapshot ? read_items(*snapshot) : fail(snapshot.error()))
        chosen[name] = *snapshot;
      else
        give_up(name, read.error().message);
    }
    if (Status known = chosen.empty() ? Status{} : check_kept(); !known) return known;
    for (const auto& [name, snapshot] : chosen)
      if (const Status planned = plan(name, snapshot); !planned)
        give_up(name, planned.error().message);
    drop_dependents();
    return {};
  }

  Status plan_by_time(std::string project, WallTime at) {
    if (Status open = open_repository(); !open) return open;
    const auto chosen =
        choose_by_time(catalog_, project, at, !choice_.path.empty(), choice_.at.empty());
    if (!chosen) return fail(chosen.error());
    if (!(choice_.into + choice_.path).empty()) return take_part(*chosen);
    Status done = read_items(*chosen);
    if (done) done = check_kept();
    return done ? plan(project, *chosen) : done;
  }

  [[nodiscard]] Status check_kept() const {
    for (const std::string& name : kept_)
      if (std::ranges::count(items_, name, &SnapshotItem::name) == 0 && !mounted_.contains(name))
        return fail("--keep " + name +
                    ": the snapshot has no such data. Name a volume or an absolute path, as "
                    "--dry-run lists them");
    return {};
  }

  Status read_items(const Json& snapshot) {
    const RestoreRecord record = attempt_at(snapshot);
    const auto read = client_.step("read", client_.reader, record);
    const auto others = read ? catalog_.neighbours_in(*read, record.snapshot) : fail(read.error());
    if (!others) return fail(others.error());
    of_neighbours_ = *others;
    for (const auto& member : field(*read, {"members"}).items())
      for (const std::string& name : strings_in(member.value())) mounted_[name] = record.project;
    for (const Json& item : field(*read, {"items"}))
      items_.push_back({record.project, text_at(item, "from"), text_at(item, "name"),
                        field(item, {"writes"}) == true, field(item, {"live"}) == true});
    for (const SnapshotItem& item : items_)
      if (choice_.for_update && client_.member.empty() && !item.writes) kept_.insert(item.name);
    find_kept_in_rests(record);
    return {};
  }

  /// The snapshot knows a path in the rest of a parent folder by its name in that.
  void find_kept_in_rests(const RestoreRecord& record) {
    for (const std::string& name : choice_.keep) {
      const auto holds_it = [&](const SnapshotItem& item) {
        return item.project == record.project && on_disk(item.name) != item.name &&
               path_within(name, on_disk(item.name));
      };
      if (std::ranges::none_of(items_, holds_it)) continue;
      const std::string path = text_at(catalog_.locate(record, name).value_or(Json()), "path");
      if (on_disk(path) == path) continue;
      kept_.erase(name);
      mounted_[*kept_.insert(path).first] = record.project;
    }
  }

  Status plan(const std::string& project, const Json& snapshot) {
    RestoreRecord wanted = new_attempt(snapshot);
    wanted.kept = of_neighbours_;
    wanted.kept.insert(kept_.begin(), kept_.end());
    if (const RestoreRecord earlier = latest_record(project);
        unfinished(project) && earlier.snapshot == wanted.snapshot &&
        (wanted.kept.empty() || wanted.kept == earlier.kept)) {
      wanted.kept = earlier.kept;
      // Before the start, the data that another project was to bring may not have come.
      if (earlier.phase == RestoreRecord::Phase::kStarting) wanted.spared = earlier.spared;
    }
    for (const SnapshotItem& item : items_) {
      if (item.project != project) continue;
      const SnapshotItem provider = provider_of(item, items_);
      const bool shared = provider.project != project;
      if (shared && item.consistent() && !provider.consistent() && !wanted.kept.contains(item.name))
        return fail(project + " needs its own copy of " + item.name + ", which is inside " +
                    provider.name + " of " + provider.project +
                    ". Once that is restored, stop it and run `" + wanted.command() + "`");
      if (shared) providers_.emplace(project, provider.project);
      if (shared || wanted.kept.contains(item.name)) wanted.spared.insert(item.name);
    }
    for (const std::string& name : wanted.kept)
      if (mounted_.contains(name) && mounted_.at(name) == project) wanted.spared.insert(name);
    return add_restore(wanted, text_at(snapshot, "time"));
  }

  Status open_repository() {
    if (SnapshotSetup setup = choice_.setup; !setup.env_file.empty()) {
      if (const std::string state = text_at(catalog_.state, "snapshots");
          state != "off" && state != "unconfirmed")
        return fail(
            "this cluster has a repository already. Leave out --env-file, add --second for the "
            "second repository, or change the repository "
            "with `kith snapshot setup`");
      setup.existing = true;
      if (set_up_snapshots(agent_, setup) != 0) return fail("nothing was restored");
      if (Status known = catalog_.read_state(); !known) return known;
    }
    return {};
  }

  [[nodiscard]] RestoreRecord latest_record(const std::string& project) const {
    return restore_record_from_json(dump(field(catalog_.state, {"restores", project.c_str()})))
        .value_or(RestoreRecord{project});
  }

  [[nodiscard]] bool unfinished(const std::string& project) const {
    return latest_record(project).phase != RestoreRecord::Phase::kOver;
  }

  /// With --all, of any project.
  [[nodiscard]] bool any_unfinished(const std::string& project) const {
    if (!choice_.all) return unfinished(project);
    return std::ranges::any_of(field(catalog_.state, {"restores"}), [&](const Json& record) {
      return unfinished(text_at(record, "project"));
    });
  }

  /// Empty: the latest good one.
  [[nodiscard]] std::string wanted_snapshot(const std::string& project) const {
    const bool continues = choice_.snapshot.empty() && choice_.into.empty() &&
                           (latest_record(project).member.empty() ||
                            latest_record(project).member == client_.member) &&
                           (!choice_.second || latest_record(project).second) &&
                           unfinished(project) && latest_record(project).undoes.empty() &&
                           latest_record(project).path.empty() == choice_.path.empty();
    return continues ? latest_record(project).snapshot : choice_.snapshot;
  }

  [[nodiscard]] RestoreRecord new_attempt(const Json& snapshot) const {
    RestoreRecord out = attempt_at(snapshot);
    out.renames =
        renames_.empty() && unfinished(out.project) ? latest_record(out.project).renames : renames_;
    out.needs_images = !choice_.ignore_missing_images;
    out.skips = choice_.skip_damaged;
    out.member = client_.member;
    return out;
  }

  /// Those that the cluster of the newest snapshot had, and this one has not.
  [[nodiscard]] Result<std::vector<std::string>> lacking_projects() const {
    std::set<std::string> stored;
    Json newest;
    for (const Json& one : catalog_.snapshots)
      if (field(one, {"good"}) == true) stored.insert(text_at(newest = one, "project"));
    if (stored.empty()) return fail("the repository has no good snapshot");
    const auto read = client_.step("read", client_.reader, attempt_at(newest));
    if (!read) return fail(read.error());
    std::vector<std::string> out;
    for (const std::string& name : strings_in(field(*read, {"projects"}))) {
      const auto services = project_services(agent_, name);
      if (!services) return fail(services.error());
      if (stored.erase(name) == 0)
        print_err("warning: %s has no good snapshot, and is not restored\n", name.c_str());
      else if (!services->empty() && !unfinished(name))
        print(client_.subject(name).text() +
              " has services here, and stays as it is. Name it to restore it.\n");
      else
        out.push_back(name);
    }
    for (const std::string& name : stored)
      print(client_.subject(name).text() +
            " was gone by the newest snapshot. Name it to restore it.\n");
    return out;
  }

  /// --path, --into or both.
  Status take_part(const Json& snapshot) {
    RestoreRecord record = new_attempt(snapshot);
    const std::string taken = text_at(snapshot, "time");
    if (Status read = read_items(snapshot); !read) return read;
    if (Status known = check_kept(); !known) return known;
    record.spared = of_neighbours_;
    record.spared.insert(kept_.begin(), kept_.end());
    const auto rest = client_.step("read", client_.reader, record);
    if (!rest) return fail(rest.error());
    int64_t bytes = count_at(*rest, "image_bytes");
    int64_t files = 0;
    for (const Json& item : field(*rest, {"items"}))
      if (!record.spared.contains(text_at(item, "name")))
        bytes += count_at(item, "bytes"), files += count_at(item, "files");
    if (!choice_.path.empty()) {
      const auto found = catalog_.locate(record, choice_.path);
      if (!found) return fail(found.error());
      record.path = text_at(*found, "path");
      record.spared.clear();
      bytes = count_at(*found, "bytes");
      files = count_at(*found, "files");
    }
    if (!choice_.into.empty())
      return restore_into(client_, record, choice_.into, bytes, files, taken);
    return add_restore(record, taken);
  }

  /// The record of what is undone, from the host that has kept its data.
  [[nodiscard]] Result<RestoreRecord> undo_of(const RestoreRecord& latest) const {
    if (unfinished(latest.project) && !latest.undoes.empty()) return latest;
    if (latest.holds())
      return fail("the restore of " + latest.subject().text() + " is unfinished. Run `" +
                  latest.command() + "` first, or add --abandon to that");
    if (part_host(latest).empty())
      return fail(client_.subject(latest.project).text() + " has no restore to undo." +
                  catalog_.near_name(client_.subject(latest.project).name));
    const auto answer = client_.step("last", part_host(latest), latest);
    if (!answer)
      if (const auto node = ask_json(agent_, "/nodes/" + part_host(latest));
          node && field(*node, {"Status", "State"}) != "ready")
        return fail("the data that the last restore replaced is on " +
                    text_at(field(*node, {"Description"}), "Hostname") +
                    ", which is down. Start that host, or restore a snapshot instead");
    auto last = answer ? restore_record_from_json(dump(*answer)) : fail(answer.error());
    if (last) last->undoes = last->id;
    return last;
  }

  Status plan_undo(const std::string& project) {
    const auto last = undo_of(latest_record(project));
    if (!last) return fail(last.error());
    const RestoreRecord wanted{.project = project,
                               .id = attempt_at({{"id", last->snapshot}}).id,
                               .snapshot = last->snapshot,
                               .parts = last->parts,
                               .spared = last->spared,
                               .needs_images = !choice_.ignore_missing_images,
                               .kept = last->kept,
                               .path = last->path,
                               .undoes = last->undoes,
                               .member = last->member,
                               .of_host = last->of_host,
                               .second = last->second};
    const auto read = client_.step("read", part_host(wanted), wanted);
    if (!read) return fail(read.error());
    const auto others = client_.member == last->member
                            ? std::set<std::string>{}
                            : catalog_.neighbours_in(*read, last->snapshot);
    if (!others) return fail(others.error());
    if (!others->empty() &&
        (!last->member.empty() || others->size() == field(*read, {"items"}).size()))
      return fail("the last restore on " + Subject::of_unit(project).text() + " was not of " +
                  client_.member + ". `kith snapshot restore " + last->subject().name +
                  " --undo` undoes it");
    client_.member = last->member;
    client_.reader = part_host(wanted);
    return add_restore(wanted, rfc3339(last->written));
  }

  static std::string part_host(const RestoreRecord& record) {
    for (const RestorePart& part : record.parts)
      if (!part.host.empty()) return part.host;
    return {};
  }

  Status add_restore(const RestoreRecord& wanted, const std::string& taken) {
    if (choice_.for_update && choice_.dry_run)
      for (const Operation& one : live_operations(agent_, wanted.project))
        if (one.kind == Operation::Kind::kUpdate) client_.within = one.id;
    auto planned = plan_restore_of(client_, latest_record(wanted.project), wanted, taken);
    if (!planned) return fail(planned.error());
    if (wanted.undoes.empty()) planned->restore.taken = parse_time(taken, {}).value_or(WallTime{});
    restores_.push_back(std::move(*planned));
    return {};
  }

  const AgentClient& agent_;
  const SnapshotRestoreChoice& choice_;
  SnapshotCatalog catalog_;
  RestoreClient& client_ = catalog_.client;
  std::map<std::string, std::string> renames_;
  std::vector<SnapshotItem> items_;
  std::set<std::string> kept_{choice_.keep.begin(), choice_.keep.end()};
  std::set<std::string> of_neighbours_;  ///< the items of a unit's other projects
  /// What the projects of a unit mount, which may lie inside an item, and that unit.
  std::map<std::string, std::string> mounted_;
  std::set<std::pair<std::string, std::string>>
      providers_;  ///< a project, and one that brings its data
  std::vector<Operation> restores_;
  std::set<std::string> failed_;
};

}  // namespace

int restore_snapshot(const AgentClient& agent, const SnapshotRestoreChoice& choice) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  std::error_code unknown;
  const std::string folder = std::filesystem::current_path(unknown).string();
  const int status = RestoreCommand(agent, choice).run();
  // There, Compose would start a second project on the replaced data.
  if (!folder.empty() && !std::filesystem::equivalent(folder, ".", unknown))
    print_err("warning: your shell is still in the folder that was replaced. Run `cd %s`\n",
              shell_word(folder).c_str());
  return status;
}

}  // namespace kith
