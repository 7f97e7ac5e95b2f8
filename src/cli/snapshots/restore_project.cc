#include "cli/snapshots/restore_project.h"

#include <algorithm>
#include <thread>

#include "base/json.h"
#include "base/time_text.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/move_stack.h"
#include "cli/projects/operations.h"
#include "cli/projects/project.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/snapshots/restore_time.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"

namespace kith {
namespace {

constexpr Duration kRestorePoll = std::chrono::milliseconds(250);
constexpr Duration kRestoreReport = std::chrono::seconds(4);

void print_added_services(const Json& places, const std::vector<std::string>& restored) {
  for (const Json& place : field(places, {"services"}))
    if (const std::string name = text_at(place, "name"); std::ranges::count(restored, name) == 0)
      print("- " + Subject::of(name).with_kind() +
            (field(place, {"anonymous"}).empty()
                 ? "\n"
                 : " is taken down, and keeps its anonymous volumes\n"));
}

/// Its name in /kith/v1/projects or /kith/v1/hosts.
const std::string& restored_name(const RestoreRecord& record) {
  return record.member.empty() ? record.project : record.member;
}

/// Of a protected host. One that is left or held does not count, unless the restore has it.
std::set<std::string> restored_projects(const RestoreClient& client, const RestoreRecord& record) {
  std::set<std::string> out = record.stops;
  out.insert(restored_name(record));
  if (!record.member.empty()) return out;
  for (const Json& one : ask_list(client.agent, "/kith/v1/projects").value_or(Json()))
    if (const std::string fate = text_at(one, "fate"); fate != "left" && fate != "held")
      out.insert(text_at(one, "name"));
  const Json read = client.step("read", client.reader, record).value_or(Json());
  for (const auto& one : field(read, {"members"}).items()) out.insert(one.key());
  return out;
}

/// The agent has waited for the standby, but asks no host for its networks and ports.
bool report_protection(const RestoreClient& client, const RestoreRecord& record) {
  const Json state = project_state(client.agent, restored_name(record)).value_or(Json());
  if (!text_at(state, "behind").empty()) return true;
  if (!text_at(state, "unit").empty())
    if (const Status up = await_containers(client.agent, record.project,
                                           {.only = restored_projects(client, record)});
        !up)
      return fail_with(up.error()), false;
  const auto is_ready = [&](const std::string& host) {
    return field(ask_json(client.agent, "/nodes/" + host).value_or(Json()), {"Status", "State"}) ==
           "ready";
  };
  // The agent has warned of one that is down.
  if (field(state, {"standbys"}).empty() ||
      (record.from_points() && std::ranges::none_of(texts_at(state, "standbys"), is_ready)))
    return true;
  // An unhealthy container may have been so before, and its protection does not suffer.
  const auto ready = await_protected(
      client.agent, restored_name(record), client.patience,
      record.member.empty() ? stranded_codes() : std::set<std::string>{"container_failing"});
  if (!ready) return fail_with(ready.error()), false;
  if (field(*ready, {"objections"}).empty()) print(text_at(*ready, "summary") + "\n");
  warn_of_objections(*ready);
  return true;
}

/// The restore of a path waits for no service that fails, since that may have failed before.
bool report_services(const RestoreClient& client, const Operation& ended) {
  if (ended.restore.record.path.empty() || ended.restore.adds) return true;
  bool up = true;
  for (const Json& service : ask_health(client.agent, false).value_or(Json::array()))
    if (const std::string name = text_at(service, "name");
        has_problem(service) && std::ranges::count(ended.services, name) != 0) {
      const Subject subject = Subject::of(name);
      fail_with(subject.text() + " is " + text_at(service, "state") + " now. " +
                subject.tasks_command() + " shows why, and `kith snapshot restore " +
                ended.restore.record.subject().name + " --undo` reverses the restore");
      up = false;
    }
  return up;
}

}  // namespace

Result<Json> RestoreClient::step(const std::string& name, const std::string& host,
                                 const RestoreRecord& record, const std::string& query,
                                 const std::string& registry_auth) const {
  const std::string route = "/kith/v1/restores/" + name + "?node=" + host + query;
  std::string said;
  Instant said_at = read_now().mono;
  Duration pause = kRestorePoll / 32;
  for (Duration waited{};; std::this_thread::sleep_for(pause)) {
    pause = std::min(2 * pause, kRestorePoll);
    const auto body = agent.ask("POST", route, to_json(record),
                                std::max(patience, AgentClient::kPatience), registry_auth);
    if (!body) return fail(body.error());
    Json answer = Json::parse(*body, nullptr, false);
    if (!answer.is_object())
      return fail("the agent's answer to " + route + " is not a JSON object");
    if (!answer.contains("wait")) return answer;
    const std::string why = text_at(answer, "wait");
    // A download has time limits of its own.
    const bool running = answer.contains("running");
    if (!running) waited += pause;
    if (waited > patience) return fail("at the timeout, " + why);
    if (quiet || why == said || read_now().mono - said_at < kRestoreReport) continue;
    print((running ? "" : "Waiting: ") + why + "\n");
    said = why;
    said_at = read_now().mono;
  }
}

std::string source_with_time(const RestoreRecord& record, const std::string& taken) {
  return record.source_text() + " of " +
         (record.from_points() ? local_time_text(parse_time(taken, {}).value_or(WallTime{}))
                               : taken);
}

Result<Operation> plan_restore_of(const RestoreClient& client, RestoreRecord latest,
                                  const RestoreRecord& wanted, const std::string& taken) {
  using enum RestoreRecord::Phase;
  Operation out{.project = wanted.project,
                .kind = Operation::Kind::kRestore,
                .patience = client.patience,
                .within = client.within};
  if (const Status free = check_overlap(client.agent, out); !free) return fail(free.error());
  const bool whole = wanted.path.empty();
  // The record of a restore is all that keeps single projects of a host stopped.
  if (latest.holds() && ((latest.path != wanted.path && !whole) ||
                         (!latest.stops.empty() && latest.member != wanted.member)))
    return fail("the restore of " + latest.subject().text() + " is unfinished. Run `" +
                latest.command() + "` first, or add --abandon to that");
  const std::string subject = wanted.undoes.empty() ? source_with_time(wanted, taken)
                                                    : "what it had before the restore of " + taken;
  const auto read = client.step("read", client.reader, wanted);
  if (!read) return fail(read.error());
  RestoreOrder& order = out.restore;
  out.services = strings_in(field(*read, {"services"}));
  order.running = strings_in(field(*read, {"running"}));
  order.reader = client.reader;
  RestoreRecord planned = wanted;
  planned.decisions = read->value("decisions", uint64_t{0});
  // A deploy since then may be the reason for this command.
  if (latest.phase == kStarting && (!whole || field(*read, {"same_images"}) == false))
    latest.phase = kOver;
  order.record = latest;
  // It has run on the restored data since, so that must not be replaced again.
  if (latest.phase == kStarting && latest.continues_as(planned)) {
    print(latest.subject().text() + " was started on " + subject +
          ". Only the final checks are left, and no data is replaced again. To restore it anew, "
          "run the command with --abandon first.\n");
    return out;
  }
  const auto answer = client.step("plan", client.reader, wanted);
  const auto placed =
      answer ? restore_record_from_json(dump(field(*answer, {"record"}))) : fail(answer.error());
  if (!placed) return fail(placed.error());
  // It would restore all of the snapshot.
  if (placed->path != wanted.path || placed->from_points() != wanted.from_points() ||
      placed->undoes != wanted.undoes || placed->skips != wanted.skips)
    return fail(
        "--at, --path, --undo and --skip-damaged need a newer agent. Upgrade the hosts with `kith "
        "install`");
  const std::string promote = text_at(*answer, "promote");
  const auto places =
      ask_places(client.agent, out.project, promote.empty() ? client.reader : promote);
  if (!places) return fail(places.error());
  const bool continues = latest.phase != kStarting && latest.continues_as(*placed);
  print((whole ? "" : "One path of ") + client.subject(out.project).text() + " goes back to " +
        subject + (continues ? ", as an earlier command has begun:\n" : ":\n"));
  if (whole) print_added_services(*places, out.services);
  for (const std::string& line : strings_in(field(*answer, {"lines"}))) print(line + "\n");
  if (continues) {
    order.record.needs_images = placed->needs_images;
    order.record.skips = order.record.skips || placed->skips;
    order.record.member = placed->member;
    order.record.stops = placed->stops;
    order.spare_id = placed->id;
    return out;
  }
  order.earlier = latest;
  order.record = *placed;
  order.record.serial = latest.serial;
  order.record.mixed = latest.holds();
  if (latest.holds() && !whole) order.record.running = latest.running;
  if (promote.empty()) return out;
  out.move = move_order(*places);
  ++order.record.decisions;
  return out;
}

void pull_private_images(const RestoreClient& client, const RestoreRecord& record) {
  if (!record.path.empty() || record.phase >= RestoreRecord::Phase::kReplacing) return;
  const Json read = client.step("read", client.reader, record).value_or(Json());
  // The host that needs an image says so if it cannot get it.
  for (const std::string& image : strings_in(field(read, {"pulled_images"})))
    if (const std::string login = registry_login(image).value_or(""); !login.empty())
      (void)client.step("pull", {}, record, "&image=" + percent_encode(image), login);
}

bool report_restore(const RestoreClient& client, const Operation& ended) {
  const RestoreRecord& record = ended.restore.record;
  const Subject named = client.subject(ended.project);
  const std::string project = named.text();
  const Status outcome = outcome_of(ended);
  if (outcome) {
    const bool covered = report_protection(client, record) && report_services(client, ended);
    const std::string subject = record.path.empty() ? project : record.path;
    if (record.incomplete)
      fail_with(
          subject + " is only partly restored to " + record.source_text() +
          (record.skips || !record.undoes.empty()
               ? ". Each damaged file is as it was before, or missing, and a refused attribute is "
                 "left out"
               : ". It has all its data, but lacks the images that are named above"));
    else if (record.undoes.empty())
      print(subject + " is restored to " + record.source_text() + ".\n");
    else
      print(subject + " is as it was before its last restore.\n");
    return covered && !record.incomplete;
  }
  fail_with(outcome.error());
  if (const RestoreRecord& earlier = ended.restore.earlier.holds() ? ended.restore.earlier : record;
      !ended.restore.begun && earlier.holds())
    print_err("kith: %s stays stopped. `%s` goes on with its restore\n", project.c_str(),
              earlier.command().c_str());
  else if (ended.state == Operation::State::kUndone)
    print(project + " is as it was before the restore.\n");
  else if (record.phase == RestoreRecord::Phase::kStarting && !record.path.empty())
    print_err(
        "kith: %s is in place, but %s has not passed its checks. `kith snapshot restore %s "
        "--abandon` ends the restore, and changes no data\n",
        record.path.c_str(), project.c_str(), named.name.c_str());
  else if (record.phase == RestoreRecord::Phase::kStarting)
    print_err(
        "kith: %s has the snapshot's data and images, but has not passed its checks. For the next "
        "hour, `%s` only repeats them\n",
        project.c_str(), record.command().c_str());
  else if (ended.state == Operation::State::kFailed && record.phase != RestoreRecord::Phase::kOver)
    print_err("kith: the restore of %s is unfinished%s. Run `%s` to continue, or add --abandon\n",
              project.c_str(), record.holds() ? ", and it stays stopped" : "",
              record.command().c_str());
  return false;
}

Status abandon_restore(const RestoreClient& client, const std::string& project) {
  std::optional<Operation> cancelled;
  for (const Operation& one : live_operations(client.agent, project))
    if (one.kind == Operation::Kind::kRestore) cancelled = one;
  if (cancelled) {
    const auto asked =
        client.agent.ask("DELETE", "/kith/v1/operations?project=" + percent_encode(project));
    if (!asked) return fail(asked.error());
    if (Status known = follow_operations(client.agent, {&*cancelled, 1}); !known) return known;
  }
  const auto state = ask_json(client.agent, "/kith/v1/restores");
  if (!state) return fail(state.error());
  const RestoreRecord latest =
      restore_record_from_json(dump(field(*state, {"restores", project.c_str()})))
          .value_or(RestoreRecord{project});
  bool intact = cancelled && cancelled->state == Operation::State::kUndone;
  if (latest.phase != RestoreRecord::Phase::kOver) {
    Operation ending{.project = project,
                     .kind = Operation::Kind::kRestore,
                     .patience = client.patience,
                     .restore = {.record = latest, .abandons = true}};
    if (Status ended = run_operation(client.agent, ending);
        !ended && ending.state != Operation::State::kUndone)
      return ended;
    intact = ending.restore.intact;
  } else if (!cancelled) {
    return fail("no restore of " + client.subject(project).text() + " is unfinished");
  }
  const std::string subject = latest.subject().text();
  print(intact ? subject + " is as it was before the restore.\n"
        : latest.holds() && !latest.stops.empty()
            ? subject +
                  " starts on the data that it has now, which may be the snapshot's. `kith "
                  "volume prune --dry-run` lists the data that was replaced.\n"
        : latest.holds()
            ? subject +
                  " stays stopped. Its data may be the snapshot's, and its images are "
                  "not. `kith volume prune --dry-run` lists the data that was replaced.\n"
            : subject + " keeps the snapshot's data and images.\n");
  return {};
}

}  // namespace kith
