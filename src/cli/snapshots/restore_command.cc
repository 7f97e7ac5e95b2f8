#include "cli/snapshots/restore_command.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <random>

#include "base/json_path.h"
#include "base/listed.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/snapshots/restore_project.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "snapshots/definitions.h"
#include "snapshots/restore_plan.h"

namespace kith {
namespace {

/// Its absolute path. It will hold secrets, so a new one is private.
Result<std::string> empty_folder(const std::string& name) {
  namespace fs = std::filesystem;
  if (::mkdir(name.c_str(), 0700) != 0 && errno != EEXIST)
    return fail("--into " + name + ": " + std::strerror(errno));
  std::error_code failed;
  const fs::path path = fs::canonical(name, failed);
  if (failed || !fs::is_directory(path, failed) || !fs::is_empty(path, failed))
    return fail("--into " + name + ": is not an empty folder. Name a new one");
  return path.string();
}

class RestoreCommand {
 public:
  RestoreCommand(const AgentClient& agent, const SnapshotRestoreChoice& choice)
      : agent_(agent), choice_(choice), client_{agent, std::chrono::seconds(choice.timeout_s)} {}

  int run() {
    if (const Status planned = prepare(); !planned) return fail_with(planned.error());
    if (choice_.dry_run) print("Nothing was restored: this was a dry run.\n");
    if (restores_.empty() || choice_.dry_run) return failed_.empty() ? 0 : 1;
    if (Status begun = begin(); !begun)
      return begun.error().message.empty() ? 1 : fail_with(begun.error());
    explain_interrupt(restores_.front());
    if (Status known = follow_operations(agent_, restores_); !known)
      return fail_with(known.error());
    for (const Operation& restore : restores_)
      if (!report_restore(client_, restore)) failed_.insert(restore.project);
    if (text_at(state_, "snapshots") == "unconfirmed")
      print(
          "This cluster takes no snapshots yet. Once the old one is gone for good, run `kith "
          "snapshot resume`.\n");
    else if (failed_.empty() && !choice_.snapshot.empty())
      print("Any later snapshot still counts as the latest, until you run `kith snapshot create " +
            choice_.project + "`.\n");
    if (!failed_.empty() && choice_.all)
      fail_with(listed({failed_.begin(), failed_.end()}) +
                " could not be restored. Run the command again");
    return failed_.empty() ? 0 : 1;
  }

 private:
  /// Unless an earlier command has. A failure without a message was reported already.
  Status begin() {
    if (!restores_.front().id.empty()) return {};
    if (!confirm("Services stop after the download. Replaced data and files are kept. Continue?",
                 choice_.yes))
      return fail("");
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
    if (choice_.dry_run || !choice_.into.empty()) return false;
    for (Operation& one : live_operations(agent_, choice_.all ? "" : project))
      if (one.kind == Operation::Kind::kRestore && one.state == Operation::State::kRunning &&
          (choice_.snapshot.empty() || choice_.snapshot == one.restore.record.snapshot)) {
        print("Following " + one.title() + " that an earlier command has begun on " +
              one.owner_name + "\n");
        restores_.push_back(std::move(one));
      }
    return !restores_.empty();
  }

