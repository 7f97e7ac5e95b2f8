#include "engine/docker/host_devices.h"

#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <utility>

#include "base/json.h"

namespace kith {
namespace {

constexpr uintmax_t kLargestCdiFile = uintmax_t{4} << 20U;

using DockerRelease = std::pair<int, int>;
constexpr DockerRelease kListsDevices{28, 2};
constexpr DockerRelease kAmdGpusByRuntime{28, 3};
constexpr DockerRelease kNvidiaGpusByCdi{29, 2};
constexpr DockerRelease kAmdGpusByCdi{29, 3};

DockerRelease docker_release(const Json& info) {
  const std::string text = kith::text(at(info, "ServerVersion"));
  const char* const end = text.data() + text.size();
  DockerRelease out;
  if (const char* dot = std::from_chars(text.data(), end, out.first).ptr; dot != end)
    std::from_chars(dot + 1, end, out.second);
  return out;
}

bool has_device_file(const std::string& path) {
  std::error_code unknown;
  return std::filesystem::exists(path, unknown);
}

/// `part`: a CDI file, or one of its devices. Empty if the host has all of its device files.
std::string missing_device_file(const YAML::Node& part, const std::string& root) {
  const YAML::Node edits = part["containerEdits"];
  if (!edits) return {};
  for (const YAML::Node& node : edits["deviceNodes"]) {
    auto path = node["hostPath"].as<std::string>("");
    if (path.empty()) path = node["path"].as<std::string>();
    if (!has_device_file(root + path)) return path;
  }
  return {};
}

/// As HostDevices::named. Docker skips a broken file too.
std::map<std::string, std::string> devices_in_cdi_file(const std::string& file,
                                                       const std::string& root) {
  std::map<std::string, std::string> out;
  try {
    const YAML::Node spec = YAML::LoadFile(file);
    const std::string for_all = missing_device_file(spec, root);
    for (const YAML::Node& device : spec["devices"])
      out[spec["kind"].as<std::string>() + "=" + device["name"].as<std::string>()] =
          for_all.empty() ? missing_device_file(device, root) : for_all;
  } catch (const std::exception&) {
    out.clear();
  }
  return out;
}

/// A later folder takes precedence.
std::map<std::string, std::string> devices_in_cdi_folders(const Json& folders,
                                                          const std::string& root) {
  namespace fs = std::filesystem;
  std::map<std::string, std::string> out;
  for (const Json& folder : folders) {
    std::error_code failed;
    for (fs::directory_iterator file(root + text(folder), failed), end; !failed && file != end;
         file.increment(failed)) {
      const fs::path type = file->path().extension();
      // Only a regular file has a size.
      if (std::error_code unknown;
          (type != ".json" && type != ".yaml") || file->file_size(unknown) > kLargestCdiFile)
        continue;
      for (auto& [name, missing] : devices_in_cdi_file(file->path(), root))
        out[name] = std::move(missing);
    }
  }
  return out;
}

/// As Docker chooses its driver: moby, daemon/devices_linux.go.
void choose_gpu_vendor(const Json& info, const std::string& root, HostDevices& out) {
  const DockerRelease release = docker_release(info);
  const auto installed = [&](const char* program) {
    return has_device_file(root + "/usr/bin/" + program) ||
           has_device_file(root + "/usr/local/bin/" + program);
  };
  const auto has_names_of = [&](std::string_view vendor) {
    return std::ranges::any_of(out.named,
                               [&](const auto& one) { return one.first.starts_with(vendor); });
  };
  if (installed("nvidia-container-runtime-hook") || at(info, "Runtimes").contains("nvidia")) {
    out.gpu_vendor = HostDevices::kNvidia;
  } else if (release >= kNvidiaGpusByCdi && installed("nvidia-cdi-hook")) {
    out.gpu_vendor = HostDevices::kNvidia;
    out.gpus_by_name = true;
  } else if (release >= kAmdGpusByCdi && has_names_of("amd.com/") && !has_names_of("nvidia.com/")) {
    out.gpu_vendor = HostDevices::kAmd;
    out.gpus_by_name = true;
  } else if (release >= kAmdGpusByRuntime && installed("amd-container-runtime") &&
             has_device_file(root + "/dev/kfd")) {
    out.gpu_vendor = HostDevices::kAmd;
  }
}

}  // namespace

HostDevices read_host_devices(std::string_view info, const std::string& root) {
  const Json said = parse_sorted(info);
  const Json& folders = at(said, "CDISpecDirs");
  HostDevices out{.has_cdi = !folders.empty(), .named = devices_in_cdi_folders(folders, root)};
  // Only Docker knows which files it accepts. It leaves out an empty list.
  if (docker_release(said) >= kListsDevices) {
    std::map<std::string, std::string> listed;
    for (const Json& one : at(said, "DiscoveredDevices")) {
      const std::string name = text(at(one, "ID"));
      listed[name] = out.named[name];
    }
    out.named = std::move(listed);
  }
  while (out.named.size() > HostDevices::kMaxNamed) out.named.erase(std::prev(out.named.end()));
  choose_gpu_vendor(said, root, out);
  return out;
}

}  // namespace kith
