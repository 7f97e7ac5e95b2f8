#include "engine/task_data.h"

#include <doctest/doctest.h>

namespace kith {
namespace {

constexpr const char* kSpec = R"({"Name":"web","Labels":{"tier":"front"},"TaskTemplate":{
  "ContainerSpec":{"Image":"i","Env":["WHO=you","WHO=me","RAW={{.Node.ID}}","BARE"],
  "Secrets":[{"SecretID":"s1","SecretName":"word","File":{"Name":"door","UID":"7","GID":"8","Mode":256}}],
  "Configs":[{"ConfigID":"c1","ConfigName":"page","File":{"Name":"/etc/page"}},
             {"ConfigID":"c2","ConfigName":"plain","File":{"Name":"plain"}}]}}})";

/// A task of that service on a host that holds these.
struct Held {
  Held() {
    add(DataKind::kSecret, "word", "sesame");
    add(DataKind::kConfig, "plain", "{{.Service.Name}}");
    page("");
    task.task_id = "t1";
    task.slot = {"web", 2, {}};
    task.node_name = "attic";
    task.platform = {"linux", "x86_64"};
    task.spec_json = kSpec;
  }
  void add(DataKind kind, const std::string& name, const std::string& text,
           const std::string& templating = "") {
    DataDoc& doc = docs[name];
    doc.kind = kind;
    doc.name = name;
    doc.data = to_base64(as_bytes(text));
    doc.templating = templating;
  }
  void page(const std::string& text) { add(DataKind::kConfig, "page", text, "golang"); }
  [[nodiscard]] Result<std::vector<TaskFile>> files() const {
    const auto spec = parse_service_spec(task.spec_json);
    REQUIRE(spec);
    return task_data(task, *spec, [this](const DataRef& ref) -> const DataDoc* {
      const auto at = docs.find(ref.name);
      return at == docs.end() ? nullptr : &at->second;
    });
  }
  /// Of the page.
  [[nodiscard]] std::string text() const {
    const auto all = files();
    return all ? std::string(as_text(all->at(1).data)) : "refused: " + all.error().message;
  }

  std::map<std::string, DataDoc> docs;
  StartTask task;
};

TEST_CASE("task data: secrets and configs stand where the spec says, only templates filled in") {
  Held held;
  held.page("<{{.Task.Name}} {{.Node.Hostname}} {{.Node.Platform.Architecture}}>");
  const auto files = held.files();
  REQUIRE(files);
  REQUIRE(files->size() == 3);
  CHECK(files->at(0).path == "/run/secrets/door");
  CHECK(files->at(0).uid == 7);
  CHECK(files->at(0).gid == 8);
  CHECK(files->at(0).mode == 0400);
  CHECK(as_text(files->at(0).data) == "sesame");
  CHECK(files->at(1).path == "/etc/page");
  CHECK(as_text(files->at(1).data) == "<web.2.t1 attic x86_64>");
  CHECK(files->at(2).path == "/plain");
  CHECK(as_text(files->at(2).data) == "{{.Service.Name}}");
}

TEST_CASE("task data: a template sees the service's labels, environment, secrets and configs") {
  Held held;
  held.page(R"({{.Service.Labels.tier}} {{env "WHO"}} {{env "RAW"}} {{env "NO"}}{{env "BARE"}})");
  CHECK(held.text() == "front you " + held.task.node.docker_id() + " ");
  // As they were made, by their targets: a template in a template is none.
  held.page(R"({{secret "/run/secrets/door"}} {{config "/plain"}})");
  CHECK(held.text() == "sesame {{.Service.Name}}");
  held.page(R"({{secret "door"}} {{config "plain"}} {{config "/etc/page"}})");
  CHECK(held.text() ==
        R"(sesame {{.Service.Name}} {{secret "door"}} {{config "plain"}} {{config "/etc/page"}})");
}

TEST_CASE("task data: an imported service and host keep Swarm's identities") {
  Held held;
  held.task.service_id = "own";
  held.task.slot = {"web", 0, {}};
  held.page("{{.Task.Slot}}");
  CHECK(held.text() == "0");  // a job of kith's own
  held.task.node.key[0] = 1;
  held.task.slot.node = held.task.node;
  held.page("{{.Service}} {{.Node}} {{.Task}}");
  const std::string id = held.task.node.docker_id();
  CHECK(held.text() == "{own web map[tier:front]} {" + id + " attic {x86_64 linux}} {t1 web." + id +
                           ".t1 " + id + "}");
  held.task.node_labels = {{"kith.swarm.id", "n0"}, {"kith.swarm.hostname", "loft"}};
  held.task.spec_json.insert(held.task.spec_json.find(R"("tier")"),
                             R"("kith.swarm.id":"s0","kith.ended":"","kith.manager-socket":"/s",)");
  CHECK(held.text() == "{s0 web map[tier:front]} {n0  { }} {t1 web.n0.t1 n0}");
  const auto labels = parse_service_spec(held.task.spec_json)->labels;
  CHECK(start_scope(held.task, labels).fields.at(".Node.Hostname") == "loft");
}

TEST_CASE("task data: a service is refused only for what all of its tasks would lack") {
  Held held;
  const auto accepted = [&](const std::string& text) {
    held.page(text);
    return check_task_data(kSpec, *parse_service_spec(kSpec),
                           [&](const DataRef& ref) { return &held.docs.at(ref.name); })
        .has_value();
  };
  CHECK(accepted(R"({{secret (printf "key-%s" .Node.Hostname)}})"));
  CHECK(held.text().ends_with("the service has no secret with target key-attic"));
  CHECK_FALSE(accepted(R"({{.Node.Hostname}}{{secret "key"}})"));
}

TEST_CASE("task data: what cannot be is refused by name, without a word of any secret") {
  Held held;
  held.page("\n{{config \"word\"}}");
  CHECK(held.text() == "refused: config page: line 2: the service has no config with target word");
  held.page("{{.Service.Labels.no}}");
  CHECK(held.text().starts_with("refused: config page: line 1: .Service.Labels.no"));
  held.add(DataKind::kConfig, "page", "x", "mustache");
  CHECK(held.text() == "refused: config page: unrecognized template type mustache");
  held.page("x");
  held.docs.erase("word");
  CHECK(held.text() == "refused: secret not found: word");
}

TEST_CASE("task data: all templates of a task share one limit") {
  Held held;
  held.add(DataKind::kSecret, "word", std::string(kMaxDataBytes, 'x'));
  std::string much;
  for (size_t i = 0; i < kMaxExpandedData / kMaxDataBytes; ++i) much += "{{secret `door`}}";
  held.page(much);
  CHECK(held.text().size() == kMaxExpandedData / kMaxDataBytes * kMaxDataBytes);
  held.add(DataKind::kConfig, "plain", "{{secret `door`}}", "golang");
  const std::string refused = held.text();
  CHECK(refused.find("config plain: line 1: more than") != std::string::npos);
  CHECK(refused.find("xx") == std::string::npos);
}

}  // namespace
}  // namespace kith
