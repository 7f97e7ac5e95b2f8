#pragma once

#include <functional>
#include <list>
#include <string>

#include "cluster/cluster.h"
#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

struct Instance;

/// Keeps `docker compose up` from running a service beside its task. A second database
/// on the same files can destroy them, and a standby follows. A Compose project that only has the
/// same name is left alone.
///
/// Docker asks nobody before a start, so this races with Compose. It removes a container that was
/// just created, which holds nothing, and kills an older one that was just started.
class ComposeTwins {
 public:
  ComposeTwins(Loop& loop, const Cluster& cluster);

 private:
  void follow();
  void event(const std::string& line);
  void end(const Instance& twin, bool created);
  void ask(std::string method, std::string path, std::function<void(const std::string& body)> then);

  const Cluster& cluster_;
  HttpClient engine_;
  std::string partial_line_;
  HttpCall events_;
  std::list<HttpCall> calls_;
  Timer retry_;
};

}  // namespace kith
