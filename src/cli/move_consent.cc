#include "cli/move_consent.h"

#include <unistd.h>

#include <set>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "cli/projects/project.h"
#include "cli/report.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {

MoveConsent consent_to_move(const AgentClient& agent, const std::vector<std::string>& slots,
                            const std::string& node, bool no_copy, bool yes,
                            const std::set<std::string>& leaves) {
  std::set<std::string> said;  // services that share storage have one answer
  std::string others;          // of a protected host: what stays behind, or gives way
  const char* question = "Discard those writes?";
  std::string query = "&to=" + percent_encode(node) + (no_copy ? "&no_copy=1" : "");
  for (const std::string& project : leaves) query += "&leave=" + percent_encode(project);
  for (const std::string& slot : slots) {
    const auto preview =
        ask_json(agent, "/kith/v1/move/preview?slot=" + percent_encode(slot) + query);
    if (!preview) {
      fail_with(preview.error());
      return MoveConsent::kNone;
    }
    for (const Json& sentence : field(*preview, {"stays"})) others += text_of(&sentence) + ".\n";
    if (const auto paths = strings_in(field(*preview, {"displaces"})); !paths.empty())
      others += node + " has files of its own in " + listed(paths) +
                ". They become kept data, which `kith volume prune --dry-run` lists.\n";
    if (const std::string link = text_at(*preview, "unlinked");
        !link.empty() && others.find(link) == std::string::npos)
      others += link + "\n";
    std::string discards = text_at(*preview, "discards");
    if (discards.empty() || !said.insert(discards).second) continue;
    if (const Json& age = field(*preview, {"age_ms"}); age.is_number())
      discards += " The copy on " + node + " was last updated " +
                  span_text(std::chrono::milliseconds(age.get<int64_t>())) + " ago.";
    print(discards + "\n");
    if (field(*preview, {"second_writer"}) == true) question = "Is that host off?";
  }
  const bool at_terminal = isatty(STDIN_FILENO) != 0 && isatty(STDOUT_FILENO) != 0;
  print(others);
  if (!said.empty())
    return confirm(question, yes) ? MoveConsent::kDiscardingWrites : MoveConsent::kNone;
  if (!others.empty() && (at_terminal || !leaves.empty()) &&
      !confirm(leaves.empty() ? "Move all the same?" : "Move the other projects?", yes))
    return MoveConsent::kNone;
  return yes ? MoveConsent::kDiscardingWrites : MoveConsent::kKeepingWrites;
}

}  // namespace kith
