#pragma once

// A project's services as the cluster has them, under the names that Compose uses.

#include <map>
#include <string>
#include <vector>

#include "base/json.h"
#include "cli/stack_commands.h"
#include "compose/stack.h"

namespace kith {

struct DeployedService {
  std::string name;  ///< in the cluster: `shop_web`
  std::string id;
  Json spec;
  std::map<std::string, compose::Condition> depends_on;  ///< by name

  [[nodiscard]] bool has_label(const char* label) const;
  [[nodiscard]] bool is_job() const;
  [[nodiscard]] bool is_scheduled() const;
};

struct DeployedProject {
  enum class Dependencies : uint8_t { kWithout, kWith };

  std::string name;
  std::vector<DeployedService> services;  ///< each after those that it depends on
  std::vector<DeployedService> one_offs;  ///< of `kith run`

  /// A project that is not deployed has no services.
  [[nodiscard]] static Result<DeployedProject> read(const AgentClient& agent,
                                                    const std::string& name);
  /// That of the working directory, or of the options. Fails if it is not deployed.
  [[nodiscard]] static Result<DeployedProject> chosen(const AgentClient& agent,
                                                      const StackChoice& choice);

  /// By its key in the Compose file, or else its name. The error lists the keys.
  [[nodiscard]] Result<const DeployedService*> find(const std::string& key) const;
  /// In the order of `services`. No keys select all.
  [[nodiscard]] Result<std::vector<DeployedService>> select(const std::vector<std::string>& keys,
                                                            Dependencies dependencies) const;
};

/// The service's tasks on reachable hosts that have not ended.
[[nodiscard]] Result<std::vector<Json>> unended_tasks(const AgentClient& agent,
                                                      const DeployedService& service);

/// Pins `spec` to the image that `service` runs. A forced update or a new service would otherwise
/// get whatever its tag names by now.
[[nodiscard]] Status keep_image(const AgentClient& agent, const DeployedService& service,
                                Json& spec);

/// Reads the service again, since waiting for the ones before it may have taken minutes.
[[nodiscard]] Status change_spec(const AgentClient& agent, const DeployedService& service,
                                 const std::function<Status(Json&)>& change);

}  // namespace kith
