#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "../io/fixture.h"
#include "api/usage/readings.h"

namespace kith::usage_test {
namespace {

void put(const std::filesystem::path& file, const std::string& text) {
  std::filesystem::create_directories(file.parent_path());
  std::ofstream(file) << text;
}

TEST_CASE("usage: waiting for the disk is idle, and reclaimable cache is free") {
  const Share cpu = parse_cpu_ticks("cpu  10 1 5 100 20 2 3 4 7 0\ncpu0 1 1 1 1 1 1 1 1\n");
  CHECK(cpu.used == 25);
  CHECK(cpu.total == 145);
  CHECK(parse_cpu_ticks("cpu 1 2").total == 0);
  const Share memory =
      parse_memory("MemTotal:  8388608 kB\nMemFree: 1 kB\nMemAvailable: 1048576 kB");
  CHECK(memory.used == uint64_t{7} << 30);
  CHECK(memory.total == uint64_t{8} << 30);
  CHECK(parse_memory("").total == 0);
}

TEST_CASE("usage: cgroup v2 is read under either driver, and uncounted memory is not zero") {
  const test::TempDir folder;
  const std::filesystem::path root = folder.path("cgroup");
  const std::string scoped(64, 'a');
  const std::string plain(64, 'b');
  put(root / "cgroup.controllers", "cpu memory\n");
  put(root / ("system.slice/var-lib-docker-containers-" + scoped + "-shm.mount") / "cpu.stat",
      "usage_usec 1\n");
  const auto scope = root / ("system.slice/docker-" + scoped + ".scope");
  put(scope / "cpu.stat", "usage_usec 7\nuser_usec 5\n");
  put(scope / "memory.current", "1000\n");
  put(scope / "memory.stat", "anon 600\nactive_file 100\ninactive_file 300\n");
  put(root / "own/parent" / plain / "cpu.stat", "usage_usec 9\n");
  const Readings read = read_counters({scoped, plain, std::string(64, 'c')}, root);
  REQUIRE(read.containers.size() == 2);
  CHECK(read.containers.at(scoped).cpu_ns == 7000U);
  CHECK(read.containers.at(scoped).memory_bytes == 700U);
  CHECK(read.containers.at(plain).cpu_ns == 9000U);
  CHECK_FALSE(read.containers.at(plain).memory_bytes);
}

}  // namespace
}  // namespace kith::usage_test
