#include "engine/docker/early_check.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "io/http.h"

namespace kith {

std::optional<HealthCommand> early_command(const Json& config) {
  constexpr Duration kDockerDefault = std::chrono::seconds(30);  // of interval and timeout
  const auto& check = at(config, "Healthcheck");
  const auto time = [&](std::string_view key, Duration unset) -> Duration {
    const auto& value = at(check, key);
    return value.is_number_integer() && value > 0 ? std::chrono::nanoseconds(value.get<int64_t>())
                                                  : unset;
  };
  const bool own_schedule = time("StartPeriod", {}) > Duration{}
                                ? time("StartInterval", {}) > Duration{}
                                : time("Interval", kDockerDefault) <= EarlyCheck::kPause;
  const auto& test = at(check, "Test");
  if (own_schedule || !test.is_array() || test.size() < 2) return std::nullopt;
  HealthCommand command{{}, time("Timeout", kDockerDefault)};
  if (text(test[0]) == "CMD-SHELL") {
    for (const auto& word : at(config, "Shell")) command.arguments.push_back(text(word));
    if (command.arguments.empty()) command.arguments = {"/bin/sh", "-c"};
  } else if (text(test[0]) != "CMD") {
    return std::nullopt;
  }
  for (size_t i = 1; i < test.size(); ++i) {
    // `check || kill 1` is a common way to restart an unhealthy container under Compose.
    if (text(test[i]).find("kill") != std::string::npos) return std::nullopt;
    command.arguments.push_back(text(test[i]));
  }
  return command;
}

EarlyCheck::EarlyCheck(Loop& loop, EngineRequest request, const std::string& container,
                       Duration delay, std::function<void()> on_pass)
    : request_(std::move(request)),
      container_path_("/containers/" + percent_encode(container)),
      on_pass_(std::move(on_pass)),
      began_(read_now().mono),
      first_pause_(delay == Duration{} ? kPause : std::min(delay, kPause)),
      timer_(loop, [this] { resume(); }) {
  timer_.start(delay);
}

void EarlyCheck::resume() {
  if (read_now().mono - began_ > kGiveUpAfter) return;
  if (!command_) return ask("GET", container_path_ + "/json", "", &EarlyCheck::inspected);
  if (!exec_path_.empty()) return ask("GET", exec_path_ + "/json", "", &EarlyCheck::polled);
  ask("POST", container_path_ + "/exec", dump({{"Cmd", command_->arguments}}),
      &EarlyCheck::created);
}

void EarlyCheck::ask(std::string method, std::string path, std::string body, Step next) {
  call_ = request_(std::move(method), std::move(path), std::move(body),
                   [this, next](const Result<HttpResponse>& answer) {
                     if (!answer)
                       return timer_.start(kSlowPause);  // the run may still be under way
                     if (answer->status / 100 != 2) return pause();
                     (this->*next)(parse_sorted(answer->body));
                   });
}

void EarlyCheck::inspected(const Json& container) {
  command_ = early_command(at(container, "Config"));
  if (command_) resume();
}

void EarlyCheck::created(const Json& exec) {
  exec_path_ = "/exec/" + percent_encode(text(at(exec, "Id")));
  run_began_ = read_now().mono;
  ask("POST", exec_path_ + "/start", R"({"Detach":true})", &EarlyCheck::polled);
}

void EarlyCheck::polled(const Json& exec) {
  constexpr Duration kShortestPoll = std::chrono::milliseconds(20);
  const Duration took = read_now().mono - run_began_;
  const auto& code = at(exec, "ExitCode");
  if (!code.is_number() || at(exec, "Running") == true)
    return timer_.start(std::clamp(took / 4, kShortestPoll, kSlowPause));
  passed_ = code == 0 && command_ && took <= command_->timeout;
  if (!passed_) return pause();
  on_pass_();
}

void EarlyCheck::pause() {
  exec_path_.clear();
  const Duration waited = read_now().mono - began_;
  timer_.start(waited < kSlowAfter ? std::clamp(waited / 10, first_pause_, kPause) : kSlowPause);
}

}  // namespace kith
