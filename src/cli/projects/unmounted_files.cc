#include "cli/projects/unmounted_files.h"

#include <algorithm>
#include <array>
#include <set>

#include "base/json.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr int kDeletedPath = 2;  // Docker's `Kind`
constexpr std::array kScratchPaths = {"/run",     "/var/run",          "/var/lock",
                                      "/var/log", "/sbin/docker-init", "/usr/sbin/docker-init"};
/// Folders in /var/cache and ~/.cache that their programs fill again. Others can hold data, such as
/// BIND's zones.
constexpr std::array kKnownCaches = {"apk",      "apt",      "composer", "debconf",    "fontconfig",
                                     "go-build", "ldconfig", "man",      "matplotlib", "nginx",
                                     "node-gyp", "pip",      "uv",       "yarn"};

bool is_known_cache(const std::string& path) {
  return std::ranges::any_of(kKnownCaches, [&](const std::string& name) {
    return path_within(path, "/var/cache/" + name) ||
           (path + "/").find("/.cache/" + name + "/") != std::string::npos;
  });
}

bool is_scratch_file(const std::string& path) {
  const std::string folder = path + "/";
  return path.ends_with(".pid") || path.ends_with(".sock") ||
         path.starts_with("/tmp/hsperfdata_") ||
         folder.find("/__pycache__/") != std::string::npos || is_known_cache(path);
}

/// Docker creates each mount point, and Compose copies some configs and secrets into the container.
std::vector<std::string> provided_paths(const Json& inspected, const Json& spec) {
  std::vector<std::string> out;
  for (const Json& mount : field(inspected, {"Mounts"}))
    out.push_back(text_at(mount, "Destination"));
  for (const auto& tmpfs : field(inspected, {"HostConfig", "Tmpfs"}).items())
    out.push_back(tmpfs.key());
  for (const char* kind : {"Configs", "Secrets"})
    for (const Json& one : field(spec, {"TaskTemplate", "ContainerSpec", kind}))
      out.push_back("/" + text_at(field(one, {"File"}), "Name"));
  for (std::string& path : out) path = clean_path(path);
  return out;
}

}  // namespace

std::vector<std::string> unmounted_files(const Json& changes, const Json& inspected,
                                         const Json& spec) {
  std::vector<std::string> ignored = provided_paths(inspected, spec);
  ignored.insert(ignored.end(), kScratchPaths.begin(), kScratchPaths.end());
  // Docker lists the folders above each change too.
  std::set<std::string> folders;
  for (const Json& change : changes) {
    const std::string path = text_at(change, "Path");
    folders.insert(path.substr(0, path.rfind('/')));
  }
  std::vector<std::string> out;
  for (const Json& change : changes) {
    const std::string path = text_at(change, "Path");
    const auto holds_it = [&](const std::string& outer) { return path_within(path, outer); };
    if (field(change, {"Kind"}) != kDeletedPath && !folders.contains(path) &&
        !is_scratch_file(path) && std::ranges::none_of(ignored, holds_it))
      out.push_back(path);
  }
  std::ranges::sort(out);
  return out;
}

}  // namespace kith
