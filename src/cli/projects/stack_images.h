#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cli/stack_plan.h"

namespace kith {

/// Has the agent resolve the images of a stack's services (api/images/resolve_api.h), and adds the
/// results to the plan.
class StackImages {
 public:
  StackImages(const AgentClient& agent, const PlanOptions& options)
      : agent_(agent), options_(options) {}

  /// Sets the image name and platforms in `change.body`, and `change.image_volumes`. `now` is the
  /// service as the agent lists it, or null for a new one.
  [[nodiscard]] Status resolve(const Json& now, Change& change);
  /// Once specs are compared: adds the pins, and updates the services whose tag has moved.
  void finish(StackPlan& plan) const;

 private:
  [[nodiscard]] Result<Json> ask(const std::string& image, const Change& change);

  const AgentClient& agent_;
  const PlanOptions& options_;
  bool silent_ = false;  ///< one registry did not answer: the others are not waited for
  std::map<std::string, Json> asked_;    ///< by request, so that new services share an answer
  std::map<std::string, Json> answers_;  ///< by service name
};

}  // namespace kith
