#include "engine/docker/image_disk.h"

#include <sys/statvfs.h>

#include <fstream>

namespace kith {
namespace {

/// The top-level key `root` of containerd's configuration; empty if it is not set.
std::string configured_root(const std::string& path) {
  std::ifstream file(path);
  for (std::string line; std::getline(file >> std::ws, line) && !line.starts_with('[');) {
    const size_t quote = line.find_first_of("\"'");
    if (line.substr(0, line.find_first_of(" \t=")) == "root" && quote != std::string::npos)
      return line.substr(quote + 1, line.find(line[quote], quote + 1) - quote - 1);
  }
  return {};
}

std::string containerd_root(const ImageStore& store) {
  // A containerd that dockerd has started has its configuration beside its socket.
  const std::string& socket = store.containerd_socket;
  const std::string beside =
      socket.empty() ? "/run/docker/containerd" : socket.substr(0, socket.rfind('/'));
  for (const std::string& config : {beside + "/containerd.toml", store.system_config})
    if (std::string root = configured_root(config); !root.empty()) return root;
  return "/var/lib/containerd";
}

}  // namespace

ImageDisk measure_image_disk(const ImageStore& store) {
  for (const std::string& dir :
       {store.containerd ? containerd_root(store) : store.root_dir, store.root_dir}) {
    struct statvfs disk {};
    if (statvfs(dir.c_str(), &disk) == 0) return {dir, uint64_t{disk.f_bavail} * disk.f_frsize};
  }
  return {store.root_dir};
}

}  // namespace kith
