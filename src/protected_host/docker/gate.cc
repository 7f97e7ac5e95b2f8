#include "protected_host/docker/gate.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "base/json.h"
#include "copier/tree/files.h"
#include "protected_host/docker/marks.h"
#include "protected_host/gate_place.h"

namespace kith::protected_host {
namespace {

constexpr const char* kDockerInitScript = "/etc/init.d/docker";

bool is_same_file(const std::string& one, const std::string& other) {
  std::error_code missing;
  return std::filesystem::equivalent(one, other, missing);
}

bool gate_place_taken() {
  struct stat info {};
  std::string head(kGateHead.size(), '\0');
  std::ifstream(kGatePath).read(head.data(), std::ssize(head));
  return lstat(kGatePath, &info) == 0 && (!S_ISREG(info.st_mode) || head != kGateHead) &&
         info.st_size != 0;
}

std::string taken_place_text() {
  const std::string taken = std::string(kGatePath) + " is another program's file. ";
  if (is_same_file(kGateFolder, "/usr/bin") || is_same_file(kGateFolder, "/usr/sbin"))
    return taken + "Replace the link " + kGateFolder + " with a folder, and restart the host";
  return taken + "Move it to " +
         (is_same_file(kGateFolder, "/usr/local/bin") ? "/usr/bin" : "/usr/local/bin");
}

/// Whether a search of this PATH finds the gate first, under any name of its folder.
bool leads_to_gate(const std::string& path) {
  std::istringstream folders(path);
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (folder == kGateFolder || is_same_file(folder, kGateFolder)) return true;
    if (access((folder + "/runc").c_str(), X_OK) == 0) break;
  }
  return false;
}

/// What the environments of this host's containerd processes show. Kubernetes may have its own.
struct Containerds {
  bool any = false;
  bool reach_gate = false;
  bool of_snap = false;

  [[nodiscard]] bool bypass() const { return any && !reach_gate; }
};

Containerds find_containerds() {
  Containerds out;
  for (const std::string& process : marks_in("/proc")) {
    const std::string top = "/proc/" + process;
    std::string line;
    if (!std::getline(std::ifstream(top + "/comm"), line) || line != "containerd" ||
        !is_same_file(top + "/ns/pid", "/proc/self/ns/pid"))
      continue;
    std::string path;
    std::string snap;
    for (std::ifstream all(top + "/environ"); std::getline(all, line, '\0');) {
      if (line.starts_with("PATH=")) path = line.substr(line.find('=') + 1);
      if (line.starts_with("SNAP_NAME=")) snap = line.substr(line.find('=') + 1);
    }
    out.any = out.any || !path.empty();
    out.of_snap = out.of_snap || snap == "docker";
    out.reach_gate = out.reach_gate || (snap.empty() && leads_to_gate(path));
  }
  return out;
}

bool runs_openrc() {
  return is_there("/run/openrc/softlevel");
}

/// Debian's script is no service of OpenRC's own, and sets another PATH.
bool openrc_sets_dockers_path() {
  std::string first;
  return runs_openrc() && std::getline(std::ifstream(kDockerInitScript), first) &&
         first.find("openrc-run") != std::string::npos;
}

bool has_openrc_path_file() {
  return copier::read_file(kOpenRcPathFile).value_or("").find(kOpenRcPathLine) != std::string::npos;
}

/// Docker's service needs containerd's if there is one, and restarts with it.
std::string containerd_service() {
  return is_there("/run/openrc/started/containerd") ? "containerd" : "docker";
}

std::string bypass_advice(const Containerds& running) {
  const std::string restart = ", which restarts its containers";
  if (running.of_snap)
    return "It is a snap, which runs only its own runc. Install Docker from a package of Docker "
           "or your distribution, or use plain `kith protect`";
  if (openrc_sets_dockers_path())
    return has_openrc_path_file()
               ? "Run `rc-service " + containerd_service() + " restart` there" + restart
               : std::string("Run `kith install` there. It adds ") + kOpenRcPathFile +
                     ", and offers to restart Docker";
  if (is_there("/run/systemd/system"))
    return "`systemctl cat containerd docker` shows which file sets their PATH. Put "
           "/usr/local/sbin first there, and restart both";
  if (is_there(kDockerInitScript))
    return "Add the line PATH=/usr/local/sbin:$PATH to /etc/default/docker, and restart Docker" +
           restart;
  return "Put /usr/local/sbin at the front of the PATH of containerd and Docker, and restart them";
}

BootFacts read_boot_facts() {
  const auto text = [](const std::string& path) { return copier::read_file(path).value_or(""); };
  BootFacts out{text("/proc/1/mountinfo"), text("/etc/fstab"), runs_openrc()};
  if (out.openrc) return out.docker_settings = text("/etc/conf.d/docker"), out;
  for (const std::string top :
       {"/etc/systemd/system/", "/run/systemd/generator/", "/usr/lib/systemd/system/"}) {
    out.units.merge(marks_in(top, false));
    out.boot_units.merge(marks_in(top + "local-fs.target.requires", false));
    const std::string drop_ins = top + "docker.service.d/";
    for (const std::string& name : marks_in(drop_ins, false))
      if (name.ends_with(".conf")) out.docker_settings += text(drop_ins + name) + "\n";
  }
  return out;
}

/// As `why_gate_can_vanish` takes them.
std::vector<std::string> gate_folders() {
  namespace fs = std::filesystem;
  std::error_code unknown;
  std::vector<std::string> out = {fs::weakly_canonical(kGateFolder, unknown)};
  for (fs::path at = kGateFolder; at.has_relative_path(); at = at.parent_path())
    if (fs::is_symlink(at, unknown)) out.push_back(fs::weakly_canonical(at.parent_path(), unknown));
  return out;
}

}  // namespace

