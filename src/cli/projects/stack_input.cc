#include "cli/projects/stack_input.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "base/json.h"
#include "cli/projects/host_commands.h"
#include "io/http.h"
#include "state/protection.h"

extern "C" char** environ;

namespace kith {
namespace {

constexpr size_t kMaxRead = 4u << 20;

tl::unexpected<Error> file_error(int number) {
  const ErrorCode code = number == ENOENT || number == ENOTDIR ? ErrorCode::kNotFound
                         : number == EISDIR                    ? compose::kIsFolder
                                                               : ErrorCode::kFailed;
  return fail(code, std::strerror(number));
}

std::set<std::string> services_without_relabel(const AgentClient& agent) {
  std::set<std::string> names;
  for (const Json& service : ask_list(agent, "/services").value_or(Json()))
    if (field(service, {"Spec", "Labels", "io.kith.relabel"}).is_null())
      names.insert(text_of(&field(service, {"Spec", "Name"})));
  return names;
}

bool uses_selinux(const AgentClient& agent) {
  for (const Json& node : ask_list(agent, "/kith/v1/nodes").value_or(Json()))
    if (field(node, {"selinux"}) == true) return true;
  return false;
}

bool stack_exists(const AgentClient& agent, const std::string& name) {
  const Json filters = {{"label", {std::string(compose::kNamespaceLabel) + "=" + name}}};
  const std::string query = "?filters=" + percent_encode(dump(filters));
  if (const auto services = ask_list(agent, "/services" + query); services && !services->empty())
    return true;
  const auto answer = ask_json(agent, "/volumes" + query);
  const Json* volumes = answer ? member(*answer, "Volumes") : nullptr;
  return volumes != nullptr && !volumes->empty();
}

/// Converted, or protected in place.
bool is_protected_project(const AgentClient& agent, const std::string& name) {
  for (const Json& service : ask_list(agent, "/services").value_or(Json()))
    if (const Json& labels = field(service, {"Spec", "Labels"});
        labels.contains(kProtectedLabel) && field(labels, {compose::kNamespaceLabel}) == name)
      return true;
  return !check_not_in_place(agent, name, {});
}

/// A path that ends in `/-` is standard input.
Result<std::string> read_file(const std::string& path) {
  const bool standard = path.ends_with("/-");
  std::FILE* file = standard ? stdin : std::fopen(path.c_str(), "rb");
  if (file == nullptr) return file_error(errno);
  std::string text;
  std::array<char, 8192> chunk{};
  size_t got = 0;
  while (text.size() <= kMaxRead && (got = std::fread(chunk.data(), 1, chunk.size(), file)) > 0)
    text.append(chunk.data(), got);
  const int error = std::ferror(file) != 0 ? errno : 0;
  if (!standard) std::fclose(file);
  if (error != 0) return file_error(error);
  if (text.size() > kMaxRead) return fail(ErrorCode::kTooLarge, "larger than 4 MiB");
  return text;
}

}  // namespace

Result<compose::StackInput> stack_input(const StackChoice& choice) {
  compose::StackInput input;
  input.files = choice.files;
  input.env_files = choice.env_files;
  input.project_directory = choice.project_directory;
  input.name = choice.name;
  input.profiles = {choice.profiles.begin(), choice.profiles.end()};
  for (char** at = environ; *at != nullptr; ++at) {
    const std::string_view pair = *at;
    const size_t equals = pair.find('=');
    if (equals != pair.npos)
      input.environment[std::string(pair.substr(0, equals))] = pair.substr(equals + 1);
  }
  std::error_code error;
  input.directory = std::filesystem::current_path(error).string();
  if (error) return fail("the working directory no longer exists: " + error.message());
  input.read = read_file;
  return input;
}

bool has_compose_file(const StackChoice& choice) {
  bool found = false;
  auto input = stack_input(choice);
  if (!input) return false;
  input->read = [&](const std::string& path) {
    auto text = read_file(path);
    found =
        found || (!path.ends_with(".env") && (text || text.error().code != ErrorCode::kNotFound));
    return text;
  };
  (void)compose::load_stack(*input);
  return found;
}

Result<compose::Stack> read_stack(const AgentClient& agent, const StackChoice& choice) {
  auto input = stack_input(choice);
  if (!input) return fail(input.error());
  input->selinux = uses_selinux(agent);
  input->without_relabel = services_without_relabel(agent);
  input->stack_exists = [&](const std::string& name) { return stack_exists(agent, name); };
  input->is_compose_project = [&](const std::string& name) {
    return choice.protect.asked || is_protected_project(agent, name);
  };
  return compose::load_stack(*input);
}

}  // namespace kith
