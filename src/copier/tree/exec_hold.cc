#include "copier/tree/exec_hold.h"

#include <fcntl.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <sstream>
#include <thread>

#include "copier/tree/freezer.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

std::string text_between(const std::string& text, std::string_view before, char after) {
  const size_t at = text.find(before);
  if (at == std::string::npos) return {};
  const size_t begin = at + before.size();
  return text.substr(begin, text.find(after, begin) - begin);
}

/// The folder in /proc of containerd's shim, which is the parent of the container's first process.
std::string shim_of(const std::string& freezer) {
  const std::vector<int> inside = processes_of({freezer});
  for (const int pid : inside) {
    const std::string parent = text_between(
        read_file("/proc/" + std::to_string(pid) + "/status").value_or(""), "\nPPid:\t", '\n');
    if (std::ranges::count(inside, std::atoi(parent.c_str())) == 0 &&
        read_file("/proc/" + parent + "/comm").value_or("").starts_with("containerd-shim"))
      return "/proc/" + parent;
  }
  return {};
}

/// The shim runs in the bundle, NAMESPACE/ID, whose options name runc's folder.
std::string state_file_of(const std::string& shim) {
  std::error_code gone;
  const std::filesystem::path bundle = std::filesystem::read_symlink(shim + "/cwd", gone);
  const std::string root =
      text_between(read_file(shim + "/cwd/options.json").value_or(""), R"("root":")", '"');
  return (root.empty() ? "/run/containerd/runc" : root) / bundle.parent_path().filename() /
         bundle.filename() / "state.json";
}

/// That file of all threads of a process.
std::string of_threads(const std::string& process, const char* file) {
  std::string all;
  if (const auto threads = open_root(process + "/task"))
    (void)each_name(threads->get(), [&](const char* name) {
      all += read_file(process + "/task/" + name + "/" + file).value_or("") + " ";
      return Status{};
    });
  return all;
}

bool is_unheld_runc(const std::string& process) {
  return read_file(process + "/comm").value_or("") == "runc\n" &&
         of_threads(process, "wchan").find("break_lease") == std::string::npos;
}

}  // namespace

ExecHold hold_execs(const std::vector<std::string>& freezers, Duration patience) {
  ExecHold out;
  const auto waits = [&out, until = read_now().mono + patience] {
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
    return out.clear = read_now().mono < until;
  };
  std::vector<std::string> children;
  for (const std::string& freezer : freezers) {
    const std::string shim = shim_of(freezer);
    Fd state = shim.empty() ? Fd() : open_file(AT_FDCWD, state_file_of(shim));
    // The usual signal for a waiting runc would end this process.
    if (!state || fcntl(state.get(), F_SETSIG, SIGURG) != 0) continue;
    while (fcntl(state.get(), F_SETLEASE, F_WRLCK) != 0 && errno == EAGAIN && waits()) {
    }
    out.leases.push_back(std::move(state));
    std::istringstream listed(of_threads(shim, "children"));
    for (std::string pid; listed >> pid;) children.push_back("/proc/" + pid);
  }
  while (std::ranges::any_of(children, is_unheld_runc) && waits()) {
  }
  return out;
}

}  // namespace kith::copier
