#pragma once

#include <functional>
#include <string>

#include "base/json_fwd.h"
#include "dashboard/agent_calls.h"
#include "io/http_server.h"

namespace kith {

/// What a logged-in user may change. No request carries a spec, so a login cannot choose an image,
/// a command or a mount. Each takes the `version` that the user saw, and fails if that is outdated.
class Actions {
 public:
  /// `changed` is called before a success is reported.
  Actions(Cluster& cluster, AgentCalls& calls, std::function<void()> changed)
      : cluster_(cluster), calls_(calls), changed_(std::move(changed)) {}

  void scale(const ExchangePtr& exchange, const std::string& service);
  /// Replaces the tasks as a rolling update does, with the same image.
  void restart(const ExchangePtr& exchange, const std::string& service);
  void roll_back(const ExchangePtr& exchange, const std::string& service);
  void set_availability(const ExchangePtr& exchange, const std::string& host);
  /// It takes no version: it names its whole result.
  void move(const ExchangePtr& exchange);
  /// Moves the projects of a protected host. Its `version` is that of a MovePreview.
  void move_host(const ExchangePtr& exchange, const std::string& name);
  /// Starts the drill of a project, or answers with the one that runs.
  void drill(const ExchangePtr& exchange);

 private:
  using Change = std::function<Answer<void>(const ServiceDoc&, Json& spec)>;
  void update(const ExchangePtr& exchange, const std::string& service, const std::string& query,
              const Change& change);
  void post(const ExchangePtr& exchange, std::string target, std::string body);

  Cluster& cluster_;
  AgentCalls& calls_;
  std::function<void()> changed_;
};

}  // namespace kith
