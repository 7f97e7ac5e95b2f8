#include "cli/projects/project.h"

#include <unistd.h>

#include <array>
#include <cstdio>
#include <thread>

#include "base/bytes.h"
#include "base/json.h"
#include "base/shell_word.h"
#include "base/size_text.h"
#include "cli/projects/copy_meter.h"
#include "cli/projects/deployed_project.h"
#include "cli/projects/stack_input.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"
#include "snapshots/definitions.h"
#include "state/subject.h"

namespace kith {
namespace {

/// Null if there is none.
Result<Json> setting_config(const AgentClient& agent, const std::string& name) {
  const auto configs = list_by_label(agent, "/configs", kProtectedStackLabel + ("=" + name));
  if (!configs) return configs;
  for (const Json& config : *configs)
    if (field(config, {"Spec", "Name"}) == protection_config_name(name)) return config;
  return Json();
}

Result<Json> find_project(const Result<Json>& projects, const std::string& name) {
  if (!projects) return projects;
  for (const Json& project : *projects)
    if (text_at(project, "name") == name) return project;
  return fail(ErrorCode::kNotFound,
              "kith does not run the project " + name + ". `kith protect` in its folder starts it");
}

/// One line that a terminal overwrites. A log gets a new one every few seconds.
class CopyProgress {
 public:
  void show(const std::string& line, Instant now) {
    constexpr Duration kLogEvery = std::chrono::seconds(3);
    if (terminal_ && line != last_) {
      if (line.starts_with("Copying") && last_.starts_with("Copying"))
        rewind_line();
      else
        end();
      print_out("%-40s", line.c_str());
      (void)std::fflush(stdout);
    } else if (!terminal_ && line != logged_ && now >= log_at_) {
      print_out("%s\n", (logged_ = line).c_str());
      log_at_ = now + kLogEvery;
    }
    last_ = line;
  }
  void end() const {
    if (terminal_ && !last_.empty()) print("\n");
  }

