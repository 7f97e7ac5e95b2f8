// Which files make up a project, and where its variables come from.

#include "fixture.h"

namespace kith::compose::test::project_test {
namespace {

std::string keys(const Stack& stack) {
  std::string all;
  for (const StackService& service : stack.services) all += service.key + " ";
  return all;
}

Json container(const Stack& stack, size_t index = 0) {
  return stack.services.at(index).spec["TaskTemplate"]["ContainerSpec"];
}

TEST_CASE("project: without -f, the default names are looked for here and above") {
  Folder folder("");
  folder.input.files = {};
  folder.files = {{"/s/docker-compose.yml", web("")},
                  {"/s/docker-compose.override.yaml", "services: {extra: {image: i}}"}};
  CHECK(keys(folder.good()) == "extra web ");
  folder.input.directory = "/s/deep/er";
  CHECK(keys(folder.good()) == "extra web ");
  folder.files["/s/docker-compose.yaml"] = "services: {other: {image: i}}";
  const Stack stack = folder.good();
  CHECK(keys(stack) == "extra web ");
  CHECK(stack.warnings ==
        std::vector<std::string>{
            "../../docker-compose.yaml: is not read, because there is ../../docker-compose.yml"});
  folder.files["/s/deep/er/.env"] = "COMPOSE_FILE=/s/docker-compose.yaml\n";
  CHECK(keys(folder.good()) == "other ");
  folder.input.directory = "/elsewhere";
  CHECK(has(folder.wrong(), "no compose.yaml is here or in a folder above"));
}

TEST_CASE("project: --env-file replaces .env, and a later file overrides an earlier one") {
  Folder folder(web("    hostname: ${A}.${B}.${C-none}.${HOME}\n"));
  folder.files["/s/.env"] = "A=dot\nB=dot\nC=dot\n";
  folder.files["/s/one"] = "A=1\nB=1\nHOME=ignored\n";
  folder.files["/s/two"] = "B=${B}2\n";
  folder.input.env_files = {"one", "two"};
  CHECK(container(folder.good())["Hostname"] == "1.12.none./home/me");
  folder.input.env_files = {"gone"};
  CHECK(folder.wrong() == "/s/gone: cannot be read: no such file");
  folder.input.env_files = {};
  folder.input.environment["COMPOSE_ENV_FILES"] = "two,one";
  CHECK(container(folder.good())["Hostname"] == "1.1.none./home/me");
}

TEST_CASE("project: --project-directory moves .env and relative paths") {
  Folder folder(web("    volumes: [./$A:/a]\n"));
  folder.files["/p/.env"] = "A=there\n";
  folder.input.project_directory = "../p";
  CHECK(container(folder.good())["Mounts"][0]["Source"] == "/p/there");
}

TEST_CASE("project: the name is lowercased, and is a variable") {
  Folder folder("name: My.Shop\n" + web("    hostname: $COMPOSE_PROJECT_NAME\n"));
  folder.input.name.clear();
  CHECK(container(folder.good())["Hostname"] == "myshop");
  folder.files["/s/compose.yaml"] = "name: Shop\n" + web("");
  folder.input.stack_exists = [](const std::string& name) { return name == "Shop"; };
  CHECK_MESSAGE(folder.good().name == "Shop", "kith 0.1.0 deployed it under that name");
}

TEST_CASE("project: an included file has its own folder and .env, and can be overridden") {
  Folder folder("include: [db/compose.yaml]\n" + web("    depends_on: [db]\n") +
                "  db: {environment: {B: mine}, hostname: !reset null}\n");
  folder.files["/s/.env"] = "TAG=outer\n";
  folder.files["/s/db/.env"] = "TAG=inner\nA=inner\n";
  folder.files["/s/db/compose.yaml"] =
      "name: ignored\ninclude: [../cache.yaml]\n"
      "services: {db: {image: 'db:$TAG', hostname: h, environment: [A, B=theirs],\n"
      "                volumes: ['./init:/init', 'data:/data']}}\n"
      "volumes: {data: }\n";
  folder.files["/s/cache.yaml"] = "services: {cache: {image: c}}";
  const Stack stack = folder.good();
  CHECK(keys(stack) == "cache db web ");
  const Json db = container(stack, 1);
  CHECK(db["Image"] == "db:outer");
  CHECK(db["Env"].dump() == R"(["A=inner","B=mine"])");
  CHECK_FALSE(db.contains("Hostname"));
  CHECK(db["Mounts"][0]["Source"] == "/s/db/init");
  CHECK(db["Mounts"][1]["Source"] == "s_data");
}

TEST_CASE("project: a bad include names its file and line") {
  for (const auto& [entry, words] : std::vector<std::pair<std::string, std::string>>{
           {"gone.yaml", "compose.yaml:1: include[0]: /s/gone.yaml cannot be read"},
           {"loop.yaml", "loop.yaml:1: include[0]: compose.yaml includes itself"},
           {"bad.yaml", "bad.yaml:1: services.a.imag: no such key"},
           {"'oci://example/a'", "compose.yaml:1: include[0]: \"oci://example/a\" is not a local"},
           {"{env_file: a}", "compose.yaml:1: include[0]: names no file"}}) {
    Folder folder("include: [" + entry + "]\n" + web(""));
    folder.files["/s/loop.yaml"] = "include: [compose.yaml]";
    folder.files["/s/bad.yaml"] = "services: {a: {image: i, imag: i}}";
    CHECK_MESSAGE(folder.wrong().starts_with(words), folder.wrong());
  }
}

TEST_CASE("project: the documents of one file are merged") {
  CHECK(container(stack_of(web("") + "---\nservices: {web: {user: me}}\n---\n"))["User"] == "me");
}

TEST_CASE("project: lines may end in a carriage return alone") {
  Folder folder("# shop\rservices:\r  web:\r    image: $A\r");
  folder.files["/s/.env"] = "# images\rA=nginx\r";
  CHECK(container(folder.good())["Image"] == "nginx");
}

TEST_CASE("project: extends inherits dependencies, as far as they exist") {
  Folder folder("services:\n  a: {extends: {file: base.yaml, service: base}}\n  db: {image: i}\n");
  folder.files["/s/base.yaml"] = "services: {base: {image: i, depends_on: [db, a, elsewhere]}}";
  CHECK(keys(folder.good()) == "db a ");
}

TEST_CASE("project: SELinux modes are kept, but restart a service only if some host needs them") {
  Folder folder(
      web("    volumes: ['/a:/a:z', {type: bind, source: /b, target: /b, bind: {selinux: Z}}]\n"));
  const auto modes = [&] {
    return folder.good().services[0].spec["Labels"].value("io.kith.relabel", "");
  };
  CHECK(modes() == R"({"/a":"z"})");
  folder.input.without_relabel = {"s_web"};
  CHECK(modes().empty());
  folder.input.selinux = true;
  CHECK(modes() == R"({"/a":"z","/b":"Z"})");
}

}  // namespace
}  // namespace kith::compose::test::project_test
