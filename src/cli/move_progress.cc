#include "cli/move_progress.h"

#include <unistd.h>

#include <deque>
#include <future>
#include <map>
#include <thread>
#include <utility>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "state/subject.h"

namespace kith {
namespace {

using namespace std::chrono_literals;

constexpr Duration kProgressPoll = 200ms;
constexpr Duration kRateWindow = 5s;
/// Hosts hear of a move, and of its end, one after the other.
constexpr Duration kToAgree = 10s;
constexpr Duration kAgentPatience = 1min;
/// A poll that was forwarded to a host without power gets no answer.
constexpr Duration kPollPatience = 5s;
constexpr Duration kStartPatience = 10min;
constexpr Duration kLongestSilence = 5s;
constexpr Duration kReminder = 1min;
constexpr const char* kMayGoOn = ". The move may go on; run the command again to follow it";

/// One line that a terminal overwrites, and that a file gets now and then.
class ProgressLine {
 public:
  void show(const Json& progress) {
    const Instant now = read_now().mono;
    const auto total = progress.value("total_bytes", int64_t{0});
    const auto read = progress.value("read_bytes", int64_t{0});
    if (!samples_.empty() && read < samples_.back().second) samples_.clear();
    samples_.emplace_back(now, read);
    while (now - samples_.front().first > kRateWindow) samples_.pop_front();
    if (total == 0 || (!terminal_ && (now < next_ || read == shown_))) return;
    const double seconds = std::chrono::duration<double>(now - samples_.front().first).count();
    const double rate =
        seconds > 0 ? static_cast<double>(read - samples_.front().second) / seconds : 0;
    std::string line = size_text(read) + " of " + size_text(total);
    if (rate >= 1 && read < total)
      line +=
          ", " + size_text(static_cast<int64_t>(rate)) + "/s, " +
          span_text(std::chrono::seconds(
              static_cast<int64_t>(std::min(static_cast<double>(total - read) / rate, 1e9)) + 1)) +
          " left";
    if (terminal_) rewind_line();
    print_out(terminal_ ? "%-60s" : "%s\n", line.c_str());
    (void)std::fflush(stdout);
    open_ = terminal_;
    shown_ = read;
    next_ = now + 2s;
  }

  void end() {
    if (std::exchange(open_, false)) print("\n");
    (void)std::fflush(stdout);
  }

 private:
  bool terminal_ = isatty(STDOUT_FILENO) != 0;
  bool open_ = false;
  int64_t shown_ = 0;
  Instant next_ = Instant::min();
  std::deque<std::pair<Instant, int64_t>> samples_;
};

/// Keeps the command from waiting in silence, without repeating itself at each poll.
class WaitReport {
 public:
  /// A normal step is printed only if nothing else was for a while.
  void step(const std::string& awaited) { remind("waiting for " + awaited); }

  /// A fault is printed at once. `outlook`: a sentence that says what can happen next, or empty.
  void fault(const std::string& what, const std::string& outlook = {}) {
    const std::string text = what + "; waiting" + (outlook.empty() ? "" : "\n" + outlook);
    text == said_ ? remind(text) : say(text);
  }

  void copied(const Json& progress) {
    line_.show(progress);
    const auto read = progress.value("read_bytes", int64_t{0});
    if (std::exchange(read_, read) == read) return;
    quiet_since_ = read_now().mono;
    said_.clear();
  }

  void end_line() { line_.end(); }

 private:
  void remind(const std::string& text) {
    if (read_now().mono - quiet_since_ >= (text == said_ ? kReminder : kLongestSilence)) say(text);
  }

  void say(const std::string& text) {
    line_.end();
    print_err("%s\n", text.c_str());
    said_ = text;
    quiet_since_ = read_now().mono;
  }