  /// Leaves `restores_` empty if nothing more is to be done.
  Status prepare() {
    for (const std::string& pair : choice_.hosts) {
      const size_t mark = pair.find('=');
      if (mark == 0 || mark >= pair.size() - 1)
        return fail("--host " + pair + ": write OLD=NEW, such as nas=nuc");
      renames_[pair.substr(0, mark)] = pair.substr(mark + 1);
    }
    StackChoice here;
    here.name = choice_.all ? kClusterProject : choice_.project;
    auto project = project_name(agent_, here);
    if (!project) return fail("name a project, or add --all. " + project.error().message);
    if (std::string unit = unit_or_project(agent_, *project); unit != *project)
      member_ = std::exchange(*project, std::move(unit));
    if (Status known = read_state(); !known) return known;
    if (choice_.abandon) return abandon_restore(client_, *project);
    if (finds_running(*project)) return {};
    if (Status open = open_repository(); !open) return open;
    const auto projects = choice_.all ? lacking_projects() : std::vector{*project};
    if (!projects) return fail(projects.error());
    std::map<std::string, Json> chosen;
    for (const std::string& name : *projects) {
      const auto snapshot = choose_snapshot(name);
      if (snapshot && !choice_.into.empty()) return write_folder(*snapshot);
      if (const Status read = snapshot ? read_items(*snapshot) : fail(snapshot.error()))
        chosen[name] = *snapshot;
      else
        give_up(name, read.error().message);
    }
    for (const std::string& name : choice_.keep)
      if (!chosen.empty() && std::ranges::count(items_, name, &SnapshotItem::name) == 0)
        return fail("--keep " + name +
                    ": the snapshot has no such data. Name a volume or an absolute path, as "
                    "--dry-run lists them");
    for (const auto& [name, snapshot] : chosen)
      if (const Status planned = plan(name, snapshot); !planned)
        give_up(name, planned.error().message);
    drop_dependents();
    return {};
  }

  Status read_items(const Json& snapshot) {
    const RestoreRecord record = attempt_at(snapshot);
    const auto read = client_.step("read", client_.reader, record);
    if (!read) return fail(read.error());
    for (const Json& item : field(*read, {"items"}))
      items_.push_back({record.project, text_at(item, "from"), text_at(item, "name"),
                        field(item, {"writes"}) == true, field(item, {"live"}) == true});
    if (member_.empty()) return {};
    const std::vector<std::string> own = strings_in(field(*read, {"members", member_.c_str()}));
    if (own.empty())
      return fail("snapshot " + record.snapshot + " is from before " + member_ +
                  " was protected. `kith snapshot ls` lists the others");
    for (const SnapshotItem& item : items_)
      if (std::ranges::count(own, item.name) == 0) of_neighbours_.insert(item.name);
    return {};
  }

  Status plan(const std::string& project, const Json& snapshot) {
    RestoreRecord wanted = attempt_at(snapshot);
    wanted.needs_images = !choice_.ignore_missing_images;
    wanted.kept = of_neighbours_;
    wanted.kept.insert(choice_.keep.begin(), choice_.keep.end());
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
    auto planned =
        plan_restore_of(client_, latest_record(project), wanted, text_at(snapshot, "time"));
    if (!planned) return fail(planned.error());
    restores_.push_back(std::move(*planned));
    return {};
  }

  Status read_state() {
    auto state = ask_json(agent_, "/kith/v1/restores");
    if (!state && unknown_route(state.error()))
      return fail(
          "this host's agent is too old to restore a snapshot. Upgrade it with `kith install`");
    if (!state) return fail(state.error());
    state_ = std::move(*state);
    client_.reader = text_at(state_, "reader");
    return {};
  }

  Status open_repository() {
    if (SnapshotSetup setup = choice_.setup; !setup.env_file.empty()) {
      if (const std::string state = text_at(state_, "snapshots");
          state != "off" && state != "unconfirmed")
        return fail(
            "this cluster has a repository already. Leave out --env-file, or change the repository "
            "with `kith snapshot setup`");
      setup.existing = true;
      if (set_up_snapshots(agent_, setup) != 0) return fail("nothing was restored");
      if (Status known = read_state(); !known) return known;
    }
    const auto body = agent_.ask("GET", "/kith/v1/snapshots?all=1", {},
                                 std::max(client_.patience, AgentClient::kPatience));
    if (!body) return fail(body.error());
    snapshots_ = Json::parse(*body, nullptr, false);
    return snapshots_.is_array() ? Status{}
                                 : fail("the agent's list of snapshots is not a JSON list");
  }

  [[nodiscard]] RestoreRecord latest_record(const std::string& project) const {
    return restore_record_from_json(dump(field(state_, {"restores", project.c_str()})))
        .value_or(RestoreRecord{project});
  }

