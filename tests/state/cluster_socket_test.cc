#include "state/cluster_socket.h"

#include <doctest/doctest.h>

#include "state/service_spec.h"

using namespace kith;

namespace cluster_socket_test {
namespace {

const std::string kLabels = R"("Labels":{"io.kith.docker-socket":"cluster"})";

std::string spec_with(const std::string& of_service, const std::string& of_container) {
  return R"({"Name":"a",)" + of_service + (of_service.empty() ? "" : ",") +
         R"("TaskTemplate":{"ContainerSpec":{)" + of_container + (of_container.empty() ? "" : ",") +
         R"("Image":"i"}}})";
}

/// `source>target` for each mount, after the socket `/s` has been mounted.
std::string mounts_after(const std::string& mounts) {
  const auto spec = parse_service_spec(with_cluster_socket(spec_with("", mounts), "/s", "1"));
  REQUIRE(spec);
  std::string out;
  for (const MountSpec& mount : spec->mounts) {
    CHECK(mount.read_only == (mount.source == "/s"));
    out += mount.source + ">" + mount.target + " ";
  }
  return out;
}

std::string bind_mount(const std::string& source, const std::string& target) {
  return R"({"Type":"bind","Source":")" + source + R"(","Target":")" + target + R"("})";
}

}  // namespace

TEST_CASE("cluster socket: a service label and a container label need new containers") {
  for (const std::string& spec : {spec_with(kLabels, ""), spec_with("", kLabels)}) {
    CHECK(wants_cluster_socket(spec));
    CHECK(*task_template_of(spec) != *task_template_of(spec_with("", "")));
  }
  CHECK_FALSE(wants_cluster_socket(spec_with("", R"("Env":["io.kith.docker-socket=cluster"])")));
  CHECK_FALSE(wants_cluster_socket("io.kith.docker-socket"));
}

TEST_CASE("cluster socket: it takes the place of every Docker socket that the spec mounts") {
  const auto list = [](const std::string& mounts) { return R"("Mounts":[)" + mounts + "]"; };
  CHECK(mounts_after("") == "/s>/var/run/docker.sock ");
  CHECK(mounts_after(list(bind_mount("/srv", "/data"))) == "/srv>/data /s>/var/run/docker.sock ");
  CHECK(mounts_after(list(bind_mount("/srv/other.sock", "/run/docker.sock"))) ==
        "/s>/run/docker.sock ");
  CHECK(mounts_after(list(bind_mount("/var/run/docker.sock", "/tmp/docker.sock") + "," +
                          bind_mount("/run/kith/docker.sock", "/api"))) ==
        "/s>/tmp/docker.sock /s>/api ");
}

}  // namespace cluster_socket_test
