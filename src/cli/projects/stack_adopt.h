#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/client.h"
#include "compose/stack.h"
#include "projects/operations/operation.h"

namespace kith {

/// The folder of a Compose project on this host that has nothing but its name in common with a
/// protected stack. Empty if there is none.
[[nodiscard]] std::string namesake_folder(const AgentClient& agent, const compose::Stack& stack);

/// What Docker Compose has of a stack on this host: docs/guides/compose.md.
class ComposeProject {
 public:
  /// Changes nothing.
  [[nodiscard]] static Result<ComposeProject> find(const AgentClient& agent,
                                                   const compose::Stack& stack);

  /// Mounts the old containers' anonymous volumes in the services that replace them, and keeps
  /// those that an earlier deployment took over.
  [[nodiscard]] Status keep_anonymous_volumes(compose::Stack& stack) const;

  [[nodiscard]] bool runs() const;
  /// Why the stack cannot be deployed without `take_over`; empty if it can.
  [[nodiscard]] std::string in_the_way() const;
  /// Why `take_over` would fail or lose something, one line each.
  [[nodiscard]] const std::vector<std::string>& obstacles() const { return obstacles_; }
  /// A line for each container with files that its successor would lack.
  [[nodiscard]] std::vector<std::string> lost_files(const compose::Stack& stack) const;
  /// The names of the bridge networks that `take_over` removes.
  [[nodiscard]] std::set<std::string> networks() const;
  /// By container id, the service that replaces it.
  [[nodiscard]] std::map<std::string, std::string> successors() const;
  [[nodiscard]] std::vector<std::string> container_names() const;
  /// The inspection of a container that the service replaces, or null.
  [[nodiscard]] Json container_of(const std::string& service) const;
  /// Of one of `networks`; empty for any other.
  [[nodiscard]] std::string subnet_of(const std::string& network) const;

  /// Stops the containers for good, and removes their networks. Nothing else is removed.
  [[nodiscard]] Status take_over() const;
  /// What the agent needs to undo `take_over`, or to make it final.
  [[nodiscard]] WayBack way_back() const;

 private:
  struct Container {
    std::string id;
    std::string name;
    std::string service;
    Json inspected;
    size_t depth = 0;  ///< of its chain of dependencies

    [[nodiscard]] bool runs() const;
    /// Docker would start it again at the next boot, even if it is stopped now.
    [[nodiscard]] bool returns() const;
  };

  explicit ComposeProject(const AgentClient& agent) : agent_(&agent) {}
  [[nodiscard]] Status find_networks(const compose::Stack& stack, const std::string& filter);
  [[nodiscard]] Status stop(const Container& container) const;

  const AgentClient* agent_;
  std::string name_;
  std::vector<Container> containers_;  ///< in the order to start them
  std::vector<Json> networks_;         ///< as inspected
  std::vector<std::string> obstacles_;
};

}  // namespace kith
