#include "cli/stack_commands.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <sstream>

#include "cli/registry_login.h"
#include "cli/stack_plan.h"
#include "cli/stack_wait.h"
#include "cli/terminal.h"
#include "compose/stack.h"
#include "compose/variables.h"
#include "io/http.h"

extern "C" char** environ;

namespace kith {
namespace {

using compose::Condition;
using compose::Stack;

constexpr size_t kMaxRead = 4u << 20;

/// Lines that name a file stand alone; others begin with who says them.
int fail_with(const Error& error, bool of_file = false) {
  print_err("%s%s\n", of_file ? "" : "kith: ", error.message.c_str());
  return 1;
}

Result<std::string> read_file(const std::string& path) {
  const bool standard = path == "-" || path.ends_with("/-");
  std::FILE* file = standard ? stdin : std::fopen(path.c_str(), "rb");
  if (file == nullptr)
    return fail(errno == ENOENT ? ErrorCode::kNotFound : ErrorCode::kFailed, std::strerror(errno));
  std::string out;
  char chunk[8192];
  size_t got = 0;
  while (out.size() <= kMaxRead && (got = std::fread(chunk, 1, sizeof chunk, file)) > 0)
    out.append(chunk, got);
  const bool broken = std::ferror(file) != 0;
  const std::string why = broken ? std::strerror(errno) : "";
  if (!standard) std::fclose(file);
  if (broken) return fail(why);
  if (out.size() > kMaxRead) return fail("larger than 4 MiB");
  return out;
}

using Environment = std::map<std::string, std::string>;

/// COMPOSE_FILE names them, in the environment or in the `.env` of this folder.
std::vector<std::string> named_files(const Environment& environment) {
  compose::Variables variables(environment);
  if (const auto text = read_file(".env"))
    if (const auto lines = compose::parse_env_file(*text, variables))
      for (const compose::EnvLine& line : *lines)
        if (line.value) variables.add({{line.name, *line.value}});
  const std::string* files = variables.find("COMPOSE_FILE");
  const std::string* separator = variables.find("COMPOSE_PATH_SEPARATOR");
  std::vector<std::string> out;
  if (files == nullptr) return out;
  std::istringstream all(*files);
  for (std::string one;
       std::getline(all, one, separator != nullptr && !separator->empty() ? (*separator)[0] : ':');)
    if (!one.empty()) out.push_back(one);
  return out;
}

/// The files that Compose looks for when none is named.
std::vector<std::string> usual_files() {
  for (const char* name :
       {"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}) {
    if (access(name, F_OK) != 0) continue;
    std::string over = name;
    over.insert(over.rfind('.'), ".override");
    if (access(over.c_str(), F_OK) == 0) return {name, over};
    return {name};
  }
  return {};
}

Result<Stack> read_stack(const StackChoice& choice) {
  compose::StackInput input;
  input.name = choice.name;
  input.profiles = {choice.profiles.begin(), choice.profiles.end()};
  for (char** at = environ; *at != nullptr; ++at) {
    const std::string_view pair = *at;
    const size_t equals = pair.find('=');
    if (equals != pair.npos)
      input.environment[std::string(pair.substr(0, equals))] = pair.substr(equals + 1);
  }
  input.files = choice.files;
  input.by_hand = !input.files.empty();
  if (input.files.empty()) input.files = named_files(input.environment);
  if (input.files.empty()) input.files = usual_files();
  if (input.files.empty()) return fail("no compose.yaml is here; name a file with -f");
  std::error_code error;
  input.directory = std::filesystem::current_path(error).string();
  if (error) return fail("the working directory is gone: " + error.message());
  input.read = read_file;
  return compose::load_stack(input);
}

void warn(const std::vector<std::string>& warnings) {
  for (const std::string& line : warnings) print_err("warning: %s\n", line.c_str());
}

void print_plan(const StackPlan& plan) {
  for (const Change& change : plan.changes) {
    switch (change.kind) {
      case ChangeKind::kKeep:
        continue;
      case ChangeKind::kStray:
        print_out("  %s %s is not in the file; --prune removes it\n", change.what.c_str(),
                  change.name.c_str());
        continue;
      case ChangeKind::kCreate:
        print_out("+ %s %s\n", change.what.c_str(), change.name.c_str());
        break;
      case ChangeKind::kUpdate:
        print_out("~ %s %s\n", change.what.c_str(), change.name.c_str());
        break;
      case ChangeKind::kRemove:
        print_out("- %s %s\n", change.what.c_str(), change.name.c_str());
        break;
    }
    for (const std::string& line : change.lines) print_out("    %s\n", line.c_str());
  }
}

/// Hands on what `docker login` left, to services that stay as they are too: a new password has to
/// reach them. Not to a job, which any update runs again.
Status add_logins(StackPlan& plan) {
  for (Change& change : plan.changes) {
    if (change.service == nullptr) continue;
    const Json& spec = change.body;
    const Json* container = member(*member(spec, "TaskTemplate"), "ContainerSpec");
    auto login = registry_login(text_of(member(*container, "Image")));
    if (!login) return fail(login.error());
    if (login->empty()) continue;
    const Json* mode = member(spec, "Mode");
    const bool job =
        mode != nullptr && (mode->contains("ReplicatedJob") || mode->contains("GlobalJob"));
    if (change.kind == ChangeKind::kKeep && job) continue;
    if (change.kind == ChangeKind::kKeep) {
      change.kind = ChangeKind::kUpdate;
      change.lines = {"its registry's credentials are handed on anew"};
    }
    change.registry_auth = std::move(*login);
  }
  return {};
}

class Deployment {
 public:
  Deployment(const AgentClient& agent, const StackChoice& choice, const Stack& stack)
      : agent_(agent),
        choice_(choice),
        stack_(stack),
        deadline_(std::chrono::steady_clock::now() + std::chrono::seconds(choice.timeout_s)) {}

  int run(StackPlan& plan) {
    for (Change& change : plan.changes) {
      if (change.service != nullptr && !choice_.detach)
        if (auto ready = wait_for_dependencies(*change.service); !ready)
          return fail_with({ready.error().code,
                            ready.error().message + "; " + change.name +
                                ", which waits for it, and what comes after are not deployed yet: "
                                "run it again to go on"});
      if (auto done = apply(change); !done) {
        print_err("%s: %s; what stands before it is done: run it again to go on\n",
                  change.at.empty() ? (change.what + " " + change.name).c_str() : change.at.c_str(),
                  done.error().message.c_str());
        return 1;
      }
    }
    if (choice_.detach) return 0;
    for (const auto& service : stack_.services)
      if (auto runs = wait_for(service, Condition::kStarted, true); !runs)
        return fail_with(runs.error());
    return 0;
  }

 private:
  /// `lasts`: at the end.
  Status wait_for(const compose::StackService& service, Condition condition, bool lasts) {
    if (condition == Condition::kHealthy)
      condition = Condition::kStarted;  // it is waited for anyway
    const auto waited = waited_.find(service.key);
    const bool before = waited != waited_.end();
    if (before && (lasts ? waited->second == Condition::kCompleted
                         : waited->second == condition || condition == Condition::kStarted))
      return {};
    waited_[service.key] = condition;
    auto reached = wait_for_service(agent_, service.name, condition, lasts, deadline_);
    if (!reached) return fail(reached.error());
    if (!before || !lasts) print_out("%s\n", reached->c_str());
    return {};
  }

  Status wait_for_dependencies(const compose::StackService& service) {
    for (const auto& [key, condition] : service.depends_on)
      for (const auto& other : stack_.services)
        if (other.key == key)
          if (auto ready = wait_for(other, condition, false); !ready) return ready;
    return {};
  }

  Status apply(Change& change) {
    const std::string path = "/" + change.what + "s/";
    switch (change.kind) {
      case ChangeKind::kKeep:
      case ChangeKind::kStray:
        return {};
      case ChangeKind::kRemove:
        print_out("Removing %s %s\n", change.what.c_str(), change.name.c_str());
        return said(agent_.ask("DELETE", path + change.id));
      case ChangeKind::kUpdate:
        print_out("Updating %s %s\n", change.what.c_str(), change.name.c_str());
        put_ids(change);
        return said(agent_.ask(
            "POST", path + change.id + "/update?version=" + std::to_string(change.version),
            dump(change.body), AgentClient::kPatience, change.registry_auth));
      case ChangeKind::kCreate:
        break;
    }
    print_out("Creating %s %s\n", change.what.c_str(), change.name.c_str());
    put_ids(change);
    const auto answer = agent_.ask("POST", path + "create", dump(change.body),
                                   AgentClient::kPatience, change.registry_auth);
    if (!answer) return fail(answer.error());
    const Json made = Json::parse(*answer, nullptr, false);
    made_[change.what + "/" + change.name] = text_of(member(made, "ID"));
    return {};
  }

  static Status said(const Result<std::string>& answer) {
    if (!answer) return fail(answer.error());
    return {};
  }

  /// Of secrets and configs that were made only now.
  void put_ids(Change& change) const {
    if (change.service == nullptr) return;
    Json& container = change.body["TaskTemplate"]["ContainerSpec"];
    for (const auto& [kind, list, id, name] :
         {std::tuple("secret", "Secrets", "SecretID", "SecretName"),
          {"config", "Configs", "ConfigID", "ConfigName"}}) {
      if (!container.contains(list)) continue;
      for (Json& one : container[list])
        if (const auto found = made_.find(std::string(kind) + "/" + text_of(member(one, name)));
            found != made_.end())
          one[id] = found->second;
    }
  }

  const AgentClient& agent_;
  const StackChoice& choice_;
  const Stack& stack_;
  Deadline deadline_;
  std::map<std::string, Condition> waited_;  ///< by key
  std::map<std::string, std::string> made_;
};

}  // namespace

int deploy_stack(const AgentClient& agent, const StackChoice& choice) {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  const auto stack = read_stack(choice);
  if (!stack) return fail_with(stack.error(), stack.error().code == ErrorCode::kInvalid);
  auto plan = plan_stack(agent, *stack, choice.prune, choice.with_registry_auth);
  if (!plan) {
    warn(stack->warnings);
    return fail_with(plan.error(), plan.error().code == ErrorCode::kInvalid);
  }
  warn(plan->warnings);
  if (choice.with_registry_auth)
    if (auto known = add_logins(*plan); !known) return fail_with(known.error());
  if (choice.dry_run) {
    print_plan(*plan);
    print_out("%s\n", plan->anything() ? "Nothing was changed: this was a dry run."
                                       : "Nothing would change.");
    return 0;
  }
  if (choice.detach)
    for (const auto& service : stack->services)
      if (!service.depends_on.empty()) {
        print_err(
            "%s",
            "warning: with --detach nothing waits for what depends_on asks; only the order is "
            "kept\n");
        break;
      }
  return Deployment(agent, choice, *stack).run(*plan);
}

int diff_stack(const AgentClient& agent, const StackChoice& choice) {
  const auto stack = read_stack(choice);
  if (!stack) return fail_with(stack.error(), stack.error().code == ErrorCode::kInvalid), 2;
  const auto plan = plan_stack(agent, *stack, choice.prune, choice.with_registry_auth);
  if (!plan) return fail_with(plan.error(), plan.error().code == ErrorCode::kInvalid), 2;
  warn(plan->warnings);
  print_plan(*plan);
  return plan->anything() ? 1 : 0;
}

}  // namespace kith
