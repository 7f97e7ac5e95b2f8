#include "cli/snapshots/restore_project.h"

#include <algorithm>
#include <thread>

#include "base/json_path.h"
#include "base/shell_word.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/down_command.h"
#include "cli/projects/lifecycle_commands.h"
#include "cli/projects/move_stack.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "io/loop.h"
#include "snapshots/definitions.h"

namespace kith {
namespace {

constexpr Duration kRestorePoll = std::chrono::milliseconds(250);
constexpr Duration kRestoreReport = std::chrono::seconds(4);

bool wants_tasks(const DeployedService& service) {
  const auto spec = parse_service_spec(dump(service.spec));
  return !spec || !is_stopped(*spec);
}

/// A job cannot be stopped, and a migration that hangs may be the reason for the restore.
Result<bool> remove_running_job(const AgentClient& agent, const DeployedService& job) {
  const auto tasks = unended_tasks(agent, job);
  if (!tasks) return fail(tasks.error());
  if (tasks->empty()) return false;
  print_err("Removing the running job %s\n", job.name.c_str());
  const auto removed = agent.ask("DELETE", "/services/" + job.id);
  return removed ? Result<bool>(true) : fail(removed.error());
}

void print_kept(const std::string& host, const std::vector<std::string>& kept) {
  if (kept.empty()) return;
  print("The replaced data is kept on " + host + " until you delete it:\n");
  for (const std::string& name : kept)
    print("  " + name + "\n    Read it there with `kith volume export " + shell_word(name) +
          "`, or delete it with `kith volume rm " + shell_word(name) + "`.\n");
  print("Each replaced project file is kept as FILE.kith-kept-ID.\n");
}

}  // namespace

Result<Json> RestoreClient::step(const std::string& name, const std::string& host,
                                 const RestoreRecord& record, const std::string& query) const {
  const std::string route = "/kith/v1/restores/" + name + "?node=" + host + query;
  std::string said;
  Instant said_at = read_now().mono;
  for (Duration waited{};; std::this_thread::sleep_for(kRestorePoll)) {
    const auto body =
        agent.ask("POST", route, to_json(record), std::max(patience, AgentClient::kPatience));
    if (!body) return fail(body.error());
    Json answer = Json::parse(*body, nullptr, false);
    if (!answer.is_object())
      return fail("the agent's answer to " + route + " is not a JSON object");
    if (!answer.contains("wait")) return answer;
    const std::string why = text_at(answer, "wait");
    // A download has time limits of its own.
    const bool running = answer.contains("running");
    if (!running) waited += kRestorePoll;
    if (waited > patience) return fail("at the timeout, " + why);
    if (why == said || read_now().mono - said_at < kRestoreReport) continue;
    print((running ? "" : "Waiting: ") + why + "\n");
    said = why;
    said_at = read_now().mono;
  }
}

Status ProjectRestore::enter(Phase phase) {
  RestoreRecord next = record_;
  next.phase = phase;
  ++next.serial;
  next.written = read_now().wall;
  const auto written = client_.step("record", {}, next);
  if (!written) return fail(written.error());
  record_ = std::move(next);
  return {};
}

std::set<std::string> ProjectRestore::hosts() const {
  std::set<std::string> out;
  for (const RestorePart& part : record_.parts)
    if (!part.host.empty()) out.insert(part.host);
  return out;
}

Result<std::map<std::string, bool>> ProjectRestore::added_services() const {
  const auto places = ask_places(client_.agent, record_.project, client_.reader);
  if (!places) return fail(places.error());
  std::map<std::string, bool> out;
  for (const Json& place : field(*places, {"services"}))
    if (const std::string name = text_at(place, "name"); std::ranges::count(services_, name) == 0)
      out[name] = !field(place, {"anonymous"}).empty();
  return out;
}

Status ProjectRestore::plan(const RestoreRecord& wanted, const std::string& taken) {
  const std::string subject = "snapshot " + wanted.snapshot + " of " + taken;
  const auto read = client_.step("read", client_.reader, wanted);
  if (!read) return fail(read.error());
  services_ = strings_in(field(*read, {"services"}));
  running_ = strings_in(field(*read, {"running"}));
  planned_ = wanted;
  planned_.decisions = read->value("decisions", uint64_t{0});
  // A deploy since then may be the reason for this command.
  if (record_.phase == Phase::kStarting && field(*read, {"same_images"}) == false)
    record_.phase = Phase::kOver;
  // It has run on the restored data since, so that must not be replaced again.
  if (record_.phase == Phase::kStarting && record_.continues_as(planned_)) {
    print(record_.project + " was started on " + subject +
          ". Only the final checks are left, and no data is replaced again. To restore it anew, "
          "run the command with --abandon first.\n");
    return {};
  }
  const auto answer = client_.step("plan", client_.reader, wanted);
  auto planned =
      answer ? restore_record_from_json(dump(field(*answer, {"record"}))) : fail(answer.error());
  const auto added = planned ? added_services() : fail(planned.error());
  if (!added) return fail(added.error());
  planned_ = std::move(*planned);
  promote_ = text_at(*answer, "promote");
  print(record_.project + " goes back to " + subject +
        (record_.continues_as(planned_) ? ", as an earlier command has begun:\n" : ":\n"));
  for (const auto& [name, anonymous] : *added)
    print("- service " + name +
          (anonymous ? " is taken down, and keeps its anonymous volumes\n" : "\n"));
  for (const std::string& line : strings_in(field(*answer, {"lines"}))) print(line + "\n");
  return {};
}

Status ProjectRestore::begin() {
  if (!promote_.empty()) {
    if (move_stack(client_.agent, record_.project, promote_, false) != 0)
      return fail("the standby " + promote_ + " has not taken over");
    ++planned_.decisions;
  }
  const ProjectRestore earlier = *this;
  planned_.serial = record_.serial;
  planned_.mixed = record_.holds();
  record_ = planned_;
  Status begun = enter(Phase::kDownloading);
  if (!begun)
    record_ = earlier.record_;
  else if (earlier.record_.phase != Phase::kOver)
    (void)earlier.cancel();
  return begun;
}

Status ProjectRestore::download() {
  record_.needs_images = planned_.needs_images;
  // A new record also ends any other command that still runs.
  Status begun = record_.continues_as(planned_) ? enter(record_.phase) : begin();
  if (!begun || record_.phase == Phase::kStarting) return begun;
  if (record_.phase == Phase::kDownloading) print("Downloading " + record_.project + "\n");
  return fetch();
}

Status ProjectRestore::fetch() const {
  for (const std::string& host : hosts())
    if (const auto done = client_.step("download", host, record_); !done) return fail(done.error());
  return {};
}

Status ProjectRestore::stop() {
  const auto project = DeployedProject::read(client_.agent, record_.project);
  if (!project) return fail(project.error());
  // Services in no stack have nothing to do with each other, so newer ones keep running.
  const bool whole = record_.project != kClusterProject;
  LifecycleChoice choice;
  for (const DeployedService& service : project->services) {
    if (!whole && std::ranges::count(services_, service.name) == 0) continue;
    if (!whole) choice.services.push_back(service.name);
    if (record_.phase == Phase::kDownloading && wants_tasks(service) && !service.is_job())
      record_.running.push_back(service.name);
  }
  if (Status held = enter(Phase::kStopping); !held) return held;
  // During a long download, a host removes the images again.
  if (Status there = fetch(); !there) return there;
  for (const DeployedService& service : project->services)
    if (service.is_job() && (whole || std::ranges::count(services_, service.name) != 0)) {
      const auto removed = remove_running_job(client_.agent, service);
      if (!removed) return fail(removed.error());
      if (!*removed) continue;
      std::erase(choice.services, service.name);
      removed_jobs_.push_back(service.name);
    }
  if (whole || !choice.services.empty())
    if (Status stopped = stop_project(client_.agent, record_.project, choice); !stopped)
      return stopped;
  return enter(Phase::kReplacing);
}

Status ProjectRestore::replace() {
  if (record_.phase == Phase::kStarting) return {};
  if (record_.phase != Phase::kReplacing)
    if (Status stopped = stop(); !stopped) return stopped;
  for (const std::string& host : hosts()) {
    const auto done = client_.step("replace", host, record_);
    // What an earlier command has staged does not survive a reboot.
    if (!done && record_.id != planned_.id && begin()) {
      print("Downloading again, because " + done.error().message + "\n");
      Status fetched = fetch();
      return fetched ? replace() : fetched;
    }
    if (!done) return fail(done.error());
    print_kept(text_at(*done, "node"), strings_in(field(*done, {"kept"})));
  }
  return {};
}

Status ProjectRestore::define() {
  if (record_.phase == Phase::kStarting) return {};
  const AgentClient& agent = client_.agent;
  const auto project = DeployedProject::read(agent, record_.project);
  const auto added = project ? added_services() : fail(project.error());
  if (!added) return fail(added.error());
  for (const DeployedService& service : project->services) {
    if (!added->contains(service.name)) continue;
    if (added->at(service.name)) {
      if (Status down = take_service_down(agent, service); !down) return down;
    } else if (const auto removed = agent.ask("DELETE", "/services/" + service.id); !removed) {
      return fail(removed.error());
    }
  }
  const std::string host = hosts().empty() ? client_.reader : *hosts().begin();
  if (const auto done = client_.step("define", host, record_); !done) return fail(done.error());
  if (Status known = await_definitions(); !known) return known;
  const auto read = client_.step("read", host, record_);
  if (!read) return fail(read.error());
  record_.decisions = read->value("decisions", uint64_t{0});
  return enter(Phase::kStarting);
}

/// Until this host has them, it would find nothing wrong with the stopped services.
Status ProjectRestore::await_definitions() const {
  for (const Instant end = read_now().mono + client_.patience;;
       std::this_thread::sleep_for(kRestorePoll)) {
    const auto project = DeployedProject::read(client_.agent, record_.project);
    if (!project) return fail(project.error());
    const auto late = std::ranges::find_if(services_, [&](const std::string& name) {
      const auto service = std::ranges::find(project->services, name, &DeployedService::name);
      return service == project->services.end() ||
             (!wants_tasks(*service) && std::ranges::count(running_, name) != 0);
    });
    if (late == services_.end()) return {};
    if (read_now().mono >= end) return fail("the restored " + *late + " has not reached this host");
  }
}

Status ProjectRestore::await_standby() const {
  const auto state = project_state(client_.agent, record_.project);
  if (!state) return state.error().code == ErrorCode::kNotFound ? Status{} : fail(state.error());
  if (text_at(*state, "protection") == "off") return {};
  if (client_.data_hosts < 2 && field(*state, {"standbys"}).empty()) {
    print_err("warning: %s has no standby until a second host with Docker joins\n",
              record_.project.c_str());
    return {};
  }
  const auto ready = await_protected(client_.agent, record_.project, client_.patience);
  if (!ready) {
    const auto last = project_state(client_.agent, record_.project);
    return fail(last ? text_at(*last, "summary") : last.error().message);
  }
  print(text_at(*ready, "summary") + "\n");
  return {};
}

Status ProjectRestore::finish() {
  const Deadline deadline = std::chrono::steady_clock::now() + client_.patience;
  for (const std::string& name : services_) {
    const auto runs = wait_for_service(client_.agent, name,
                                       {compose::Condition::kStarted, true, false, deadline});
    if (!runs) return fail(runs.error());
    print(*runs + "\n");
  }
  if (Status copied = await_standby(); !copied) return copied;
  const auto troubled = troubled_services(client_.agent);
  if (!troubled) return fail(troubled.error());
  for (const std::string& name : services_)
    if (troubled->contains(name)) return fail(name + " has failed since. `kith status` says why");
  if (Status over = enter(Phase::kOver); !over) return over;
  print(record_.project + " is restored to snapshot " + record_.snapshot + ".\n");
  return {};
}

bool ProjectRestore::cancel() const {
  bool intact = !record_.mixed && record_.phase != Phase::kStarting;
  for (const std::string& host : hosts())
    if (const auto answer = client_.step("cancel", host, record_);
        record_.phase == Phase::kReplacing && (!answer || field(*answer, {"replaced"}) != false))
      intact = false;
  return intact;
}

Status ProjectRestore::give_up(bool intact) {
  const std::string& project = record_.project;
  const bool held = record_.holds();
  if (Status over = enter(Phase::kOver); !over) return over;
  if (intact && held && !record_.running.empty()) {
    const auto seconds = static_cast<uint32_t>(client_.patience / std::chrono::seconds(1));
    if (Status started = resume_project(client_.agent, project, record_.running, seconds); !started)
      return started;
  }
  print(intact ? project + " is as it was before the restore.\n"
        : held ? project +
                     " stays stopped. Its data may be the snapshot's, and its images are not. "
                     "`kith conflicts` lists the data that was replaced.\n"
               : project + " keeps the snapshot's data and images.\n");
  for (const std::string& job : removed_jobs_)
    print("Its running job " + job + " was removed, though. `kith deploy` runs it again.\n");
  return {};
}

void ProjectRestore::recover() {
  if (record_.phase == Phase::kOver) return;
  if (record_.phase == Phase::kStarting)
    return print_err(
        "kith: %s has the snapshot's data and images, but has not passed its checks. For the next "
        "hour, `%s` only repeats them\n",
        record_.project.c_str(), record_.command().c_str());
  // With several hosts, one may have replaced its data, and the others then need what they staged.
  const bool may_be_intact =
      !record_.mixed && (record_.phase < Phase::kReplacing ||
                         (record_.phase == Phase::kReplacing && hosts().size() == 1));
  // The record shows that no other command has taken over.
  if (may_be_intact && enter(record_.phase) && cancel()) {
    if (const Status undone = give_up(true); !undone) fail_with(undone.error());
    if (record_.phase == Phase::kOver) return;
  }
  print_err("kith: the restore of %s is unfinished%s. Run `%s` to continue, or add --abandon\n",
            record_.project.c_str(), record_.holds() ? ", and it stays stopped" : "",
            record_.command().c_str());
}

Status ProjectRestore::abandon() {
  if (record_.phase == Phase::kOver)
    return fail("no restore of " + record_.project + " is unfinished");
  if (Status own = enter(record_.phase); !own) return own;
  return give_up(cancel());
}

}  // namespace kith
