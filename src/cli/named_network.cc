#include "cli/named_network.h"

#include <algorithm>

#include "base/json.h"
#include "io/http.h"

namespace kith {

Result<Json> network_named(const AgentClient& agent, const std::string& name,
                           const std::string& query) {
  constexpr size_t kShortId = 12;  // a file may name an external network by its ID
  const auto has_name = [&](const Json& network) { return text_at(network, "Name") == name; };
  auto found = ask_json(agent, "/networks/" + percent_encode(name) + query);
  if (found) return has_name(*found) || name.size() >= kShortId ? *found : Json();
  if (found.error().code == ErrorCode::kNotFound) return Json();
  if (found.error().code != ErrorCode::kFailed) return found;
  // The name may be refused as the start of several IDs.
  const auto all = ask_list(agent, "/networks");
  if (all && std::ranges::none_of(*all, has_name)) return Json();
  return found;
}

}  // namespace kith
