#pragma once

#include <list>
#include <string>

#include "api/cluster.h"
#include "io/http_client.h"
#include "io/timer.h"

namespace kith {

/// Keeps `docker compose up` from running a protected service beside its task. A second database
/// on the same files can destroy them, and the standby follows.
///
/// Docker asks nobody before a start, so this races with Compose. It removes a container that was
/// just created, which holds nothing, and kills an older one that was just started.
class ComposeTwins {
 public:
  ComposeTwins(Loop& loop, const Cluster& cluster);

 private:
  void follow();
  void event(const std::string& line);
  [[nodiscard]] bool runs_protected(const std::string& stack, const std::string& service) const;

  const Cluster& cluster_;
  HttpClient engine_;
  std::string partial_line_;
  HttpCall events_;
  std::list<HttpCall> calls_;
  Timer retry_;
};

}  // namespace kith
