#pragma once

// POST /kith/v1/hosts/rehearse, with which a plan asks a possible standby, and its answer.

#include "protected_host/definition.h"

namespace kith::protected_host {

struct RehearsalRequest {
  std::string unit;
  std::set<std::string> excluded = {};  ///< as in HostUnit
  std::map<std::string, Definition> projects = {};
  bool on_copy = false;  ///< their definitions are blank, and the host's standby copies count
};
/// Without the containers' secrets, since the host that is asked may never become a standby.
[[nodiscard]] std::string to_json(RehearsalRequest request);
[[nodiscard]] Result<RehearsalRequest> rehearsal_request_from(std::string_view json);

/// HostFacts::rehearsed
using Verdicts = std::map<std::string, std::string>;
[[nodiscard]] std::string verdicts_json(const Verdicts& verdicts);
[[nodiscard]] Result<Verdicts> verdicts_from(std::string_view json);

}  // namespace kith::protected_host
