// Engines differ by version and by settings, and do not always do what was requested.

#include <sys/stat.h>
#include <sys/xattr.h>

#include <filesystem>

#include "../skip.h"
#include "engine/docker/container_spec.h"
#include "scripted_host.h"

namespace kith::test {
namespace {

StartTask on_two_networks() {
  StartTask start = start_of("t1", service({"sleep"}));
  const Ipv4 red = Ipv4::parse("10.0.0.1").value_or(Ipv4{});
  const Ipv4 blue = Ipv4::parse("10.0.0.2").value_or(Ipv4{});
  start.networks = {{"red", {"id1", red, Mac::of(red), {}}},
                    {"blue", {"id2", blue, Mac::of(blue), {}}}};
  return start;
}

TEST_CASE_FIXTURE(Scripted, "docker variants: an image is prepared without a container") {
  const auto prepare = [&](const std::string& id, const std::string& image) {
    Json spec = service({"sleep"});
    spec["TaskTemplate"]["ContainerSpec"]["Image"] = image;
    host.run(PrepareImage{id, spec.dump()});
    const auto ready = [](const TaskProgress& step) { return step.state == TaskState::kReady; };
    REQUIRE(host.until([&] { return ended(id) || host.find<TaskProgress>(id, ready) != nullptr; }));
    return !ended(id);
  };
  CHECK(prepare("t1", "far:1"));
  CHECK(engine.images.contains("far:1"));
  engine.rules.push_back({.where = "/images/create", .words = "no route to host"});
  CHECK(prepare("t2", "box"));
  CHECK_FALSE(prepare("t3", "far:2"));
  CHECK(host.failure("t3").error == "no route to host");
  CHECK(engine.containers.empty());
}

TEST_CASE_FIXTURE(Scripted,
                  "docker variants: a 32-bit Docker on a 64-bit kernel is a 32-bit host") {
  const auto reported = [&](const char* kernel, const char* docker) {
    engine.info = {{"Architecture", kernel}};
    engine.arch = docker;
    reconnect();
    return host.find<EngineUp>()->info.architecture;
  };
  CHECK(reported("aarch64", "arm") == "armv7l");
  CHECK(reported("aarch64", "arm64") == "aarch64");
  CHECK(reported("armv6l", "arm") == "armv6l");
  CHECK(reported("x86_64", "386") == "i686");
  CHECK(reported("x86_64", "amd64") == "x86_64");
}

TEST_CASE("api version: parsing, and the tested range") {
  CHECK(ApiVersion::parse("v1.44").path_prefix() == "/v1.44");
  CHECK(ApiVersion::parse("1.100") > ApiVersion::parse("1.99"));
  for (const char* bad : {"", "1.", "2.0", "1.4x", "1.-1", "1.99999999999"})
    CHECK_FALSE(ApiVersion::parse(bad).known());
  CHECK(engine_support("19.03.15") == EngineSupport::kOlder);
  CHECK(engine_support("20.10.24+dfsg1") == EngineSupport::kTested);
  CHECK(engine_support("28.5.2") == EngineSupport::kTested);
  CHECK(engine_support("29.7.2") == EngineSupport::kTested);
  CHECK(engine_support("30.0.0") == EngineSupport::kNewer);
  CHECK(engine_support("dev") == EngineSupport::kUnknown);
}

TEST_CASE("docker variants: from API 1.44 all networks and MAC addresses are set at creation") {
  for (const bool modern : {false, true}) {
    Scripted s;
    s.engine.api_version = modern ? "1.44" : "1.43";
    s.reconnect();
    s.host.run(on_two_networks());
    Json body = Json::parse(s.engine.containers.at(s.host.running("t1").container_id).posted);
    CHECK(body.contains("MacAddress") == !modern);
    CHECK((s.engine.count("/connect") == 0) == modern);
    const Json& mac = body["NetworkingConfig"]["EndpointsConfig"]["blue"]["MacAddress"];
    CHECK((mac == "02:42:0a:00:00:02") == modern);
  }
}

TEST_CASE_FIXTURE(Scripted, "docker variants: the MAC address that the engine chose is published") {
  engine.networks["blue"] = {{"IPAddress", "10.0.0.2"}, {"MacAddress", "aa:bb:cc:00:11:22"}};
  host.run(on_two_networks());
  const Attachment blue = host.running("t1").attachments.at(1);
  CHECK(blue.network == "id2");
  CHECK(blue.mac.text() == "aa:bb:cc:00:11:22");
}

TEST_CASE_FIXTURE(Scripted, "docker variants: a raised minimum API version is followed") {
  engine.api_version = "1.60";
  engine.rules.push_back({.where = "/v1.4", .times = 1000, .status = 400});
  reconnect();
  CHECK(host.find<EngineUp>()->info.api_version == "1.50");
}

TEST_CASE_FIXTURE(Scripted, "docker variants: a closed socket is reported before a failed start") {
  StartTask start = start_of("t1", service({"sleep"}));
  SUBCASE("the container cannot be created") {}
  SUBCASE("its network could not be created") {
    start.fault = "network red: cannot connect";
  }
  engine.stop_listening();
  host.run(start);
  REQUIRE(host.sees<TaskFailed>("t1"));
  const auto first = std::ranges::find_if(host.told, [](const HostEvent& event) {
    return std::holds_alternative<EngineDown>(event) || std::holds_alternative<TaskFailed>(event);
  });
  CHECK(std::holds_alternative<EngineDown>(*first));
}

TEST_CASE_FIXTURE(Scripted, "docker variants: a pull error may come in errorDetail alone") {
  engine.pull_lines = {R"({"errorDetail":{"message":"manifest unknown"}})"};
  host.run(start_of("t1", service({"sleep"}, {{"Image", "far:1"}})));
  CHECK(host.failure("t1").error == "manifest unknown");
}

TEST_CASE_FIXTURE(Scripted, "docker variants: after a pause only failed probes mean unhealthy") {
  const std::string id = engine.put("t1", 1, "running");
  REQUIRE(host.inventory().containers.size() == 1);
  const auto becomes = [&](Health wanted) {
    return host.sees<Inventory>(
        "", [&](const Inventory& all) { return all.containers.at(0).health == wanted; });
  };
  Json& health = engine.containers.at(id).more["State"]["Health"];
  health = {{"Status", "unhealthy"}, {"FailingStreak", 0}};
  engine.say(id, "unpause");
  CHECK(becomes(Health::kStarting));
  health["Log"] = Json::parse(R"([{"ExitCode":0},{"ExitCode":1},{"ExitCode":1}])");
  health["FailingStreak"] = 2;
  CHECK(becomes(Health::kHealthy));
  health["FailingStreak"] = 3;  // no event follows: the status stays the same
  CHECK(becomes(Health::kUnhealthy));
}

TEST_CASE("docker variants: the swap limit is added to the memory limit") {
  const auto host_config = [](int64_t memory, int64_t swap) {
    Json spec = service({"sleep"});
    spec["TaskTemplate"]["Resources"] = {
        {"Limits", {{"MemoryBytes", memory}}}, {"SwapBytes", swap}, {"MemorySwappiness", 0}};
    return Json::parse(container_spec(start_of("t1", spec)).value().body)["HostConfig"];
  };
  CHECK(host_config(100, 20)["MemorySwap"] == 120);
  CHECK(host_config(100, 0)["MemorySwap"] == 100);
  CHECK(host_config(100, -1)["MemorySwap"] == -1);
  CHECK(host_config(100, INT64_MAX)["MemorySwap"] == -1);
  CHECK_FALSE(host_config(0, 20).contains("MemorySwap"));
  CHECK(host_config(0, 20)["MemorySwappiness"] == 0);
}

TEST_CASE_FIXTURE(Scripted, "docker variants: secrets suit userns-remap and SELinux") {
  std::string dir = "/dev/shm/kith-files-XXXXXX";
  REQUIRE(mkdtemp(dir.data()) != nullptr);
  const std::string label = "system_u:object_r:container_file_t:s0";
  if (setxattr(dir.c_str(), "security.selinux", label.data(), label.size(), 0) != 0) {
    std::filesystem::remove(dir);
    return skipped("labelling secrets needs root, and extended attributes on /dev/shm");
  }
  engine.info = {{"SecurityOptions", Json::array({"name=selinux", "name=userns"})},
                 {"DockerRootDir", "/srv/v1.2/1000.2000"}};
  reconnect();
  host.host().keep_files_in(dir);
  StartTask start = start_of(std::string(25, 't'), service({"sleep"}));
  start.files = {{"/run/secrets/word", 7, 8, 0400, {}}};
  host.run(start);
  CHECK(host.runs(start.task_id));

  const std::string file = dir + "/" + start.task_id + "/0";
  struct stat status {};
  CHECK(stat(file.c_str(), &status) == 0);
  CHECK(status.st_uid == 1007);
  CHECK(status.st_gid == 2008);
  std::string found(100, '\0');
  CHECK(getxattr(file.c_str(), "security.selinux", found.data(), found.size()) > 0);
  CHECK(found.starts_with(label));
  std::filesystem::remove_all(dir);
}

TEST_CASE("task files: the unit's runtime directory replaces a folder that is not in memory") {
  CHECK(task_files_dir("/proc/tasks", "/dev/shm:/other") == "/dev/shm/tasks");
  CHECK(task_files_dir("/proc/tasks", nullptr) == "/proc/tasks");
  CHECK(task_files_dir("/proc/tasks", "") == "/proc/tasks");
  CHECK(task_files_dir("/dev/shm/tasks", "/dev") == "/dev/shm/tasks");
}

}  // namespace
}  // namespace kith::test
