#include "cli/move_progress.h"

#include <unistd.h>

#include <deque>
#include <thread>
#include <utility>

#include "api/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

using namespace std::chrono_literals;

constexpr Duration kProgressPoll = 200ms;
constexpr Duration kRateWindow = 5s;
/// Hosts hear of a move, and of its end, one after the other.
constexpr Duration kToAgree = 10s;
constexpr Duration kAgentPatience = 1min;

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

void announce(const std::string& slot, const std::string& node, const Json& data) {
  const std::string from = text_of(member(data, "from"));
  const auto uncopied = data.value("uncopied", std::vector<std::string>{});
  auto names = data.value("items", std::vector<std::string>{});
  for (const std::string& name : uncopied) std::erase(names, name);
  const std::string items = listed(names);
  if (data["mode"] == "copy")
    print_out(
        "Copying %s from %s to %s while %s runs. The move goes on without this command; `kith move "
        "%s %s` cancels it.\n",
        items.c_str(), from.c_str(), node.c_str(), slot.c_str(), slot.c_str(), from.c_str());
  else if (data.contains("age_ms"))
    print_out("The copy of %s on %s is %s old. Later changes on %s are not in it.\n", items.c_str(),
              node.c_str(),
              span_text(std::chrono::milliseconds(data.value("age_ms", int64_t{0}))).c_str(),
              from.c_str());
  else
    print_out("Starting %s on what %s has of %s. What it lacks starts empty.\n", slot.c_str(),
              node.c_str(), items.c_str());
  if (!uncopied.empty())
    print_out(
        "%s has no whole standby copy of %s. That starts empty, unless the host has other data "
        "under that name.\n",
        node.c_str(), listed(uncopied).c_str());
  (void)std::fflush(stdout);
}

}  // namespace

Status follow_transfer(const AgentClient& agent, const std::string& slot, const std::string& node,
                       const Json& data) {
  announce(slot, node, data);
  const auto move = data.value("move", uint64_t{0});
  ProgressLine line;
  std::string said;
  for (Instant going = read_now().mono;; std::this_thread::sleep_for(kProgressPoll)) {
    const auto progress = ask_json(agent, "/kith/v1/move/progress?slot=" + percent_encode(slot));
    const Duration silent = read_now().mono - going;
    const uint64_t latest = progress ? progress->value("move", uint64_t{0}) : 0;
    if (latest < move) {
      if (silent < kAgentPatience) continue;
      line.end();
      return fail((progress ? "this host has not heard of the move" : progress.error().message) +
                  ". The move may go on; run the command again to follow it");
    }
    const std::string state = text_of(member(*progress, "state"));
    const std::string error = text_of(member(*progress, "error"));
    if (state == "copying") line.show(*progress);
    if (state != "copying" || (!error.empty() && error != said)) line.end();
    if (latest > move) return fail("another `kith move` of " + slot + " has replaced this one");
    if (state == "done") return {};
    if (state == "ended" && (!error.empty() || silent > kToAgree))
      return fail(slot + " was not moved: " + (error.empty() ? "the move was cancelled" : error));
    if (state != "ended") going = read_now().mono;
    if (std::exchange(said, error) != error && !error.empty())
      print_err("%s; waiting\n", error.c_str());
  }
}

}  // namespace kith
