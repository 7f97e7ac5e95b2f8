#include "state/run_options.h"

#include <doctest/doctest.h>

#include "state/service_spec.h"

namespace kith::run_options_test {
namespace {

RunOptions options(const std::string& name, const std::string& value) {
  auto parsed = parse_run_options({{"io.kith." + name, value}, {"other", "label"}});
  if (!parsed) FAIL(parsed.error().message);
  return *parsed;
}

std::string refusal(const std::string& name, const std::string& value) {
  const auto parsed = parse_run_options({{"io.kith." + name, value}});
  return parsed ? "" : parsed.error().message;
}

TEST_CASE("run options: labels say what Docker's spec has no word for") {
  CHECK(options("privileged", "true").privileged);
  CHECK_FALSE(options("privileged", "false").privileged);
  const auto devices =
      options("devices", "/dev/dri, /dev/a:/dev/b,/dev/c:r,/dev/d:/dev/e:rw").devices;
  REQUIRE(devices.size() == 4);
  CHECK(devices[0].container == "/dev/dri");
  CHECK(devices[0].permissions == "rwm");
  CHECK(devices[1].container == "/dev/b");
  CHECK(devices[2].container == "/dev/c");
  CHECK(devices[2].permissions == "r");
  CHECK(devices[3].container == "/dev/e");
  CHECK(devices[3].permissions == "rw");
  CHECK(options("device-cgroup-rules", "c 13:* rmw").device_cgroup_rules.size() == 1);
  CHECK(options("shm-size", "64m").shm_size == 64 << 20);
  CHECK(options("shm-size", "1000").shm_size == 1000);
  CHECK(options("cpuset", "0-3, 6").cpuset == "0-3,6");
  CHECK(options("cpu-shares", "512").cpu_shares == 512);
  CHECK(options("memswap-limit", "1g").memswap_limit == 1 << 30);
  CHECK(options("memswap-limit", "-1").memswap_limit == -1);
  CHECK(options("mem-swappiness", "0").mem_swappiness == 0);
  CHECK_FALSE(options("pid", "host").mem_swappiness);
  CHECK(options("pid", "host").pid == "host");
  CHECK(options("ipc", "shareable").ipc == "shareable");
  CHECK(options("runtime", "nvidia").runtime == "nvidia");
  CHECK(options("gpus", "all").gpus == -1);
  CHECK(options("gpus", "2").gpus == 2);
  CHECK(options("gpus", "device=0,GPU-3a").gpu_ids == std::vector<std::string>{"0", "GPU-3a"});
  CHECK(options("gpus", "device=0").gpus == 0);
}

TEST_CASE("run options: a security profile keeps its own commas") {
  const auto plain = options("security-opt", "no-new-privileges, apparmor=unconfined").security_opt;
  CHECK(plain == std::vector<std::string>{"no-new-privileges", "apparmor=unconfined"});
  const auto profile = options("security-opt", R"(label=disable,seccomp={"a":[1,2]})").security_opt;
  CHECK(profile == std::vector<std::string>{"label=disable", R"(seccomp={"a":[1,2]})"});
}

TEST_CASE("run options: what cannot be is refused with the label, its value and what may be") {
  struct Row {
    const char* name;
    const char* value;
    const char* words;
  };
  for (const Row& row :
       {Row{"privileged", "yes", "'yes' is not true or false"},
        {"devices", "dev/dri", "'dev/dri' is not HOST[:CONTAINER[:rwm]]"},
        {"devices", "/dev/a:/dev/b:x", "'/dev/a:/dev/b:x' is not HOST"},
        {"devices", "/dev/a:b:c:d", "is not HOST"},
        {"device-cgroup-rules", "c 13", "is not TYPE MAJOR:MINOR ACCESS"},
        {"security-opt", "secomp=unconfined", "'secomp=unconfined' is not seccomp"},
        {"shm-size", "lots", "'lots' is not a size"},
        {"shm-size", "-1", "'-1' is not a size"},
        {"shm-size", "64x", "'64x' is not a size"},
        {"cpuset", "0,3-1", "'3-1' is not a CPU such as 0 or a range"},
        {"cpuset", "1-", "'1-' is not a CPU"},
        {"cpuset", "-1", "'-1' is not a CPU"},
        {"cpu-shares", "1", "'1' is not a whole number from 2 to 262144"},
        {"memswap-limit", "-2", "'-2' is not a size such as 512m or 1g, or -1"},
        {"mem-swappiness", "101", "'101' is not a whole number from 0 to 100"},
        {"pid", "container:x", "is not host"},
        {"ipc", "mine", "is not host, private, shareable, none or service:NAME"},
        {"runtime", "", "is not the name"},
        {"gpus", "0", "is not all or a number"},
        {"gpus", "device=", "is not all or a number from 1, or device=ID,ID"},
        {"gpus", "some", "is not all or a number"}}) {
    INFO(row.name << " " << row.value << ": " << refusal(row.name, row.value));
    CHECK(refusal(row.name, row.value).find(row.words) != std::string::npos);
    CHECK(refusal(row.name, row.value).starts_with("Labels: io.kith." + std::string(row.name)));
  }
}

TEST_CASE("run options: a misspelt label of kith's is told which may be meant") {
  CHECK(check_label_names({{"io.kith.failover", "eager"}, {"io.kithless", "x"}}));
  const auto wrong = check_label_names({{"io.kith.privilegd", "true"}});
  REQUIRE_FALSE(wrong);
  CHECK(wrong.error().message.find("did you mean io.kith.privileged?") != std::string::npos);
  CHECK(parse_run_options({{"io.kith.of-a-later-version", "x"}}));
}

TEST_CASE("run options: a change of them, and of no other label, makes new containers") {
  const auto made = [](const std::string& labels) {
    return *task_template_of(R"({"Name":"w","Labels":{)" + labels +
                             R"(},"TaskTemplate":{"ContainerSpec":{"Image":"i"}}})");
  };
  CHECK(made("") == made(R"("a":"b")"));
  CHECK(made("") == made(R"("io.kith.pull":"always")"));
  CHECK(made("") != made(R"("io.kith.devices":"/dev/a")"));
  CHECK(made(R"("io.kith.devices":"/dev/a")") != made(R"("io.kith.devices":"/dev/b")"));
}

}  // namespace
}  // namespace kith::run_options_test
