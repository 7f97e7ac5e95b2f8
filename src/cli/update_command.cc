// `kith update --check`

#include <map>

#include "base/json.h"
#include "cli/commands.h"
#include "cli/registry_login.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

/// What `docker login` has left for each image. A helper may prompt, so each registry counts once.
Json logins_for(const Json& images) {
  Json out = Json::object();
  std::map<std::string, std::string> by_registry;
  for (const Json& one : images) {
    if (text_at(one, "state") != "unchecked") continue;
    const std::string image = text_at(one, "image");
    const auto [at, first] = by_registry.try_emplace(registry_key(image));
    if (first) {
      const auto login = registry_login(image);
      if (!login) print_err("warning: %s\n", login.error().message.c_str());
      at->second = login.value_or("");
    }
    if (!at->second.empty()) out[image] = at->second;
  }
  return out;
}

void print_updates(const Json& images) {
  const std::map<std::string, const char*> words = {{"newer", "newer image"},
                                                    {"digest", "pinned by digest"},
                                                    {"build", "local build"},
                                                    {"unknown", "not checked"}};
  Table table({"PROJECT", "SERVICE", "IMAGE", "UPDATE"});
  std::map<std::string, size_t> counts;
  for (const Json& one : images) {
    const auto cell = [&](const char* key) {
      return text_at(one, key).empty() ? "-" : text_at(one, key);
    };
    ++counts[cell("state")];
    if (const auto word = words.find(cell("state")); word != words.end())
      table.add({cell("project"), cell("service"), cell("image"), word->second});
  }
  if (counts["current"] != images.size()) print(table.text() + "\n");
  print(images.empty() ? "kith runs no service and protects no project.\n"
                       : counted(counts["newer"], "update") + " available, and " +
                             counted(counts["current"], "image") + " up to date.\n");
}

}  // namespace

int check_updates(const AgentClient& agent, const std::vector<std::string>& names, Format format) {
  std::string target = "/kith/v1/updates?";
  for (const std::string& name : names) target += "name=" + percent_encode(name) + "&";
  target.pop_back();
  const auto images = ask_list(agent, target);
  if (!images) return fail_with(images.error());
  const auto answer = agent.ask("POST", target, dump(logins_for(*images)), std::chrono::hours(1));
  const auto checked = answer ? parse_json(*answer, SIZE_MAX) : fail(answer.error());
  if (!checked) return fail_with(checked.error());
  format == Format::kJson ? void(report_json(*checked)) : print_updates(*checked);
  std::map<std::string, std::string> errors;
  for (const Json& one : *checked)
    if (text_at(one, "state") == "unknown") errors[text_at(one, "image")] = text_at(one, "error");
  for (const auto& [image, error] : errors)
    (void)fail_with(one_line("cannot check " + image + ": " + error, kWarningWidth, format));
  return errors.empty() ? 0 : 1;
}

}  // namespace kith
