#include "cli/projects/operations.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstring>
#include <map>
#include <thread>
#include <utility>

#include "base/json.h"
#include "cli/move_progress.h"
#include "cli/projects/host_commands.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr const char* kOperationsRoute = "/kith/v1/operations";

Result<Json> ask_operations(const AgentClient& agent, const std::string& project) {
  return ask_list(agent, kOperationsRoute + ("?project=" + percent_encode(project)));
}

Result<Operation> record_in(const Json& entry) {
  return operation_from_json(text_at(entry, "record"));
}

std::string sentence_of(std::string text) {
  if (!text.empty()) text[0] = static_cast<char>(std::toupper(static_cast<unsigned char>(text[0])));
  return text;
}

/// This host may not have heard yet that the command before this one has ended.
template <class Post>
auto despite_late_news(Post post) {
  constexpr Duration kNewsArrives = std::chrono::seconds(2);
  for (const Instant end = read_now().mono + kNewsArrives;;
       std::this_thread::sleep_for(std::chrono::milliseconds(200))) {
    auto answer = post();
    if (answer || answer.error().code != ErrorCode::kConflict || read_now().mono >= end)
      return answer;
  }
}

/// Prints what is new about one operation.
class OperationReport {
 public:
  OperationReport(const AgentClient& agent, bool named) : agent_(&agent), named_(named) {}

  void show(const Operation& operation, const std::string& progress) {
    constexpr Duration kProgressEvery = std::chrono::seconds(4);
    for (; notes_ < operation.notes.size(); ++notes_) print(operation.notes[notes_] + "\n");
    if (!operation.active()) return;
    const Instant now = read_now().mono;
    const std::string who = named_ ? operation.subject().text() + ": " : "";
    // Most steps find nothing to do.
    if (std::exchange(step_, operation.doing) != operation.doing) seen_ = now;
    if (now - seen_ >= kNoticeable && std::exchange(said_, step_) != step_) {
      print(who + sentence_of(step_) + "\n");
      said_at_ = now;
    }
    if (!progress.empty() && progress != progress_ && now - said_at_ >= kProgressEvery) {
      print(who + "  " + (progress_ = progress) + "\n");
      said_at_ = now;
    }
  }

  /// Also of a transfer that was over before it was seen.
  void show_transfer(const Operation& operation) {
    const MoveOrder& move = operation.move;
    if (std::exchange(transfer_, move.transfer) == move.transfer) return;
    // The record says how it has ended.
    (void)follow_transfer(*agent_, move.slot, move.to_name,
                          parse_json(move.transfer).value_or(Json()), operation.project);
  }

 private:
  static constexpr Duration kNoticeable = std::chrono::milliseconds(700);

  const AgentClient* agent_;
  bool named_;
  size_t notes_ = 0;
  std::string step_;
  std::string said_;
  std::string progress_;
  std::string transfer_;
  Instant seen_;
  Instant said_at_ = read_now().mono;
};

std::array<char, 1024> interrupt_text;

void on_interrupt(int number) {
  const ssize_t written =
      write(STDERR_FILENO, interrupt_text.data(), std::strlen(interrupt_text.data()));
  (void)written;
  _exit(128 + number);
}

int list_operations(const AgentClient& agent, const std::string& project) {
  const auto all = ask_operations(agent, project);
  if (!all) return fail_with(all.error());
  std::map<std::string, std::string> lines;
  for (const Json& one : *all)
    if (const std::string state = text_at(one, "state");
        state == "running" || state == "undoing" || state == "failed")
      lines[text_at(one, "project")] +=
          project_subject(agent, text_at(one, "project")).text() + "  " + text_at(one, "summary") +
          (state == "failed" ? ": " + text_at(one, "error") : "") + "\n";
  for (const auto& [name, text] : lines) print(text);
  if (lines.empty()) print("No operation is under way.\n");
  return 0;
}

/// The first copy goes on after the operation that has protected a project.
std::string copy_progress(const AgentClient& agent, const Operation& operation) {
  if (operation.kind != Operation::Kind::kProtect) return {};
  const auto project = project_state(agent, operation.project);
  return project ? " " + text_at(*project, "summary") + "." : "";
}

/// It may have ended before the user could follow it, or wait for its host.
std::optional<Operation> last_operation(const AgentClient& agent, const std::string& project) {
  std::optional<Operation> last;
  for (const Json& entry : ask_operations(agent, project).value_or(Json::array()))
    if (auto one = record_in(entry);
        one && one->kind != Operation::Kind::kDeploy && one->within.empty())
      last = std::move(*one);
  return last;
}

}  // namespace

