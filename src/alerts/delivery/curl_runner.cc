#include "alerts/delivery/curl_runner.h"

#include <unistd.h>

#include <cstdlib>
#include <sstream>
#include <system_error>
#include <thread>

#include "io/command.h"

namespace kith {

bool curl_installed() {
  const char* path = std::getenv("PATH");
  std::istringstream folders(path == nullptr ? "/bin:/usr/bin" : path);
  for (std::string folder; std::getline(folders, folder, ':');)
    if (access((folder + "/curl").c_str(), X_OK) == 0) return true;
  return false;
}

void CurlRunner::run(const alerts::Request& request, Done done) {
  using alerts::Outcome;
  const auto outcome = std::make_shared<std::promise<Outcome>>();
  running_.push_back({outcome->get_future(), std::move(done)});
  timer_.start_repeating(kPoll);
  if (!curl_installed()) return outcome->set_value(curl_outcome(request, kNoSuchProgram, ""));
  try {
    std::thread([outcome, request] {
      const auto end = run_command({"curl", "-q", "-K", "-"}, curl_config(request));
      outcome->set_value(end ? curl_outcome(request, end->status, end->output)
                             : Outcome{Outcome::Kind::kUnreachable, end.error().message});
    }).detach();
  } catch (const std::system_error& error) {
    outcome->set_value(
        {Outcome::Kind::kUnreachable, std::string("curl could not be started: ") + error.what()});
  }
}

void CurlRunner::collect() {
  for (auto at = running_.begin(); at != running_.end();) {
    if (at->outcome.wait_for(Duration{}) != std::future_status::ready) {
      ++at;
      continue;
    }
    Running ended = std::move(*at);
    at = running_.erase(at);
    ended.done(ended.outcome.get());
  }
  if (running_.empty()) timer_.stop();
}

}  // namespace kith
