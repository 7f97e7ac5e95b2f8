#include "cli/projects/stack_build.h"

#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/json.h"
#include "cli/image_platforms.h"
#include "cli/registry_login.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "state/protection.h"

extern "C" char** environ;

namespace kith {
namespace {

using compose::StackBuild;

/// On the images that kith builds.
constexpr const char* kBuilderLabel = "io.kith.built";

/// Null if this host has none of that name.
Result<Json> local_image(const AgentClient& agent, const std::string& name) {
  auto image = ask_json(agent, "/images/" + percent_encode(name) + "/json");
  if (!image && image.error().code == ErrorCode::kNotFound) return Json();
  return image;
}

bool built_by_kith(const Json& image) {
  return image.contains(Json::json_pointer(std::string("/Config/Labels/") + kBuilderLabel));
}

bool lacks_context(const StackBuild& build) {
  std::error_code error;
  return build.context.starts_with('/') && !std::filesystem::is_directory(build.context, error);
}

bool is_deployed(const AgentClient& agent, const std::string& image) {
  const Json filters = {{"label", {std::string(compose::kImageLabel) + "=" + image}}};
  const auto services = ask_list(agent, "/services?filters=" + percent_encode(dump(filters)));
  return services && !services->empty();
}

/// A project's folder on a standby has the Compose file, and not the sources.
bool built_elsewhere(const AgentClient& agent, const StackBuild& build) {
  constexpr std::string_view kFileOption = "--file=";
  std::vector<std::string> recipes = {build.context + "/Dockerfile", build.context + "/dockerfile"};
  for (const std::string& option : build.options)
    if (option.starts_with(kFileOption))
      recipes = {build.dockerfile.empty() ? option.substr(kFileOption.size()) : build.context};
  const auto exists = [](const std::string& path) { return access(path.c_str(), F_OK) == 0; };
  if (!build.context.starts_with('/') || std::ranges::any_of(recipes, exists)) return false;
  const Json filters = {
      {"label",
       Json::array({std::string(compose::kImageLabel) + "=" + build.image, kProtectedLabel})}};
  const auto services = ask_list(agent, "/services?filters=" + percent_encode(dump(filters)));
  return services && !services->empty();
}

bool is_in_registry(const AgentClient& agent, const std::string& image) {
  const auto body = agent.ask(
      "POST", "/kith/v1/images/resolve?with_registry_auth=1&image=" + percent_encode(image), {},
      AgentClient::kPatience, registry_login(image).value_or(""));
  const Json answer = body ? parse_json(*body).value_or(Json()) : Json();
  const Json* registry = member(answer, "registry");
  return registry != nullptr && !text_of(member(*registry, "digest")).empty();
}

bool is_needed(const AgentClient& agent, const StackBuild& build, const Json& image) {
  if (build.always) return true;
  if (!build.may_pull) return image.is_null() || !build.uncached;
  if (lacks_context(build)) return false;
  if (!image.is_null()) return built_by_kith(image) && !build.uncached;
  return !is_deployed(agent, build.image) && !is_in_registry(agent, build.image);
}

std::vector<char*> pointers_to(std::vector<std::string>& words) {
  std::vector<char*> pointers;
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return pointers;
}

/// Returns the exit status. `variables` take precedence over this process's environment.
Result<int> run_program(std::vector<std::string> words, std::vector<std::string> variables,
                        const std::string& input) {
  for (char** at = environ; *at != nullptr; ++at) variables.emplace_back(*at);
  const int file = memfd_create("input", MFD_CLOEXEC);
  if (file < 0) return fail(std::strerror(errno));
  int error = pwrite(file, input.data(), input.size(), 0) == std::ssize(input) ? 0 : ENOSPC;
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, file, STDIN_FILENO);
  posix_spawn_file_actions_adddup2(&files, STDERR_FILENO, STDOUT_FILENO);
  pid_t child = 0;
  if (error == 0)
    error = posix_spawnp(&child, words.front().c_str(), &files, nullptr, pointers_to(words).data(),
                         pointers_to(variables).data());
  posix_spawn_file_actions_destroy(&files);
  close(file);
  if (error != 0) return fail(std::strerror(error));
  int status = 0;
  while (waitpid(child, &status, 0) < 0)
    if (errno != EINTR) return fail(std::strerror(errno));
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

}  // namespace

Result<std::vector<const StackBuild*>> builds_to_run(const AgentClient& agent,
                                                     const compose::Stack& stack, BuildMode mode) {
  std::vector<const StackBuild*> builds;
  if (mode == BuildMode::kNone) return builds;
  for (const StackBuild& build : stack.builds) {
    if (std::ranges::find(builds, build.image, &StackBuild::image) != builds.end()) continue;
    const auto image = local_image(agent, build.image);
    if (!image) return fail(build.at + ": " + image.error().message);
    if (mode == BuildMode::kAuto && !is_needed(agent, build, *image)) continue;
    if (mode == BuildMode::kAuto && built_elsewhere(agent, build)) {
      print_err("warning: %s: this host lacks the sources of %s, so the deployed image stays\n",
                build.at.c_str(), build.image.c_str());
      continue;
    }
    if (lacks_context(build))
      return fail(ErrorCode::kInvalid,
                  build.at + ": the context " + build.context +
                      " is not a folder; correct it, or use an existing image with --no-build");
    builds.push_back(&build);
  }
  return builds;
}

Status run_pull(const AgentClient& agent, const std::string& image) {
  print_out(
      "Pulling %s with your login. Other hosts copy it from here; hosts of another architecture "
      "need --with-registry-auth\n",
      image.c_str());
  const auto status =
      run_program({"docker", "-H", "unix://" + agent.socket(), "pull", "--", image}, {}, {});
  if (status && *status == 0) return {};
  return fail(
      "cannot pull " + image + " on this host" +
      (status ? "" : ": docker: " + status.error().message) +
      "; nothing is deployed. With --with-registry-auth, each host pulls it with your login");
}

Status run_build(const AgentClient& agent, const StackBuild& build) {
  print_out("Building image %s\n", build.image.c_str());
  std::vector<std::string> words = {"docker",
                                    "-H",
                                    "unix://" + agent.socket(),
                                    "build",
                                    "--tag=" + build.image,
                                    std::string("--label=") + kBuilderLabel + "=true"};
  words.insert(words.end(), build.options.begin(), build.options.end());
  words.insert(words.end(), {"--", build.context});
  // An attestation holds the time of the build, so each build would give another image ID.
  std::vector<std::string> variables = {"BUILDX_NO_DEFAULT_ATTESTATIONS=1"};
  for (const auto& [name, value] : build.environment) variables.push_back(name + "=" + value);
  const auto status = run_program(std::move(words), std::move(variables), build.dockerfile);
  if (!status)
    return fail(build.at + ": cannot run the docker client, which builds the image: " +
                status.error().message + "; install it (Debian: docker-cli and docker-buildx)");
  if (*status != 0)
    return fail(build.at + ": docker build exited with " + std::to_string(*status) +
                "; nothing was deployed");
  return {};
}

Status add_built_platforms(const AgentClient& agent, compose::Stack& stack) {
  for (const StackBuild& build : stack.builds) {
    const auto image = local_image(agent, build.image);
    if (!image) return fail(build.at + ": " + image.error().message);
    if (image->is_null() || (build.may_pull && !built_by_kith(*image))) continue;
    const Json platform = {{"architecture", text_of(member(*image, "Architecture"))},
                           {"os", text_of(member(*image, "Os"))}};
    for (compose::StackService& service : stack.services)
      if (Json& task = service.spec["TaskTemplate"]; task["ContainerSpec"]["Image"] == build.image)
        task["Placement"].emplace("Platforms", ImagePlatforms::of(Json::array({platform})));
  }
  return {};
}

}  // namespace kith