std::vector<Operation> live_operations(const AgentClient& agent, const std::string& project) {
  std::vector<Operation> out;
  for (const Json& entry : ask_operations(agent, project).value_or(Json::array()))
    if (auto one = record_in(entry); one && one->active() && field(entry, {"stalled"}) != true)
      out.push_back(std::move(*one));
  return out;
}

bool has_ended(const AgentClient& agent, const Operation& operation) {
  constexpr Duration kOwnerAnswers = std::chrono::seconds(3);
  const auto answer =
      agent.ask("GET",
                kOperationsRoute + ("?project=" + percent_encode(operation.project)) +
                    "&node=" + operation.owner.docker_id(),
                {}, kOwnerAnswers);
  const Json all = Json::parse(answer.value_or(""), nullptr, false);
  return all.is_array() && std::ranges::none_of(all, [&](const Json& entry) {
           const auto one = record_in(entry);
           return text_at(entry, "id") == operation.id && (!one || one->active());
         });
}

Status check_overlap(const AgentClient& agent, const Operation& operation) {
  const auto answer = despite_late_news([&] {
    return agent.ask("POST", kOperationsRoute + std::string("?dry_run=1"), to_json(operation));
  });
  return answer || answer.error().code != ErrorCode::kConflict ? Status{} : fail(answer.error());
}

void await_late_news(const std::function<bool()>& heard) {
  (void)despite_late_news([&] { return heard() ? Status{} : fail(ErrorCode::kConflict, ""); });
}

Status submit_operations(const AgentClient& agent, std::span<Operation> operations) {
  std::string lines;
  for (const Operation& one : operations) lines += to_json(one) + "\n";
  const auto answer = despite_late_news([&] { return agent.ask("POST", kOperationsRoute, lines); });
  if (!answer) return fail(answer.error());
  const std::vector<std::string> ids = strings_in(parse_json(*answer).value_or(Json()));
  if (ids.size() != operations.size()) return fail("the agent has not named the operations");
  for (size_t i = 0; i < ids.size(); ++i) operations[i].id = ids[i];
  return {};
}

Status follow_operations(const AgentClient& agent, std::span<Operation> operations) {
  constexpr Duration kAgentReturns = std::chrono::minutes(1);
  constexpr Duration kLongestPause = std::chrono::milliseconds(200);
  const Operation& first = operations.front();
  const std::string project = operations.size() == 1 ? first.project : "";
  std::vector<OperationReport> reports(operations.size(), {agent, operations.size() > 1});
  Duration pause = std::chrono::milliseconds(5);
  for (Instant heard = read_now().mono;;
       std::this_thread::sleep_for(pause = std::min(2 * pause, kLongestPause))) {
    const auto all = ask_operations(agent, project);
    std::string lack = all ? "" : all.error().message;
    for (size_t i = 0; all && i < operations.size(); ++i) {
      Operation& one = operations[i];
      if (!one.active()) continue;
      const auto entry = std::find_if(all->begin(), all->end(), [&](const Json& listed) {
        return text_at(listed, "id") == one.id;
      });
      if (entry == all->end()) {
        one.add_error("another command has replaced it");
        one.state = Operation::State::kInterrupted;
        continue;
      }
      one = record_in(*entry).value_or(one);
      if (field(*entry, {"stalled"}) == true) lack = one.owner_name + " is down";
      reports[i].show_transfer(one);
      reports[i].show(one, text_at(*entry, "progress"));
    }
    if (std::ranges::none_of(operations, &Operation::active)) return {};
    if (lack.empty()) heard = read_now().mono;
    if (read_now().mono - heard >= kAgentReturns)
      return fail(lack + ". " + sentence_of(first.title()) +
                  " goes on when its agent is back. `kith operation follow -p " +
                  first.subject().name + "` follows it");
  }
}

Status run_operation(const AgentClient& agent, Operation& operation) {
  if (Status begun = submit_operations(agent, {&operation, 1}); !begun) return begun;
  if (operation.within.empty()) explain_interrupt(operation);
  if (Status known = follow_operations(agent, {&operation, 1}); !known) return known;
  return outcome_of(operation);
}

Status outcome_of(const Operation& operation) {
  using enum Operation::State;
  if (operation.state == kFinished) return {};
  const char* end = operation.state == kUndone        ? " was undone: "
                    : operation.state == kInterrupted ? " has not finished: "
                                                      : " has failed: ";
  return fail(operation.title() + end + operation.error);
}

