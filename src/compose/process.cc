// The image of a service and how its process runs.

#include <algorithm>
#include <set>

#include "compose/env_file.h"
#include "compose/parts.h"
#include "compose/scalars.h"
#include "compose/templates.h"

namespace kith::compose {
namespace {

void put_texts(std::vector<std::string> texts, const char* as, Json& to) {
  if (!texts.empty()) to[as] = std::move(texts);
}
void put_text(const Field& from, const char* as, Json& to) {
  if (auto text = from.text()) to[as] = *text;
}
void put_flag(const Field& from, const char* as, Json& to) {
  if (from.boolean().value_or(false)) to[as] = true;
}

/// One entry of `env_file` or `label_file`.
void read_env_file(const Field& entry, const Variables& outer, const Surroundings& around,
                   Values& out) {
  const bool map = entry.is(Node::Kind::kMap);
  if (map) entry.only({"path", "required", "format"});
  const Field path_at = map ? entry["path"] : entry;
  const std::string path = absolute(path_at.text_or(""), path_at);
  const bool required = entry["required"].boolean().value_or(true);
  const EnvFormat format = entry["format"].word({"raw"}) ? EnvFormat::kRaw : EnvFormat::kCompose;
  const auto text = around.input->read(path);
  if (!text) {
    if (required || text.error().code != ErrorCode::kNotFound)
      entry.refuse(path + " cannot be read: " + text.error().message);
    return;
  }
  const auto warnings = parse_env_file(*text, outer, out, format);
  if (!warnings) return entry.refuse(path + warnings.error().message);
  for (const std::string& warning : *warnings) entry.warn(path + warning);
}

Values read_env_files(const Field& files, const Variables& outer, const Surroundings& around) {
  Values values;
  if (files.is(Node::Kind::kList)) {
    for (const Field& one : files.list()) read_env_file(one, outer, around, values);
  } else if (files.present()) {
    read_env_file(files, outer, around, values);
  }
  return values;
}

/// Its entry of the map or the list.
Field variable_at(const Field& environment, const std::string& name) {
  if (environment.is(Node::Kind::kList))
    for (const Field& one : environment.list())
      if (one.present() && one.node()->text.starts_with(name + "=")) return one;
  return environment[name].present() ? environment[name] : environment;
}

void read_environment(const Field& from, Surroundings& around, Json& container) {
  const Field environment = from["environment"];
  auto all = environment.pairs();
  Values own;
  for (auto& [name, value] : all) {
    if (const std::string* outside = value ? nullptr : variables_at(environment).find(name))
      value = *outside;
    if (value) own[name] = *value;
  }
  const Values of_files = read_env_files(from["env_file"], {*around.variables, own}, around);
  all.insert(of_files.begin(), of_files.end());
  // A name alone takes the variable away from what the image sets.
  for (const auto& [name, value] : all) {
    if (value && value->find("{{") != std::string::npos)
      check_swarm_template(*value,
                           own.contains(name) ? variable_at(environment, name) : from["env_file"],
                           name, around);
    container["Env"].push_back(value ? name + "=" + spec_text(*value, around) : name);
  }
}

Values read_labels(const Field& from, const Surroundings& around) {
  Values labels = from["labels"].texts_by_name();
  labels.merge(read_env_files(from["label_file"], Variables(), around));
  return labels;
}

void read_health(const Field& from, Json& container) {
  if (!from.present()) return;
  from.only(
      {"test", "interval", "timeout", "retries", "start_period", "start_interval", "disable"});
  Json out = Json::object();
  const Field test = from["test"];
  if (from["disable"].boolean().value_or(false)) {
    out["Test"] = {"NONE"};
  } else if (test.is(Node::Kind::kScalar)) {
    out["Test"] = {"CMD-SHELL", test.text_or("")};
  } else if (const auto words = test.texts(); !words.empty()) {
    const std::string& first = words.front();
    if (first != "NONE" && first != "CMD" && first != "CMD-SHELL")
      test.refuse("begins with \"" + first + "\" where NONE, CMD or CMD-SHELL belongs");
    out["Test"] = words;
  }
  for (const auto& [key, as] : {std::pair("interval", "Interval"),
                                {"timeout", "Timeout"},
                                {"start_period", "StartPeriod"},
                                {"start_interval", "StartInterval"}})
    if (auto span = from[key].duration()) out[as] = *span;
  if (auto retries = from["retries"].integer(0, INT32_MAX)) out["Retries"] = *retries;
  container["Healthcheck"] = std::move(out);
}

void read_dns(const Field& from, Json& container) {
  Json out = Json::object();
  auto servers = from["dns"].texts();
  std::erase(servers, "");  // an unset variable
  put_texts(std::move(servers), "Nameservers", out);
  put_texts(from["dns_search"].texts(), "Search", out);
  put_texts(from["dns_opt"].texts(), "Options", out);
  if (!out.empty()) container["DNSConfig"] = std::move(out);
}

std::set<std::string> capabilities(const Field& from) {
  std::set<std::string> out;
  for (const Field& one : from.list()) {
    std::string name;
    for (const char c : one.text_or(""))
      name += static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    if (name.empty() || name.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ_") != name.npos) {
      one.refuse_value("a capability such as NET_ADMIN, or ALL");
      continue;
    }
    out.insert(name == "ALL" || name.starts_with("CAP_") ? name : "CAP_" + name);
  }
  return out;
}

void read_capabilities(const Field& from, Json& container) {
  const auto add = capabilities(from["cap_add"]);
  auto drop = capabilities(from["cap_drop"]);
  for (const std::string& name : add)
    if (name != "ALL") drop.erase(name);
  if (!add.empty()) container["CapabilityAdd"] = add;
  if (!drop.empty()) container["CapabilityDrop"] = drop;
}

void read_logging(const Field& from, Json& task) {
  if (!from.present()) return;
  from.only({"driver", "options"});
  task["LogDriver"] = {{"Name", from["driver"].text_or("json-file")}};
  if (from["options"].present()) task["LogDriver"]["Options"] = from["options"].texts_by_name();
}

void read_pull(const Field& service, Json& labels) {
  const Field from = service["pull_policy"];
  const auto policy = from.text_or("").starts_with("every_")
                          ? from.text()
                          : from.word({"always", "missing", "if_not_present", "never", "build",
                                       "daily", "weekly", "refresh"});
  if (!policy || *policy == "missing" || *policy == "if_not_present" || *policy == "build") return;
  if (*policy == "always")
    labels["io.kith.pull"] = "always";
  else if (*policy != "never" || !service["build"].present())
    from.warn("\"" + *policy + "\" is taken as missing: a tag is resolved once per deployment");
}

}  // namespace

std::vector<std::pair<std::string, std::string>> read_extra_hosts(const Field& from) {
  std::vector<std::pair<std::string, std::string>> hosts;
  const auto add = [&](const std::string& name, const std::string& address) {
    const bool brackets = address.starts_with('[') && address.ends_with(']');
    hosts.emplace_back(name, brackets ? address.substr(1, address.size() - 2) : address);
  };
  if (!from.is(Node::Kind::kList)) {
    for (const auto& [name, addresses] : from.members())
      for (const std::string& address : addresses.texts()) add(name, address);
    return hosts;
  }
  for (const Field& one : from.list()) {
    const std::string text = one.text_or("");
    const size_t end = text.find_first_of("=:");
    if (end == text.npos || end == 0 || end + 1 == text.size())
      one.refuse_value("NAME:ADDRESS");
    else
      for (const std::string& address : split_list(text.substr(end + 1), ','))
        add(text.substr(0, end), address);
  }
  return hosts;
}

Json read_ulimits(const Field& from) {
  std::map<std::string, Json> sorted;
  for (const auto& [name, limit] : from.members()) {
    Json one = {{"Name", name}};
    if (limit.is(Node::Kind::kMap)) {
      limit.only({"soft", "hard"});
      const auto soft = limit["soft"].integer(-1, kMost);
      const auto hard = limit["hard"].integer(-1, kMost);
      if (!limit["soft"].present() || !limit["hard"].present())
        limit.refuse("needs both soft and hard");
      else if (soft && hard && *hard >= 0 && *soft > *hard)
        limit.refuse("soft is more than hard");
      one["Soft"] = soft.value_or(0);
      one["Hard"] = hard.value_or(0);
    } else {
      one["Soft"] = one["Hard"] = limit.integer(-1, kMost).value_or(0);
    }
    sorted[name] = std::move(one);
  }
  Json list = Json::array();
  for (auto& [name, one] : sorted) list.push_back(std::move(one));
  return list;
}

std::string image_of(const std::string& key, const Field& service, const Surroundings& around) {
  std::string image = service["image"].text_or("");
  if (!image.empty() || !service["build"].present()) return image;
  for (const char c : around.stack + "-" + key)
    image += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return image;
}

void read_image_and_process(const std::string& key, const Field& from, Surroundings& around,
                            Json& spec) {
  Json container = {{"Image", image_of(key, from, around)}};
  if (container["Image"] == "" && !from["provider"].present())
    from.refuse("needs an image; add `image: ...` or `build: ...`");
  put_texts(from["entrypoint"].words(), "Command", container);
  if (from["entrypoint"].present() && from["entrypoint"].words().empty())
    container["Command"] = Json::array({""});  // the image's does not count either
  put_texts(from["command"].words(), "Args", container);
  if (auto name = from["hostname"].text()) {
    check_swarm_template(*name, from["hostname"], "it", around);
    container["Hostname"] = spec_text(*name, around);
  }
  for (const auto& [name, address] : read_extra_hosts(from["extra_hosts"]))
    container["Hosts"].push_back(address + " " + name);  // as in /etc/hosts
  read_dns(from, container);
  read_health(from["healthcheck"], container);
  read_environment(from, around, container);
  container["Labels"] = read_labels(from, around);
  container["Labels"][kNamespaceLabel] = around.stack;
  put_text(from["working_dir"], "Dir", container);
  put_text(from["user"], "User", container);
  put_texts(from["group_add"].texts(), "Groups", container);
  if (auto grace = from["stop_grace_period"].duration()) container["StopGracePeriod"] = *grace;
  put_text(from["stop_signal"], "StopSignal", container);
  put_flag(from["tty"], "TTY", container);
  put_flag(from["stdin_open"], "OpenStdin", container);
  put_flag(from["read_only"], "ReadOnly", container);
  if (auto init = from["init"].boolean()) container["Init"] = *init;
  if (from["sysctls"].present()) container["Sysctls"] = from["sysctls"].texts_by_name();
  if (Json limits = read_ulimits(from["ulimits"]); !limits.empty())
    container["Ulimits"] = std::move(limits);
  read_capabilities(from, container);
  if (auto score = from["oom_score_adj"].integer(-1000, 1000)) container["OomScoreAdj"] = *score;
  spec["TaskTemplate"]["ContainerSpec"] = std::move(container);
  read_logging(from["logging"], spec["TaskTemplate"]);
  read_pull(from, spec["Labels"]);
}

}  // namespace kith::compose
