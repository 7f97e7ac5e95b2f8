#include "volumes/copier/mounts.h"

#include <cstdlib>
#include <filesystem>
#include <sstream>
#include <vector>

namespace kith::volumes {
namespace {

/// A line of mountinfo: proc(5).
struct MountLine {
  std::string device;
  std::string source;  ///< within its file system; empty for the top
  std::string point;   ///< empty for `/`
  std::string options;
};

std::string mount_path(std::string text) {
  for (size_t at = 0; (at = text.find('\\', at)) != std::string::npos; ++at)
    text.replace(at, 4, 1,
                 static_cast<char>(std::strtol(text.substr(at + 1, 3).c_str(), nullptr, 8)));
  return text == "/" ? "" : text;
}

std::vector<MountLine> mount_lines(const std::string& process) {
  std::vector<MountLine> out;
  std::istringstream lines(read_file(process + "/mountinfo").value_or(""));
  for (std::string line, id; std::getline(lines, line);)
    if (MountLine one; std::istringstream(line) >> id >> id >> one.device >> one.source >>
                       one.point >> one.options)
      out.push_back({one.device, mount_path(one.source), mount_path(one.point), one.options});
  return out;
}

/// Through the container, a folder would show the container's other mounts inside it.
std::string path_on_host(const std::vector<MountLine>& host, const MountLine& mount,
                         const std::string& inode) {
  for (const MountLine& own : host)
    if (own.device == mount.device && (mount.source + "/").starts_with(own.source + "/"))
      if (std::string path = own.point + mount.source.substr(own.source.size());
          identity_of(path) == inode)
        return path;
  return {};
}

}  // namespace

std::vector<std::string> mounts_inside(const std::string& folder) {
  std::error_code missing;
  const std::string top = std::filesystem::canonical(folder, missing).string() + "/";
  std::vector<std::string> out;
  for (const MountLine& mount : mount_lines("/proc/thread-self"))
    if (!missing && mount.point.starts_with(top)) out.push_back(mount.point.substr(top.size()));
  return out;
}

MountedTree find_mounted(int pid, const std::string& disk, const std::string& inode) {
  const std::string process = "/proc/" + std::to_string(pid);
  const std::vector<MountLine> host = mount_lines("/proc/self");
  std::string device;
  for (const MountLine& own : host)
    if (own.point == (disk == "/" ? "" : disk)) device = own.device;
  MountedTree out;
  const auto top = open_root(process + "/root");
  if (!top || inode.empty()) return out;
  for (const MountLine& mount : mount_lines(process)) {
    if (mount.device != device || mount.point.empty()) continue;
    const auto [above, name] = split_path(mount.point.substr(1));
    Fd folder = open_beneath(top->get(), above);
    if (!folder || inode_of(folder.get(), name) != inode) continue;
    if (!open_folder(folder.get(), name)) {
      Fd file = open_file(folder.get(), name);
      if (!file || inode_of(file.get(), "") != inode) continue;
      out.file = {.fd = std::move(folder), .only = name, .required = true, .held = std::move(file)};
    } else if (mount.source.ends_with("//deleted")) {
      continue;
    } else {
      out.path = path_on_host(host, mount, inode);
    }
    out.found = true;
    out.writable = out.writable || mount.options.starts_with("rw");
  }
  return out;
}

}  // namespace kith::volumes
