#include "dashboard/usage_meter.h"

#include <algorithm>
#include <array>
#include <fstream>
#include <numeric>
#include <sstream>
#include <utility>

namespace kith {
namespace {

/// CPU use is a difference. Without a reading that is this recent, two are taken.
constexpr Duration kReadingLife = std::chrono::seconds(15);
constexpr Duration kBetweenReadings = std::chrono::milliseconds(250);

std::string file_text(const char* path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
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

void UsageMeter::measure(std::function<void(const HostLoad&)> done) {
  done_ = std::move(done);
  const bool recent = read_now().mono < ticks_expire_;
  if (!recent) ticks_ = parse_cpu_ticks(file_text("/proc/stat"));
  second_reading_.start(recent ? Duration{} : kBetweenReadings);
}

void UsageMeter::finish() {
  const Share before = std::exchange(ticks_, parse_cpu_ticks(file_text("/proc/stat")));
  ticks_expire_ = read_now().mono + kReadingLife;
  HostLoad load{{}, parse_memory(file_text("/proc/meminfo"))};
  // The kernel's counters can run backwards.
  if (ticks_.total > before.total && ticks_.used >= before.used) {
    load.cpu.total = ticks_.total - before.total;
    load.cpu.used = std::min(ticks_.used - before.used, load.cpu.total);
  }
  std::exchange(done_, {})(load);
}

}  // namespace kith