std::string openrc_service_to_restart() {
  if (!openrc_sets_dockers_path() || !has_openrc_path_file()) return {};
  return find_containerds().bypass() ? containerd_service() : "";
}

std::string gate_boot_obstacle() {
  if (openrc_sets_dockers_path() && !has_openrc_path_file())
    return std::string("Docker would bypass ") + kGatePath + " after a boot. " + bypass_advice({});
  return why_gate_can_vanish(read_boot_facts(), gate_folders());
}

std::string gate_obstacle() {
  const Containerds running = find_containerds();
  const std::string bypass =
      std::string("Docker would bypass ") + kGatePath + ". " + bypass_advice(running);
  if (running.of_snap) return bypass;
  if (gate_place_taken()) return taken_place_text();
  if (access(kGateFolder, W_OK) != 0) {
    const bool absent = errno == ENOENT;
    const std::string fault = copier::errno_fault("write to", kGateFolder).value().message;
    return fault + (absent ? ". Create that folder, and run `kith install`"
                           : ". Run `kith install` for the current kith.service. If /usr is "
                             "read-only, first mount a folder of a disk there with a line in "
                             "/etc/fstab");
  }
  // A restart of Docker is in vain while the gate could vanish.
  if (std::string why = why_gate_can_vanish(read_boot_facts(), gate_folders()); !why.empty())
    return why;
  return running.bypass() ? bypass : gate_boot_obstacle();
}

Status install_gate(const std::string& script) {
  if (gate_place_taken()) return script.empty() ? Status{} : fail(taken_place_text());
  if (script.empty())
    return !is_there(kGatePath) || unlink(kGatePath) == 0
               ? Status{}
               : copier::errno_fault("remove", kGatePath);
  // It names projects and paths. Another user's search of the PATH passes over it.
  constexpr mode_t kGateMode = S_IRWXU;
  if (struct stat info{}; copier::read_file(kGatePath).value_or("") == script &&
                          stat(kGatePath, &info) == 0 && (info.st_mode & ALLPERMS) == kGateMode)
    return {};
  const std::string draft = kGateFolder + std::string("/.kith-gate");
  if (Status written = copier::replace_file(draft, script); !written) return written;
  if (chmod(draft.c_str(), kGateMode) != 0 ||
      fsync(copier::Fd(open(draft.c_str(), O_RDONLY | O_CLOEXEC)).get()) != 0 ||
      rename(draft.c_str(), kGatePath) != 0)
    return copier::errno_fault("install", kGatePath);
  return copier::sync_folder(kGateFolder);
}

std::string installed_gate() {
  return gate_place_taken() ? "" : copier::read_file(kGatePath).value_or("");
}

Status gate_units(const std::vector<GateRule>& rules, const std::string& docker_root) {
  return install_gate(with_converted_section(gate_script(rules, docker_root, kInPlaceRun),
                                             converted_section_in(installed_gate())));
}

Status gate_converted(const ConvertedServices& services, const std::string& docker_root) {
  std::string script = installed_gate();
  if (services.empty() && converted_section_in(script).empty()) return {};
  if (!guards_a_unit(script)) script = gate_script({}, docker_root, kInPlaceRun);
  return install_gate(with_converted_section(std::move(script), converted_section(services)));
}

void remove_canary(const copier::Engine& engine) {
  const std::string name = kCanary;
  (void)engine.ask("DELETE", "/containers/" + name + "?force=1");
  (void)engine.ask("DELETE", "/images/" + name);
  unmark(kInPlaceRun, name);
}

Status prove_gate(const DockerState& docker, const std::string& runtime) {
  constexpr size_t kEmptyArchive = 1024;
  const std::string name = kCanary;
  const copier::Engine& engine = docker.engine;
  remove_canary(engine);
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
  remove_canary(engine);
  const std::string said = step ? "" : step.error().message;
  if (said.find(kCanaryRefused) != std::string::npos) return {};
  // The real runtime has looked for the canary's program.
  if (step || said.find("\"/" + name) != std::string::npos)
    return fail("Docker bypasses " + std::string(kGatePath) +
                (runtime.empty() ? "" : " with the runtime " + runtime) + ". " +
                bypass_advice(find_containerds()));
  return fail(std::string(kGatePath) + " cannot be tested: " + said);
}

}  // namespace kith::protected_host
