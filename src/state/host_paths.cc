#include "state/host_paths.h"

#include <algorithm>
#include <array>

namespace kith {
namespace {

/// What is in these belongs to the host, and each host has its own.
constexpr std::array<std::string_view, 18> kSystemTrees = {
    "/bin",        "/boot",          "/dev",
    "/etc/group",  "/etc/localtime", "/etc/machine-id",
    "/etc/passwd", "/etc/ssl/certs", "/etc/timezone",
    "/lib",        "/proc",          "/run",
    "/sys",        "/tmp/.X11-unix", "/usr/bin",
    "/usr/lib",    "/usr/share",     "/var/run"};
/// The same, but a folder below may well hold a service's data.
constexpr std::array<std::string_view, 10> kSystemFolders = {"/etc",
                                                             "/tmp",
                                                             "/usr",
                                                             "/var",
                                                             "/var/lib",
                                                             "/var/lib/docker",
                                                             "/var/lib/docker/containers",
                                                             "/var/lib/docker/volumes",
                                                             "/var/log",
                                                             "/var/log/journal"};

constexpr std::array<std::string_view, 7> kBroadFolders = {"/home", "/media", "/mnt", "/opt",
                                                           "/root", "/srv",   "/tmp"};

}  // namespace

bool path_within(std::string_view path, std::string_view folder) {
  return path.starts_with(folder) && (path.size() == folder.size() || path[folder.size()] == '/');
}

bool system_path(std::string_view path) {
  return std::ranges::find(kSystemFolders, path) != kSystemFolders.end() ||
         std::ranges::any_of(kSystemTrees,
                             [&](std::string_view tree) { return path_within(path, tree); });
}

std::string clean_path(std::string_view path) {
  std::string out;
  while (!path.empty()) {
    const std::string_view part = path.substr(0, path.find('/'));
    path.remove_prefix(std::min(path.size(), part.size() + 1));
    if (part == "..")
      out.resize(out.empty() ? 0 : out.rfind('/'));
    else if (!part.empty() && part != ".")
      out.append("/").append(part);
  }
  return out;
}

bool broad_folder(std::string_view path) {
  return std::ranges::find(kBroadFolders, path) != kBroadFolders.end();
}

}  // namespace kith