void explain_interrupt(const Operation& operation) {
  const std::string of = " -p " + operation.subject().name + "`";
  const std::string text =
      std::string("\nThe agent ") +
      (operation.by_command() ? "finishes or undoes " : "goes on with ") + operation.title() +
      ". `kith operation follow" + of + " follows it" +
      (operation.by_command() ? ".\n" : ", and `kith operation cancel" + of + " cancels it.\n");
  interrupt_text.fill(0);
  text.copy(interrupt_text.data(), interrupt_text.size() - 1);
  (void)std::signal(SIGINT, on_interrupt);
}

Status await_earlier_command(const AgentClient& agent, const std::string& project,
                             Operation::Kind kind) {
  for (Operation& one : live_operations(agent, project)) {
    if (!one.by_command() || one.kind == Operation::Kind::kDeploy ||
        (one.attached() && one.kind != kind))
      continue;
    print("Waiting for " + one.title() + " that an earlier command has begun on " + one.owner_name +
          "\n");
    if (Status known = follow_operations(agent, {&one, 1}); !known) return known;
  }
  return {};
}

Result<CommandOperation> CommandOperation::begin(const AgentClient& agent, Operation operation) {
  operation.way_back.pid = getpid();
  auto held = despite_late_news([&] { return agent.hold(kOperationsRoute, to_json(operation)); });
  if (!held) return fail(held.error());
  const std::vector<std::string> ids = strings_in(parse_json(held->line).value_or(Json()));
  if (ids.size() != 1) return fail("the agent has not named the operation");
  operation.id = ids.front();
  if (operation.kind != Operation::Kind::kDeploy && operation.within.empty())
    explain_interrupt(operation);
  return CommandOperation(agent, std::move(operation), std::move(*held));
}

Status CommandOperation::held() const {
  if (operation_.kind == Operation::Kind::kDeploy) return {};
  if (!answer_.open())
    return fail("the agent has restarted, and has taken over " + operation_.title());
  return is_attached() ? Status{} : fail("another command has ended " + operation_.title());
}

bool CommandOperation::is_attached() const {
  return std::ranges::any_of(
      live_operations(*agent_, operation_.project),
      [&](const Operation& one) { return one.id == operation_.id && one.attached(); });
}

Status CommandOperation::end(OperationSignal signal) {
  constexpr std::array kWords = {"done", "undo", "drop"};
  // An agent that does not get it finds the command gone.
  (void)agent_->ask("POST", kOperationsRoute + ("/" + operation_.id + "/") +
                                kWords.at(static_cast<size_t>(signal)));
  answer_ = {};
  // Nothing is left of a deployment but to free the project for the next command.
  if (operation_.kind == Operation::Kind::kDeploy) {
    const Instant end = read_now().mono + std::chrono::seconds(2);
    while (is_attached() && read_now().mono < end)
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return {};
  }
  Status known = follow_operations(*agent_, {&operation_, 1});
  if (operation_.within.empty()) (void)std::signal(SIGINT, SIG_DFL);
  return known;
}

int operation_command(const AgentClient& agent, const std::string& verb,
                      const std::string& project) {
  (void)std::setvbuf(stdout, nullptr, _IOLBF, 0);
  if (verb.empty()) return list_operations(agent, project);
  std::vector<Operation> live = live_operations(agent, project);
  if (verb == "cancel") {
    const auto answer =
        agent.ask("DELETE", kOperationsRoute + ("?project=" + percent_encode(project)));
    if (!answer) return fail_with(answer.error());
    const std::string id = text_at(parse_json(*answer).value_or(Json()), "id");
    std::erase_if(live, [&](const Operation& one) { return one.id != id; });
  }
  // A cancellation has ended one whose host is down at once.
  if (auto last = live.empty() ? last_operation(agent, project) : std::nullopt;
      last && (verb != "cancel" || last->state == Operation::State::kInterrupted))
    live.push_back(std::move(*last));
  if (live.empty())
    return print("No operation on " + project_subject(agent, project).text() + " is under way.\n"),
           0;
  if (const Status known = follow_operations(agent, live); !known) return fail_with(known.error());
  int status = 0;
  for (const Operation& one : live) {
    const Status outcome = outcome_of(one);
    if (outcome)
      print(sentence_of(one.title()) + " has finished." + copy_progress(agent, one) + "\n");
    else if (verb == "cancel" && one.state != Operation::State::kFailed)
      print(sentence_of(outcome.error().message) + ".\n");
    else
      status = fail_with(outcome.error());
  }
  return status;
}

}  // namespace kith