 private:
  bool terminal_ = isatty(STDOUT_FILENO) != 0;
  std::string last_;
  std::string logged_;
  Instant log_at_ = Instant::min();
};

std::string progress_line(const Json& project, CopyMeter& meter) {
  const Json& copy = field(project, {"copying"});
  if (copy.is_null()) return "Waiting: " + text_at(field(project, {"objections"}).front(), "text");
  meter.note(copy.value("read_bytes", int64_t{0}), copy.value("total_bytes", int64_t{0}));
  return "Copying  " + size_text(meter.done()) + " of " + size_text(meter.total());
}

/// Nothing if there is none, or if the cluster also has a service of that name.
std::optional<DeployedProject> project_called(const AgentClient& agent, const std::string& name) {
  const auto project = DeployedProject::read(agent, name);
  if (!project || project->services.empty()) return {};
  const Json service = ask_json(agent, "/services/" + percent_encode(name)).value_or(Json());
  return field(service, {"Spec", "Name"}) == name ? std::nullopt : std::optional(*project);
}

struct FolderProject {
  std::string name;  ///< empty: this folder has no Compose file
  bool may_have_service = false;
};

FolderProject folder_project(const AgentClient& agent, StackChoice choice,
                             const std::string& service) {
  choice.profiles = {"*"};
  const auto stack = read_stack(agent, choice);
  // A file with a fault may have any service.
  if (!stack) return {{}, has_compose_file(choice)};
  const auto deployed = DeployedProject::read(agent, stack->name);
  return {stack->name,
          !deployed || deployed->find(service) ||
              std::ranges::count(stack->services, service, &compose::StackService::key) != 0};
}

tl::unexpected<Error> not_a_service(const std::string& command, const std::string& project,
                                    const std::vector<std::string>& rest) {
  std::string line = "kith " + command + " -p " + project;
  for (const std::string& word : rest) line += " " + shell_word(word);
  return fail(project + " is a project, not a service. Name it with -p, as in `" + line + "`");
}

}  // namespace

bool names_project(const StackChoice& choice) {
  return !choice.name.empty() || !choice.files.empty() || !choice.project_directory.empty();
}

Status take_project_name(const AgentClient& agent, const std::string& command, StackChoice& choice,
                         std::vector<std::string>& services) {
  if (services.empty() || names_project(choice) || !project_called(agent, services[0])) return {};
  const FolderProject here = folder_project(agent, choice, services[0]);
  if (here.may_have_service) return {};
  if (services.size() > 1 || (!here.name.empty() && here.name != services[0]))
    return not_a_service(command, services[0], {services.begin() + 1, services.end()});
  choice.name = std::exchange(services, {})[0];
  return {};
}

Status check_service_name(const AgentClient& agent, const std::string& command,
                          const StackChoice& choice, const std::string& name,
                          std::vector<std::string> rest) {
  const auto project = names_project(choice) ? std::nullopt : project_called(agent, name);
  if (!project || folder_project(agent, choice, name).may_have_service) return {};
  if (rest.empty() || !project->find(rest[0]))
    rest.insert(rest.begin(), project->services.back().name);
  return not_a_service(command, name, rest);
}

Status take_whole_project(const AgentClient& agent, StackChoice& choice, const std::string& name) {
  if (name.empty()) return {};
  if (const FolderProject here = folder_project(agent, choice, name);
      here.may_have_service && here.name != name)
    return fail(name + " may mean a service of this folder, which `kith stop " + name +
                "` stops. For a project of that name, run `kith down -p " + name + "`");
  choice.name = name;
  return {};
}

Result<std::string> move_target(const AgentClient& agent, StackChoice& choice, bool whole,
                                const std::string& first, const std::string& second) {
  if (!choice.name.empty() && !second.empty())
    return fail("after -p, name only the host: `kith move -p " + choice.name + " " + second + "`");
  if (!choice.name.empty()) return first;
  const bool is_project = project_called(agent, first).has_value();
  if (!whole && is_project)
    return fail(first + " is a project, not a replica. Run `kith move --stack " + first + " " +
                (second.empty() ? "HOST" : second) + "`");
  if (!whole) return second;
  const std::string here =
      is_project || !second.empty() ? "" : project_name(agent, choice).value_or("");
  choice.name = here.empty() ? first : here;
  return here.empty() ? second : first;
}

Result<std::string> project_name(const AgentClient& agent, const StackChoice& choice) {
  if (!choice.name.empty()) return choice.name;
  const auto stack = read_stack(agent, choice);
  if (!stack) return fail(stack.error());
  return stack->name;
}

Result<Json> project_services(const AgentClient& agent, const std::string& name) {
  if (name != kClusterProject)
    return list_by_label(agent, "/services", kStackNameLabel + ("=" + name));
  auto all = ask_list(agent, "/services");
  if (all)
    std::erase_if(all->get_ref<Json::array_t&>(), [](const Json& service) {
      return !text_of(&field(service, {"Spec", "Labels", kStackNameLabel})).empty();
    });
  return all;
}

Result<std::optional<Protection>> read_protection(const AgentClient& agent,
                                                  const std::string& name) {
  const auto config = setting_config(agent, name);
  if (!config) return fail(config.error());
  return protection_in(
      {{kProtectionLabel, text_of(&field(*config, {"Spec", "Labels", kProtectionLabel}))}});
}

Status write_protection(const AgentClient& agent, const std::string& name,
                        const Protection& protection) {
  const auto config = setting_config(agent, name);
  if (!config) return fail(config.error());
  Json spec = config->is_null() ? Json{{"Name", protection_config_name(name)},
                                       {"Labels", {{kProtectedStackLabel, name}}},
                                       {"Data", to_base64(as_bytes(name))}}
                                : field(*config, {"Spec"});
  const Json setting = to_json(protection);
  if (std::exchange(spec["Labels"][kProtectionLabel], setting) == setting) return {};
  const std::string route = config->is_null() ? "create"
                                              : text_at(*config, "ID") + "/update?version=" +
                                                    dump(field(*config, {"Version", "Index"}));
  const auto written = agent.ask("POST", "/configs/" + route, dump(spec));
  return written ? Status{} : fail(written.error());
}

Status remove_protection(const AgentClient& agent, const std::string& name) {
  const auto config = setting_config(agent, name);
  if (!config) return fail(config.error());
  if (config->is_null()) return {};
  const auto removed = agent.ask("DELETE", "/configs/" + text_at(*config, "ID"));
  return removed ? Status{} : fail(removed.error());
}

Result<Json> project_state(const AgentClient& agent, const std::string& name) {
  constexpr Duration kPrimaryAnswers = std::chrono::seconds(3);
  std::string route = "/kith/v1/projects";
  auto here = find_project(ask_list(agent, route), name);
  if (!here && here.error().code == ErrorCode::kNotFound)
    if (auto unit = find_project(ask_list(agent, route = "/kith/v1/hosts"), name)) here = unit;
  const std::string primary = here ? text_at(*here, "primary") : "";
  if (primary.empty() || primary == text_at(*here, "seen_from")) return here;
  const auto answer =
      agent.ask("GET", route + "?node=" + percent_encode(primary), {}, kPrimaryAnswers);
  if (const auto there = find_project(Json::parse(answer.value_or("[]"), nullptr, false), name))
    for (const char* key : {"copying", "lag_ms", "backlog"}) (*here)[key] = field(*there, {key});
  return here;
}

Result<Json> await_protected(const AgentClient& agent, const std::string& name, Duration patience,
                             const std::set<std::string>& borne) {
  // Hosts learn of each other's changes within this, and retry what has failed.
  constexpr Duration kObjectionLasts = std::chrono::seconds(45);
  constexpr Duration kQuiet = std::chrono::seconds(2);
  CopyProgress progress;
  CopyMeter meter;
  Json last_copy;
  const Instant began = read_now().mono;
  Instant changed_at = began;
  Instant syncing_at = began;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(300))) {
    auto project = project_state(agent, name);
    if (!project) return progress.end(), project;
    const Json& objections = field(*project, {"objections"});
    const auto is_borne = [&](const Json& one) {
      return borne.contains(text_at(one, "code")) || (!borne.empty() && one.contains("stuck"));
    };
    if (std::all_of(objections.begin(), objections.end(), is_borne)) return progress.end(), project;
    const auto passes = [&](const Json& one) {
      return is_borne(one) || field(one, {"passing"}) == true;
    };
    const Instant now = read_now().mono;
    const bool copying = !field(*project, {"copying"}).is_null();
    const bool syncing =
        copying || text_at(*project, "protection") == "syncing" ||
        (!borne.empty() && std::all_of(objections.begin(), objections.end(), passes));
    if (syncing) syncing_at = now;
    // A copy that starts over advances although its line stays.
    if (copying &&
        std::exchange(last_copy, field(*project, {"copying"})) != field(*project, {"copying"}))
      changed_at = now;
    if (copying || now - (syncing ? began : syncing_at + 2 * kQuiet) >= kQuiet)
      progress.show(progress_line(*project, meter), now);
    if (now - changed_at < patience && now - syncing_at < kObjectionLasts) continue;
    progress.end();
    const Subject subject = Subject::of_project(name, text_at(*project, "unit") == name);
    std::string message = subject.text() + " is not protected yet:";
    for (const Json& objection : field(*project, {"objections"}))
      message += "\n  " + text_at(objection, "text");
    return fail(message + "\nkith keeps trying. Run " +
                (text_at(*project, "unit").empty() ? "`kith protect` again to wait for it"
                                                   : "`kith status` to see how far it is"));
  }
}

void warn_of_objections(const Json& state) {
  for (const Json& one : field(state, {"objections"}))
    print_err("warning: %s\n", text_at(one, "text").c_str());
}

bool confirm(const std::string& question, bool yes) {
  if (yes) return true;
  print(question + " [y/N] ");
  (void)std::fflush(stdout);
  std::array<char, 16> line{};
  const bool answered = std::fgets(line.data(), line.size(), stdin) != nullptr;
  if (line[0] == 'y' || line[0] == 'Y') return true;
  print_err("%s", answered ? "Nothing was changed.\n"
                           : "\nkith: there was no answer, so nothing was changed. Add --yes\n");
  return false;
}

Result<Json> list_by_label(const AgentClient& agent, const std::string& route,
                           const std::string& label) {
  return ask_list(agent,
                  route + "?filters=" + percent_encode(dump({{"label", Json::array({label})}})));
}

}  // namespace kith
