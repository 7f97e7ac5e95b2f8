#pragma once

// Swarm's templates: Go's text/template on the fields of a service, a node and a task.

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"

namespace kith {

/// One expansion takes this many steps at most, and one more for each byte of its template. A step
/// is a statement, an operand, or 256 bytes of a value.
constexpr size_t kMaxTemplateSteps = 200'000;

/// What is known of a task.
struct TemplateScope {
  std::map<std::string, std::string> fields = {};                 ///< by `.Service.Name` and so on
  std::optional<std::map<std::string, std::string>> labels = {};  ///< the service's
  /// What `env`, `config` or `secret` gives for a name; none: there are no such functions.
  /// kNotFound: that is not known yet.
  std::function<Result<std::string>(std::string_view function, const std::string& name)> look_up =
      {};
};

/// kNotFound if the result depends on something that the scope lacks. kInvalid for any other fault,
/// such as more than `limit` bytes. An error has the line, and repeats names but never a value.
[[nodiscard]] Result<std::string> expand_template(std::string_view text, const TemplateScope& scope,
                                                  size_t limit);

/// Finds wrong names, types and numbers of arguments in every branch, and the faults that any task
/// with this scope would meet. A fault that depends on what the scope lacks is left to that task.
/// Returns the parts of the result that are certain.
[[nodiscard]] Result<std::string> check_template(std::string_view text, const TemplateScope& scope,
                                                 size_t limit);

/// Whether it has more than fields, strings, and a `join`, `index .Service.Labels`, `env`, `config`
/// or `secret` of those. False if it is malformed.
[[nodiscard]] bool has_template_logic(std::string_view text);

}  // namespace kith
