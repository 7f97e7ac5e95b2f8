// The `build` section becomes a command line of `docker build`.

#include "fixture.h"

namespace kith::compose::test {
namespace {

using Words = std::vector<std::string>;

TEST_CASE("build: the image is named as Compose names it, unless the service names one") {
  const Stack stack = stack_of(
      "services:\n"
      "  App: {build: ./app}\n"
      "  named: {build: ., image: me/named}\n"
      "  own: {build: 'https://git.example/a.git#main', image: own, pull_policy: build}\n");
  REQUIRE(stack.builds.size() == 3);
  CHECK(stack.services[0].spec["TaskTemplate"]["ContainerSpec"]["Image"] == "s-app");
  CHECK(stack.builds[0].image == "s-app");
  CHECK(stack.builds[0].context == "/s/app");
  CHECK_FALSE(stack.builds[0].may_pull);
  CHECK(stack.builds[1].may_pull);
  CHECK(stack.builds[2].context == "https://git.example/a.git#main");
  CHECK(stack.builds[2].always);
  CHECK(stack.warnings.empty());
}

TEST_CASE("build: paths are absolute, and a secret's value is not on the command line") {
  Folder folder(web("    build:\n"
                    "      context: app\n"
                    "      dockerfile: ../docker/Appfile\n"
                    "      target: prod\n"
                    "      args: [A=1, HOME, UNSET]\n"
                    "      secrets: [token, {source: key, target: id}]\n") +
                "secrets: {token: {environment: TOKEN}, key: {file: key.txt}}\n");
  folder.files["/s/.env"] = "TOKEN=sesame\n";
  const Stack stack = folder.good();
  CHECK(stack.builds.at(0).options == Words{"--file=/s/docker/Appfile", "--target=prod",
                                            "--build-arg=A=1", "--build-arg=HOME=/home/me",
                                            "--secret=id=token,env=KITH_BUILD_SECRET_0",
                                            "--secret=id=id,src=/s/key.txt"});
  CHECK(stack.builds[0].environment.at("KITH_BUILD_SECRET_0") == "sesame");
  CHECK_MESSAGE(stack.secrets.empty(), "a build's secrets stay on this host");
}

TEST_CASE("build: a service that is the context of another is built first") {
  const std::string app = "services:\n  app: {build: {additional_contexts: {b: 'service:base'}}}\n";
  const Stack stack = stack_of(app + "  base: {build: ., scale: 0}\n");
  REQUIRE(stack.builds.size() == 2);
  CHECK(stack.builds[0].service == "base");
  CHECK(stack.builds[1].options == Words{"--build-context=b=docker-image://s-base"});
  CHECK(has(Folder(app + "  base: {image: i}\n").wrong(), "\"base\" has no `build`"));
  CHECK(has(Folder(app + "  base: {build: {additional_contexts: [a=service:app]}}\n").wrong(),
            "cannot be built before this one"));
}

}  // namespace
}  // namespace kith::compose::test
