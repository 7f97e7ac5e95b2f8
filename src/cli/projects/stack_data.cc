#include "cli/projects/stack_data.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <set>

#include "base/bytes.h"

namespace kith {
namespace {

using compose::Stack;
using compose::StackData;

constexpr size_t kMaxName = 64;

struct Kind {
  std::string word;
  std::vector<StackData> Stack::*of_stack;
  std::string list;  ///< in a ContainerSpec
  std::string name;  ///< in a reference
  std::string id;
};

std::array<Kind, 2> kinds() {
  return {{{"secret", &Stack::secrets, "Secrets", "SecretName", "SecretID"},
           {"config", &Stack::configs, "Configs", "ConfigName", "ConfigID"}}};
}

std::string text_at_pointer(const Json& object, const std::string& pointer) {
  const Json::json_pointer at(pointer);
  return object.contains(at) ? text_of(&object[at]) : "";
}

std::string name_of(const Json& object) {
  return text_at_pointer(object, "/Spec/Name");
}

/// The name of the first version.
std::string first_name(const StackData& data) {
  const auto label = data.labels.find(kVersionOfLabel);
  return label == data.labels.end() ? data.name : label->second;
}

std::string first_name(const Json& object) {
  const std::string label = text_at_pointer(object, std::string("/Spec/Labels/") + kVersionOfLabel);
  return label.empty() ? name_of(object) : label;
}

bool is_of(const Json& object, const Stack& stack) {
  return text_at_pointer(object, std::string("/Spec/Labels/") + compose::kNamespaceLabel) ==
         stack.name;
}

uint64_t version_number(std::string_view name) {
  uint32_t number = 1;
  if (const size_t mark = name.rfind(".v"); mark != name.npos)
    std::from_chars(name.data() + mark + 2, name.data() + name.size(), number);
  return number;
}

/// False too for content that the agent refuses; the plan reports that.
Result<bool> has_content(const AgentClient& agent, const Kind& kind, const std::string& name,
                         const StackData& data) {
  Json body = data_body(data);
  body["Name"] = name;
  const auto answer = agent.ask("POST", "/kith/v1/check/" + kind.word + "s", dump(body));
  if (!answer && !refused(answer.error())) return fail(answer.error());
  return answer && parse_json(*answer).value_or(Json::object()).value("same", false);
}

/// `taken`: the names in the cluster and in the stack.
Result<std::string> version_for(const AgentClient& agent, const Kind& kind, const Stack& stack,
                                const StackData& data, const Json& existing,
                                const std::set<std::string>& taken) {
  uint64_t newest = 0;
  for (const Json& object : existing) {
    const std::string name = name_of(object);
    if (name != data.name && !(first_name(object) == data.name && is_of(object, stack))) continue;
    const auto same = has_content(agent, kind, name, data);
    if (!same) return fail(same.error());
    if (*same) return name;
    newest = std::max(newest, name == data.name ? 1 : version_number(name));
  }
  if (newest == 0) return data.name;
  while (true) {
    const std::string suffix = ".v" + std::to_string(++newest);
    std::string name = data.name.substr(0, kMaxName - suffix.size()) + suffix;
    if (!taken.contains(name)) return name;
  }
}

void rename(const Kind& kind, StackData& data, const std::string& name, Stack& stack) {
  for (compose::StackService& service : stack.services) {
    Json& container = service.spec["TaskTemplate"]["ContainerSpec"];
    if (!container.contains(kind.list)) continue;
    for (Json& reference : container[kind.list])
      if (reference[kind.name] == data.name) reference[kind.name] = name;
  }
  data.labels[kVersionOfLabel] = std::exchange(data.name, name);
}

std::set<std::string> ids_in_use(const Json& services, const Kind& kind) {
  std::set<std::string> ids;
  for (const Json& service : services)
    for (const std::string spec : {"/Spec", "/PreviousSpec"}) {
      const Json::json_pointer list(spec + "/TaskTemplate/ContainerSpec/" + kind.list);
      if (!service.contains(list)) continue;
      for (const Json& reference : service[list]) ids.insert(text_of(member(reference, kind.id)));
    }
  return ids;
}

}  // namespace

Json data_body(const StackData& data) {
  Json body = {{"Name", data.name}};
  if (!data.external) body["Data"] = to_base64(as_bytes(data.content));
  if (!data.template_driver.empty()) body["Templating"]["Name"] = data.template_driver;
  return body;
}

Status choose_data_versions(const AgentClient& agent, Stack& stack) {
  for (const Kind& kind : kinds()) {
    std::vector<StackData>& all = stack.*kind.of_stack;
    if (all.empty()) continue;
    const auto existing = ask_list(agent, "/" + kind.word + "s");
    if (!existing) return fail(existing.error());
    std::set<std::string> taken;
    for (const Json& object : *existing) taken.insert(name_of(object));
    for (const StackData& data : all) taken.insert(data.name);
    for (StackData& data : all) {
      // The plan refuses two of one name.
      if (data.external || std::ranges::count(all, data.name, &StackData::name) > 1) continue;
      const auto name = version_for(agent, kind, stack, data, *existing, taken);
      if (!name) return fail(name.error());
      taken.insert(*name);
      if (*name != data.name) rename(kind, data, *name, stack);
    }
  }
  return {};
}

Result<std::vector<OldVersion>> unused_data_versions(const AgentClient& agent, const Stack& stack) {
  std::vector<OldVersion> unused;
  if (stack.secrets.empty() && stack.configs.empty()) return unused;
  const auto services = ask_list(agent, "/services");
  if (!services) return fail(services.error());
  for (const Kind& kind : kinds()) {
    const std::vector<StackData>& all = stack.*kind.of_stack;
    const auto existing = ask_list(agent, "/" + kind.word + "s");
    if (!existing) return fail(existing.error());
    const std::set<std::string> in_use = ids_in_use(*services, kind);
    for (const Json& object : *existing) {
      const std::string id = text_of(member(object, "ID"));
      const auto replaces = [&](const StackData& data) {
        return !data.external && first_name(data) == first_name(object);
      };
      if (is_of(object, stack) && !in_use.contains(id) && std::ranges::any_of(all, replaces) &&
          std::ranges::count(all, name_of(object), &StackData::name) == 0)
        unused.push_back({kind.word, id, name_of(object)});
    }
  }
  return unused;
}

}  // namespace kith
