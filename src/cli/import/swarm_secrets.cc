#include "cli/import/swarm_secrets.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>

#include "base/json.h"
#include "cli/import/import_command.h"
#include "cli/import/kept_volumes.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/log_frames.h"

namespace kith::swarm {
namespace {

constexpr auto kReaderStart = std::chrono::seconds(60);
constexpr const char* kReaderPath = "/kith";

Result<Json> post(const AgentClient& docker, const std::string& target, const Json& body) {
  const auto answer = docker.ask("POST", target, dump(body));
  if (!answer) return fail(answer.error());
  return Json::parse(*answer, nullptr, false);
}

/// The ID of its container, once that runs.
Result<std::string> start_reader(const AgentClient& docker, const std::string& self,
                                 const std::vector<Object*>& secrets) {
  std::error_code error;
  const std::string program = std::filesystem::read_symlink("/proc/self/exe", error);
  if (const Status made = make_empty_image(docker, kReaderName); !made) return fail(made.error());
  // By its ID, Swarm looks for the image in no registry.
  const auto image = ask_json(docker, std::string("/images/") + kReaderName + "/json");
  if (!image) return fail(image.error());
  Json container = {{"Image", text_at(*image, "Id")},
                    {"Command", Json::array({kReaderPath, kSecretReaderCommand})},
                    {"StopSignal", "SIGKILL"}};
  container["Mounts"].push_back(
      {{"Type", "bind"}, {"Source", program}, {"Target", kReaderPath}, {"ReadOnly", true}});
  container["Privileges"]["SELinuxContext"]["Disable"] = true;  // or it may not run the program
  for (const Object* secret : secrets)
    container["Secrets"].push_back(
        {{"SecretID", secret->id},
         {"SecretName", secret->name()},
         {"File", {{"Name", secret->id}, {"UID", "0"}, {"GID", "0"}, {"Mode", 0400}}}});
  const Json task = {{"ContainerSpec", container},
                     {"LogDriver", {{"Name", "none"}}},
                     {"RestartPolicy", {{"Condition", "none"}}},
                     {"Placement", {{"Constraints", Json::array({"node.id==" + self})}}}};
  const auto made =
      post(docker, "/services/create", {{"Name", kReaderName}, {"TaskTemplate", task}});
  if (!made) return fail(made.error());
  const std::string filter = dump({{"service", Json::array({text_at(*made, "ID")})}});
  for (const auto end = std::chrono::steady_clock::now() + kReaderStart;;) {
    const auto tasks = ask_list(docker, "/tasks?filters=" + percent_encode(filter));
    if (!tasks) return fail(tasks.error());
    const Json status = tasks->empty() ? Json() : field(tasks->front(), {"Status"});
    if (text_at(status, "State") == "running")
      return text_at(field(status, {"ContainerStatus"}), "ContainerID");
    if (status.contains("Err") || std::chrono::steady_clock::now() > end)
      return fail("the task that reads it does not start on this manager: " +
                  text_at(status, status.contains("Err") ? "Err" : "Message") +
                  ". The manager must be active, as after `docker -H unix://" + docker.socket() +
                  " node update --availability active " + self + "`");
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
}

Result<std::string> read_one(const AgentClient& docker, const std::string& container,
                             const std::string& id) {
  const auto exec =
      post(docker, "/containers/" + container + "/exec",
           {{"AttachStdout", true}, {"Cmd", Json::array({kReaderPath, kSecretReaderCommand, id})}});
  if (!exec) return fail(exec.error());
  const auto frames = docker.ask("POST", "/exec/" + text_at(*exec, "Id") + "/start", "{}");
  if (!frames) return fail(frames.error());
  std::string line;
  LogCutter cutter(true, [&](LogOutput, std::string_view text) { line += text; });
  // The newline shows that nothing is missing.
  const bool whole = cutter.take(as_bytes(*frames)) && line.ends_with('\n');
  if (whole) line.pop_back();
  if (!whole || !from_base64(line)) return fail("the task that reads it gave no value");
  return line;
}

}  // namespace

void read_secrets(const AgentClient& docker, const std::string& self, Plan& plan) {
  std::vector<Object*> secrets;
  for (Object& object : plan.objects)
    if (object.kind == "secret") secrets.push_back(&object);
  remove_reader(docker);
  if (secrets.empty()) return;
  const auto container = start_reader(docker, self, secrets);
  for (Object* secret : secrets) {
    const auto value = container ? read_one(docker, *container, secret->id) : container;
    if (value)
      secret->body["Data"] = *value;
    else
      plan.refusals.push_back("secret " + secret->name() +
                              " cannot be read: " + value.error().message);
  }
  remove_reader(docker);
}

void remove_reader(const AgentClient& docker) {
  const std::string name = kReaderName;
  (void)docker.ask("DELETE", "/services/" + name);
  // Swarm would remove the container later, and the image cannot go before it.
  const std::string filter =
      dump({{"label", Json::array({"com.docker.swarm.service.name=" + name})}});
  for (const Json& container :
       ask_list(docker, "/containers/json?all=1&filters=" + percent_encode(filter))
           .value_or(Json()))
    (void)docker.ask("DELETE", "/containers/" + text_at(container, "Id") + "?force=1");
  (void)docker.ask("DELETE", "/images/" + name + "?force=1");
}

}  // namespace kith::swarm

int kith::run_secret_reader(const char* id) {
  constexpr unsigned kLifeSeconds = 600;
  if (id == nullptr) return static_cast<int>(sleep(kLifeSeconds) != 0);
  std::ifstream file(std::string("/run/secrets/") + id, std::ios::binary);
  const std::string value{std::istreambuf_iterator<char>(file), {}};
  if (value.empty()) return 1;
  print(to_base64(as_bytes(value)) + "\n");
  return 0;
}
