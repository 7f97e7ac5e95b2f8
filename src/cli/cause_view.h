#pragma once

// What status and doctor share: the hosts that the agent names as causes, and the projects' table.

#include <string>
#include <vector>

#include "base/json.h"
#include "cli/commands.h"
#include "projects/hosts/protected_host.h"
#include "report/answers.h"

namespace kith {

/// Looks findings up in GET /kith/v1/faults. Each `of_` gives one of `causes()`, or null.
/// Only a host stands for its consequences, since another fault's symptoms may need several fixes.
class CauseView {
 public:
  /// The answers of /faults, /projects and /health. Null stands for a route that an agent lacks.
  /// `projects` and `services` lack what `hosts` stand for.
  CauseView(const Json& faults, const Json& projects, const Json& services,
            std::vector<ProtectedHost> hosts, Format format);

  [[nodiscard]] const std::vector<FaultAnswer>& causes() const { return causes_; }
  /// What has happened, what it affects, and, if wanted, the fix.
  [[nodiscard]] std::string headline(const FaultAnswer& cause, bool fix = true) const;
  /// Whether its story is in the headline of a cause.
  [[nodiscard]] bool tells(const ProtectedHost& host) const;
  [[nodiscard]] bool is_protected_host(const std::string& project) const;
  /// Empty if there is no project. It ends with a blank line.
  [[nodiscard]] const std::string& project_table() const { return table_; }

  [[nodiscard]] const FaultAnswer* of_failed_host(const std::string& name) const;
  [[nodiscard]] const FaultAnswer* of_service(const std::string& name) const;
  [[nodiscard]] const FaultAnswer* of_warning(const std::string& warning) const;
  /// `risk`: an objection or a forecast.
  [[nodiscard]] const FaultAnswer* of_risk(const std::string& project,
                                           const std::string& risk) const;

  /// Whether a consequence suggests a command that is not shown yet. From now on, it is.
  bool adds_command(const std::string& sentence);
  /// The same for an element of /health. One that has no project's row always adds something.
  bool adds_service(const Json& service);

 private:
  [[nodiscard]] std::vector<std::string> row_of(const Json& project, const Json& services) const;
  [[nodiscard]] std::string note_on(const Json& project, const std::string& trouble) const;

  Format format_;
  std::vector<ProtectedHost> hosts_;
  std::vector<FaultAnswer> causes_;
  std::string other_symptoms_;
  std::string table_;
  std::string shown_;
};

/// Whether a project's objection is a fault that no service or warning shows.
[[nodiscard]] bool is_fault_in_place(const Json& objection);

}  // namespace kith
