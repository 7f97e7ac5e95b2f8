#include "api/usage/readings.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <sstream>

namespace kith {
namespace {

std::string kernel_text(const std::filesystem::path& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

/// The number after the word `key`, or with no key the first one.
std::optional<uint64_t> kernel_number(const std::filesystem::path& path,
                                      std::string_view key = {}) {
  std::ifstream file(path);
  for (std::string word; word != key && file >> word;) {
  }
  uint64_t number = 0;
  return file >> number ? std::optional(number) : std::nullopt;
}

/// Docker names a container's group `ID`, or under systemd `docker-ID.scope`.
void find_groups(const std::filesystem::path& parent, const std::set<std::string>& containers,
                 std::map<std::string, std::filesystem::path>& out) {
  constexpr size_t kIdLength = 64;
  constexpr std::string_view kScope = "docker-";
  std::error_code gone;
  for (auto at = std::filesystem::directory_iterator(parent, gone);
       at != std::filesystem::directory_iterator() && out.size() < containers.size();
       at.increment(gone)) {
    if (at->is_symlink(gone) || !at->is_directory(gone)) continue;
    const std::string name = at->path().filename();
    const std::string id = name.starts_with(kScope) ? name.substr(kScope.size(), kIdLength) : name;
    if (containers.contains(id))
      out[id] = at->path();
    else if (id.size() != kIdLength || id.find_first_not_of("0123456789abcdef") != id.npos)
      find_groups(at->path(), containers, out);
  }
}

std::optional<uint64_t> active_memory(const std::filesystem::path& group, const char* usage,
                                      std::string_view inactive) {
  const auto all = kernel_number(group / usage);
  if (!all) return std::nullopt;
  return *all - std::min(*all, kernel_number(group / "memory.stat", inactive).value_or(0));
}

}  // namespace

Share parse_cpu_ticks(const std::string& stat) {
  std::istringstream words(stat);
  std::string name;
  // user, nice, system, idle, iowait, irq, softirq, steal. Guests are part of the first two.
  std::array<uint64_t, 8> ticks{};
  words >> name;
  for (uint64_t& one : ticks) words >> one;
  if (!words || name != "cpu") return {};
  const uint64_t total = std::accumulate(ticks.begin(), ticks.end(), uint64_t{0});
  return {total - ticks[3] - ticks[4], total};
}

Share parse_memory(const std::string& meminfo) {
  const auto bytes_of = [&](std::string_view key) -> std::optional<uint64_t> {
    const size_t at = meminfo.find(key);
    if (at == std::string::npos) return std::nullopt;
    return 1024 * std::strtoull(meminfo.c_str() + at + key.size(), nullptr, 10);
  };
  const auto total = bytes_of("MemTotal:");
  const auto available = bytes_of("MemAvailable:");
  if (!total || !available) return {};
  return {*total - std::min(*total, *available), *total};
}

Readings read_counters(const std::set<std::string>& containers, const std::string& cgroups) {
  Readings out{
      parse_cpu_ticks(kernel_text("/proc/stat")), parse_memory(kernel_text("/proc/meminfo")), {}};
  const auto groups_in = [&](const std::string& root) {
    std::map<std::string, std::filesystem::path> groups;
    find_groups(root, containers, groups);
    return groups;
  };
  if (std::error_code ignored; std::filesystem::exists(cgroups + "/cgroup.controllers", ignored)) {
    for (const auto& [id, group] : groups_in(cgroups))
      if (const auto microseconds = kernel_number(group / "cpu.stat", "usage_usec"))
        out.containers[id] = {*microseconds * 1000,
                              active_memory(group, "memory.current", "inactive_file")};
    return out;
  }
  for (const auto& [id, group] : groups_in(cgroups + "/cpuacct"))
    out.containers[id].cpu_ns = kernel_number(group / "cpuacct.usage");
  for (const auto& [id, group] : groups_in(cgroups + "/memory"))
    out.containers[id].memory_bytes =
        active_memory(group, "memory.usage_in_bytes", "total_inactive_file");
  return out;
}

}  // namespace kith