  ProgressLine line_;
  int64_t read_ = 0;
  std::string said_;
  Instant quiet_since_ = read_now().mono;
};

Result<Json> poll_agent(const AgentClient& agent, const std::string& route) {
  const auto body = agent.ask("GET", route, {}, kPollPatience);
  if (!body) return fail(body.error());
  Json answer = Json::parse(*body, nullptr, false);
  if (answer.is_discarded()) return fail("the agent's answer is not JSON");
  return answer;
}

/// The agent forwards the question to the source, so either of them may be the one that is silent.
Result<Json> ask_progress(const AgentClient& agent, const std::string& slot,
                          const std::string& from) {
  auto progress = poll_agent(agent, "/kith/v1/move/progress?slot=" + percent_encode(slot));
  if (!progress && progress.error().code == ErrorCode::kUnavailable &&
      poll_agent(agent, "/kith/v1/nodes"))
    return fail(from + " does not answer");
  return progress;
}

void report_transfer(const Json& progress, const std::string& subject, WaitReport& report) {
  const std::string state = text_at(progress, "state");
  const std::string error = text_at(progress, "error");
  const std::string reason = text_at(progress, "reason");
  const std::string from = text_at(progress, "from");
  const std::string to = text_at(progress, "node");
  const std::string outlook = reason.empty() ? "" : subject + " " + reason;
  if (!error.empty()) return report.fault(error, outlook);
  if (!outlook.empty()) return report.fault(subject + " cannot move yet", outlook);
  if (state == "copying") {
    report.copied(progress);
    const std::string image = text_at(progress, "image");
    return report.step(from + " to copy the data to " + to +
                       (image.empty() ? "" : ", and for " + to + " to fetch image " + image));
  }
  report.end_line();
  if (state == "stopping")
    report.step(from + " to stop " + subject + " and send the last changes");
  else if (state == "switching")
    report.step(to + " to switch to its copy");
  else
    report.step("the hosts to agree on the end of the move");
}

/// Where a slot's tasks are, seen from the host that it moves to.
struct Arrival {
  bool runs = false;
  bool target_down = false;
  std::string other_host;    ///< one that still runs a task of the slot
  bool other_stays = false;  ///< that task is not told to stop
  std::string host_fault;    ///< of the target or the other host
  std::string task_error;    ///< of the task that is to run on the target
};

Result<Arrival> ask_arrival(const AgentClient& agent, const std::string& slot,
                            const std::string& node) {
  const auto nodes = poll_agent(agent, "/kith/v1/nodes");
  if (!nodes) return fail(nodes.error());
  const auto tasks = poll_agent(agent, "/kith/v1/tasks");
  if (!tasks) return fail(tasks.error());
  std::map<std::string, std::string> up;  // the state of each host that is up
  for (const Json& one : *nodes)
    if (const std::string state = text_at(one, "state"); state != "dead" && state != "left")
      up[text_at(one, "name")] = state;
  Arrival out;
  for (const Json& task : *tasks) {
    if (text_at(task, "slot") != slot) continue;
    const std::string host = text_at(task, "node");
    const bool wanted = text_at(task, "desired") == "running";
    // A task that was stopping when its host died stays listed as running.
    const bool runs = text_at(task, "state") == "running" && up.contains(host);
    if (wanted && (host == node || host.empty())) out.task_error = text_at(task, "error");
    if (host == node) {
      out.runs = out.runs || (wanted && runs);
    } else if (runs && !out.other_stays) {
      out.other_host = host;
      out.other_stays = wanted;
    }
  }
  for (const std::string& host : {out.other_host, node})
    if (up.contains(host) && up.at(host) == "engine down")
      out.host_fault = "Docker is down on " + host;
  out.target_down = !up.contains(node);
  if (out.target_down) out.host_fault = node + " is down";
  return out;
}

void report_start(const Arrival& now, const std::string& subject, const std::string& node,
                  WaitReport& report) {
  const std::string error =
      now.task_error.empty() ? "" : subject + " on " + node + ": " + now.task_error;
  if (!now.host_fault.empty())
    report.fault(now.host_fault, error);
  else if (!error.empty())
    report.fault(error);
  else if (now.runs)
    report.step(subject + " to stop on " + now.other_host);
  else
    report.step(subject + " to start on " + node +
                (now.other_host.empty() ? "" : "; it still runs on " + now.other_host));
}

void announce(const Subject& subject, const std::string& node, const Json& data,
              const std::string& stack) {
  const std::string from = text_of(member(data, "from"));
  auto uncopied = data.value("uncopied", std::vector<std::string>{});
  auto names = data.value("items", std::vector<std::string>{});
  for (const std::string& name : uncopied) std::erase(names, name);
  std::erase_if(uncopied,
                [](const std::string& name) { return name.starts_with(kDefinitionsLink); });
  // Of a protected host, most items are kith's own records.
  const bool of_host = subject.is_host();
  const std::string slot = subject.text();
  const std::string items = of_host         ? "the data of " + slot
                            : stack.empty() ? listed(names)
                                            : stack + "'s data";
  std::string out;
  if (data["mode"] == "copy" && of_host)
    out = "Moving " + slot + " from " + from + " to " + node;
  else if (data["mode"] == "copy" && !stack.empty())
    out = "Copying " + counted(names.size(), "mount") + " of " + stack + " from " + from + " to " +
          node;
  else if (data["mode"] == "copy")
    out = "Copying " + items + " from " + from + " to " + node + " while " + slot +
          " runs. The move goes on without this command; `kith move " + slot + " " + from +
          "` cancels it.";
  else if (data.contains("age_ms"))
    out = "The copy of " + items + " on " + node + " is " +
          span_text(std::chrono::milliseconds(data.value("age_ms", int64_t{0}))) +
          " old. Later changes on " + from + " are not in it.";
  else
    out = "Starting " + slot + " on what " + node + " has of " + items +
          ". What it lacks starts empty.";
  if (!uncopied.empty())
    out += "\n" + node + " has no whole standby copy of " + listed(uncopied) +
           ". That starts empty, unless the host has other data under that name.";
  print(out + "\n");
  (void)std::fflush(stdout);
}

}  // namespace

Result<std::string> request_move(const AgentClient& agent, const std::string& route,
                                 const std::string& node) {
  WaitReport report;
  auto pending = std::async(std::launch::async, [&] { return agent.ask("POST", route); });
  while (pending.wait_for(kProgressPoll) != std::future_status::ready)
    report.step("this host's agent and " + node + " to accept the move");
  auto answer = pending.get();
  if (!answer && answer.error().code == ErrorCode::kUnavailable)
    return fail(answer.error().message + kMayGoOn);
  return answer;
}

Status follow_transfer(const AgentClient& agent, const std::string& slot, const std::string& node,
                       const Json& data, const std::string& stack) {
  const Subject subject = Subject::of(slot);
  announce(subject, node, data, stack);
  const auto move = data.value("move", uint64_t{0});
  WaitReport report;
  const auto give_up = [&](const std::string& why) {
    report.end_line();
    return fail(why);
  };
  for (Instant going = read_now().mono;; std::this_thread::sleep_for(kProgressPoll)) {
    const auto progress = ask_progress(agent, slot, text_at(data, "from"));
    const Duration silent = read_now().mono - going;
    const uint64_t latest = progress ? progress->value("move", uint64_t{0}) : 0;
    if (latest < move) {
      if (silent >= kAgentPatience)
        return give_up(
            (progress ? "this host has not heard of the move" : progress.error().message) +
            kMayGoOn);
      progress ? report.step("this host to receive the move")
               : report.fault(progress.error().message);
      continue;
    }
    const std::string state = text_at(*progress, "state");
    const std::string error = text_at(*progress, "error");
    if (latest > move)
      return give_up("another `kith move` of " + subject.text() + " has replaced this one");
    if (state == "done") break;
    if (state == "ended" && (!error.empty() || silent > kToAgree))
      return give_up(subject.text() +
                     " was not moved: " + (error.empty() ? "the move was cancelled" : error));
    if (!stack.empty() && text_at(*progress, "reason_code") == "primary_down")
      return give_up(error + ". The move goes on when it is back. " +
                     subject.whole(stack).move_command(node) +
                     " now takes the standby's copy, without the last writes");
    if (state != "ended") going = read_now().mono;
    report_transfer(*progress, subject.text(), report);
  }
  report.end_line();
  return {};
}

Status follow_start(const AgentClient& agent, const std::string& slot, const std::string& node) {
  for (const Json& service : ask_health(agent, false).value_or(Json()))
    if (text_at(service, "state") == "scheduled" && slot == text_at(service, "name") + ".1")
      return {};
  const Subject subject = Subject::of(slot);
  WaitReport report;
  const Instant begun = read_now().mono;
  for (Instant answered = begun; read_now().mono - begun < kStartPatience;
       std::this_thread::sleep_for(kProgressPoll)) {
    const auto now = ask_arrival(agent, slot, node);
    if (!now) {
      if (read_now().mono - answered >= kAgentPatience) return fail(now.error().message + kMayGoOn);
      report.fault(now.error().message);
      continue;
    }
    answered = read_now().mono;
    if (now->runs && now->other_host.empty()) return {};
    if (now->target_down && now->other_stays)
      return fail(node + " is down, and " + subject.text() + " runs on " + now->other_host +
                  ". Run the command again when " + node + " is back");
    report_start(*now, subject.text(), node, report);
  }
  return fail(subject.text() + " did not start on " + node + "; `kith explain " + subject.name +
              "` shows why");
}

}  // namespace kith
