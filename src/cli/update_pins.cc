#include "cli/update_pins.h"

#include "base/json.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "io/http.h"
#include "state/image_pin.h"

namespace kith {

Result<Json> new_pins(const AgentClient& agent, const std::vector<Json>& newer) {
  Json out = Json::object();
  for (const Json& row : newer) {
    const std::string image = text_at(row, "image");
    const std::string login = registry_login(image).value_or("");
    // A host without Docker cannot pull, and the others then do.
    const auto pulled = agent.ask(
        "POST", "/images/create?fromImage=" + percent_encode(ImageName::parse(image).tagged()), {},
        AgentClient::kForEver, login);
    const auto text = agent.ask("POST",
                                "/kith/v1/images/resolve?image=" + percent_encode(image) +
                                    "&service=" + percent_encode(text_at(row, "service")),
                                {}, AgentClient::kPatience, login);
    const auto answer = text ? parse_json(*text) : fail(text.error());
    if (!answer) return answer;
    if (field(*answer, {"moved"}) != true || field(*answer, {"pull_first"}) == true)
      return fail(
          "cannot get the new " + image + ": " +
          (pulled ? text_at(field(*answer, {"registry"}), "error") : pulled.error().message));
    out[text_at(row, "service")] = field(*answer, {"pin"});
  }
  return out;
}

}  // namespace kith
