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
  const auto outcome = std::make_shared<std::promise<Status>>();
  running_.push_back({outcome->get_future(), std::move(done)});
  timer_.start_repeating(kPoll);
  if (!curl_installed())
    return outcome->set_value(alerts::curl_outcome(request.kind, kNoSuchProgram, ""));
  try {
    std::thread([outcome, kind = request.kind, config = alerts::curl_config(request)] {
      const auto end = run_command({"curl", "-q", "-K", "-"}, config);
      outcome->set_value(end ? alerts::curl_outcome(kind, end->status, end->output)
                             : Status(fail(end.error())));
    }).detach();
  } catch (const std::system_error& error) {
    outcome->set_value(fail(std::string("curl could not be started: ") + error.what()));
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
