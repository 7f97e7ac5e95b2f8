#include "setup/docker_context.h"

#include <cstdio>
#include <cstdlib>
#include <vector>

#include "cli/terminal.h"
#include "setup/init_system.h"

namespace kith::setup {
namespace {

Result<std::string> docker_context(std::vector<std::string> words, bool as_root = false) {
  words.insert(words.begin(), {"docker", "context"});
  if (const char* user = std::getenv("SUDO_USER"); user != nullptr && !as_root)
    words.insert(words.begin(), {"runuser", "-u", user, "--"});
  return output_of(words);
}

std::string endpoint(bool as_root = false) {
  return docker_context({"inspect", "--format", "{{.Endpoints.docker.Host}}", "kith"}, as_root)
      .value_or("");
}

}  // namespace

void offer_context(const std::string& socket, const InstallOptions& options) {
  if (options.no_context) return;
  const std::string host = "unix://" + socket;
  const std::string present = endpoint();
  if (!options.context && present == host) return;
  const std::string by_hand = "  export DOCKER_HOST=" + host + "\n";
  if (!present.empty() && present != host)
    return print("A Docker context named kith already points at " + present +
                 ". To use this cluster:\n" + by_hand);
  if (!options.context &&
      !user_agrees("Point the docker command at the cluster, with a Docker context named kith?"))
    return print("To point the docker command at the cluster, run `kith install --context`, or:\n" +
                 by_hand);
  Result<std::string> done = present;
  if (present.empty()) done = docker_context({"create", "kith", "--docker", "host=" + host});
  if (done) done = docker_context({"use", "kith"});
  if (done)
    print("The docker command now uses the cluster. `docker context use default` undoes that.\n");
  else
    print_err("warning: %s. Instead:\n%s", done.error().message.c_str(), by_hand.c_str());
}

void remove_context(const std::string& socket) {
  for (const bool as_root : {false, true}) {
    if (endpoint(as_root) != "unix://" + socket) continue;
    if (const auto removed = docker_context({"rm", "--force", "kith"}, as_root); !removed)
      print_err("warning: %s\n", removed.error().message.c_str());
  }
}

}  // namespace kith::setup