  [[nodiscard]] bool unfinished(const std::string& project) const {
    return latest_record(project).phase != RestoreRecord::Phase::kOver;
  }

  /// Another cluster may use the repository too, and have a project of that name.
  [[nodiscard]] Result<Json> choose_snapshot(const std::string& project) const {
    std::string id = choice_.snapshot;
    if (id.empty() && choice_.into.empty() && unfinished(project))
      id = latest_record(project).snapshot;
    if (id == "latest") id.clear();
    Json chosen;
    for (const Json& one : snapshots_) {
      if (text_at(one, "id") == project)
        return fail("name the project first: `kith snapshot restore " + text_at(one, "project") +
                    " " + project + "`");
      if (text_at(one, "project") != project) continue;
      if (id.empty() ? field(one, {"good"}) == true &&
                           (field(one, {"own"}) == true || field(chosen, {"own"}) != true)
                     : id == text_at(one, "id"))
        chosen = one;
    }
    if (id.empty() && field(chosen, {"gaps"}) == true)
      return fail("the latest snapshot of " + project +
                  " lacks something that was out of reach. `kith snapshot restore " + project +
                  " " + text_at(chosen, "id") +
                  "` shows what, and `kith snapshot ls` lists older ones");
    if (field(chosen, {"good"}) == true) return chosen;
    return fail((!chosen.is_null() ? "snapshot " + id + " is incomplete"
                 : id.empty()      ? "the repository has no good snapshot of " + project
                                   : "the repository has no snapshot " + id + " of " + project) +
                ". `kith snapshot ls` lists the good ones");
  }

  [[nodiscard]] RestoreRecord attempt_at(const Json& snapshot) const {
    RestoreRecord out{text_at(snapshot, "project")};
    out.snapshot = text_at(snapshot, "id");
    out.id = out.snapshot + "-" + std::to_string(std::random_device()());
    out.renames =
        renames_.empty() && unfinished(out.project) ? latest_record(out.project).renames : renames_;
    for (const Json& part : field(snapshot, {"parts"}))
      out.parts.push_back({text_at(part, "restic_id"), text_at(part, "node")});
    return out;
  }

  /// Those that the cluster of the newest snapshot had, and this one has not.
  [[nodiscard]] Result<std::vector<std::string>> lacking_projects() const {
    std::set<std::string> stored;
    Json newest;
    for (const Json& one : snapshots_)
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
        print(name + " has services here, and stays as it is. Name it to restore it.\n");
      else
        out.push_back(name);
    }
    for (const std::string& name : stored)
      print(name + " was gone by the newest snapshot. Name it to restore it.\n");
    return out;
  }

  [[nodiscard]] Status write_folder(const Json& snapshot) const {
    const auto folder = empty_folder(choice_.into);
    if (!folder) return fail(folder.error());
    const RestoreRecord record = attempt_at(snapshot);
    if (const auto done = client_.step("export", {}, record, "&folder=" + percent_encode(*folder));
        !done)
      return fail(done.error().message + ". " + *folder + " is incomplete");
    print(*folder + " has snapshot " + record.snapshot + " of " + record.project + ", from " +
          text_at(snapshot, "time") + ". It includes the project's secrets.\n");
    return {};
  }

  const AgentClient& agent_;
  const SnapshotRestoreChoice& choice_;
  RestoreClient client_;
  std::map<std::string, std::string> renames_;
  Json state_;
  Json snapshots_;  ///< oldest first
  std::vector<SnapshotItem> items_;
  std::string member_;                   ///< the one project of a unit that is to be restored
  std::set<std::string> of_neighbours_;  ///< the items of its other projects
  std::set<std::pair<std::string, std::string>>
      providers_;  ///< a project, and one that brings its data
  std::vector<Operation> restores_;
  std::set<std::string> failed_;
};

}  // namespace

int restore_snapshot(const AgentClient& agent, const SnapshotRestoreChoice& choice) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  return RestoreCommand(agent, choice).run();
}

}  // namespace kith
