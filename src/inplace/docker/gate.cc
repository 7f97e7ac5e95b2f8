#include "inplace/docker/gate.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fstream>
#include <sstream>

#include "base/json.h"
#include "inplace/docker/marks.h"
#include "volumes/tree/files.h"

namespace kith::inplace {
namespace {

constexpr const char* kPathAdvice =
    ". Put /usr/local/sbin at the front of the PATH of containerd and Docker, and restart them";

bool gate_place_taken() {
  struct stat info {};
  std::string head(kGateHead.size(), '\0');
  std::ifstream(kGatePath).read(head.data(), std::ssize(head));
  return lstat(kGatePath, &info) == 0 && (!S_ISREG(info.st_mode) || head != kGateHead) &&
         info.st_size != 0;
}

std::string taken_place_text() {
  return std::string(kGatePath) + " is another program's file. Move it to /usr/local/bin";
}

/// The PATH of each containerd on this host.
std::vector<std::string> containerd_paths() {
  std::vector<std::string> out;
  for (const std::string& process : marks_in("/proc")) {
    std::string line;
    if (!std::getline(std::ifstream("/proc/" + process + "/comm"), line) || line != "containerd")
      continue;
    for (std::ifstream all("/proc/" + process + "/environ"); std::getline(all, line, '\0');)
      if (line.starts_with("PATH=")) out.push_back(line.substr(line.find('=') + 1));
  }
  return out;
}

bool leads_to_gate(const std::string& path) {
  std::istringstream folders(path);
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (folder == kGateFolder) return true;
    if (is_there(folder + "/runc")) break;
  }
  return false;
}

}  // namespace

std::string gate_obstacle() {
  if (gate_place_taken()) return taken_place_text();
  if (access(kGateFolder, W_OK) != 0)
    return volumes::errno_fault("write to", kGateFolder).value().message +
           ". Run `kith install` for the current kith.service. If /usr is read-only, mount a "
           "writable folder there first";
  const std::vector<std::string> paths = containerd_paths();
  if (paths.empty() || std::ranges::any_of(paths, leads_to_gate)) return {};
  return std::string("Docker would bypass ") + kGatePath + kPathAdvice;
}

Status install_gate(const std::string& script) {
  if (gate_place_taken()) return script.empty() ? Status{} : fail(taken_place_text());
  if (script.empty())
    return !is_there(kGatePath) || unlink(kGatePath) == 0
               ? Status{}
               : volumes::errno_fault("remove", kGatePath);
  if (volumes::read_file(kGatePath).value_or("") == script && access(kGatePath, X_OK) == 0)
    return {};
  const std::string draft = kGateFolder + std::string("/.kith-gate");
  if (Status written = volumes::replace_file(draft, script); !written) return written;
  // Others may run it: rootless engines find it on their PATH too.
  if (chmod(draft.c_str(), 0755) != 0 ||
      fsync(volumes::Fd(open(draft.c_str(), O_RDONLY | O_CLOEXEC)).get()) != 0 ||
      rename(draft.c_str(), kGatePath) != 0)
    return volumes::errno_fault("install", kGatePath);
  return volumes::sync_folder(kGateFolder);
}

Status prove_gate(const DockerState& docker, const std::string& runtime) {
  constexpr size_t kEmptyArchive = 1024;
  const std::string name = kCanary;
  const volumes::Engine& engine = docker.engine;
  const auto clean_up = [&] {
    (void)engine.ask("DELETE", "/containers/" + name + "?force=1");
    (void)engine.ask("DELETE", "/images/" + name);
    unmark(kInPlaceRun, name);
  };
  clean_up();
  mark(kInPlaceRun, name);
  auto step =
      engine.ask("POST", "/images/create?fromSrc=-&repo=" + name, std::string(kEmptyArchive, '\0'));
  if (step)
    step = engine.ask("POST", "/containers/create?name=" + name,
                      dump({{"Image", name},
                            {"Cmd", {"/" + name}},
                            {"HostConfig",
                             {{"NetworkMode", "none"},
                              {"Runtime", runtime},
                              {"LogConfig", {{"Type", "none"}}}}}}));
  if (step) step = engine.ask("POST", "/containers/" + name + "/start");
  clean_up();
  const std::string said = step ? "" : step.error().message;
  if (said.find(kCanaryRefused) != std::string::npos) return {};
  // The real runtime has looked for the canary's program.
  if (step || said.find("\"/" + name) != std::string::npos)
    return fail("Docker bypasses " + std::string(kGatePath) +
                (runtime.empty() ? "" : " with the runtime " + runtime) + kPathAdvice);
  return fail(std::string(kGatePath) + " cannot be tested: " + said);
}

}  // namespace kith::inplace
