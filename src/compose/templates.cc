#include "compose/templates.h"

#include <algorithm>
#include <string_view>

#include "base/spec_templates.h"
#include "base/text_template.h"
#include "compose/scalars.h"

namespace kith::compose {
namespace {

/// `.Node.ID` and `$.Node` name it, but neither `.NodeName` nor `.Pod.Node`.
bool names_group(std::string_view action, std::string_view group) {
  constexpr std::string_view kBefore = " \t\r\n{(|$=-";
  constexpr std::string_view kBehind = " \t\r\n})|.";
  for (size_t at = 0; (at = action.find(group, at + 1)) != action.npos;) {
    const size_t end = at + group.size();
    if (kBefore.find(action[at - 1]) != kBefore.npos &&
        (end == action.size() || kBehind.find(action[end]) != kBehind.npos))
      return true;
  }
  return false;
}

bool names_swarm_field(std::string_view text) {
  for (size_t open = 0; (open = text.find("{{")) != text.npos;) {
    const std::string_view action = text.substr(open, text.find("}}", open) - open);
    if (names_group(action, ".Service") || names_group(action, ".Node") ||
        names_group(action, ".Task"))
      return true;
    text.remove_prefix(open + action.size());
  }
  return false;
}

bool is_compose_project(const Surroundings& around) {
  return around.protects ||
         (around.input->is_compose_project && around.input->is_compose_project(around.stack));
}

}  // namespace

void check_swarm_template(const std::string& text, const Field& at, const std::string& what,
                          const Surroundings& around) {
  if (!names_swarm_field(text)) return;
  const auto good = check_template(text, {}, kMaxExpandedText);
  if (!good && !is_compose_project(around))
    at.refuse(what + " has a Swarm template that cannot be expanded; in its " +
              good.error().message +
              R"(. Correct it, or write {{"{{"}} for each {{ that the container is to get)");
}

std::string spec_text(const std::string& text, const Surroundings& around) {
  std::string escaped = with_braces_escaped(text);
  const bool expands = escaped != text && names_swarm_field(text) &&
                       check_template(text, {}, kMaxExpandedText) && !is_compose_project(around);
  return expands ? text : escaped;
}

}  // namespace kith::compose
