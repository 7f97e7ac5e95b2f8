// What a node makes of the edits it is handed.

#include <doctest/doctest.h>

#include "alone.h"
#include "state/ingress.h"
#include "state/job.h"

using namespace kith;
using namespace kith::test;

namespace edits_test {
namespace {

using Labels = std::map<std::string, std::string>;
constexpr const char* kSpec = R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"}}})";

}  // namespace

TEST_CASE("edits: an imported host keeps its identity through new labels") {
  Alone alone;
  alone.settle();
  const Labels imported = {{"kith.swarm.id", "abc"}, {"kith.swarm.role", "worker"}};
  REQUIRE(alone.ask(alone.update(imported)));
  REQUIRE(alone.ask(alone.update({})));
  CHECK(alone.entry().labels == imported);
  REQUIRE(alone.ask(alone.update({{"kith.swarm.id", "abc"}})));
  CHECK(alone.entry().labels.size() == 1);
}

TEST_CASE("edits: one for which there is no room is refused, not acknowledged and lost") {
  std::map<std::string, std::string> bodies;
  for (size_t i = 0; i + 1 < kMaxDocuments; ++i) bodies["config/" + std::to_string(i)] = "{}";
  Alone alone(loaded(bodies));
  alone.settle();
  REQUIRE(alone.node->catalog().roster().contains(alone.node->self()));
  alone.out.persists.clear();
  const auto refused = alone.ask(CreateService{kSpec});
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kTooLarge);
  CAPTURE(refused.error().message);
  CHECK(refused.error().message.find("its limit") != std::string::npos);
  CHECK(refused.error().message.find("Remove services") != std::string::npos);
  CHECK(alone.node->catalog().services().empty());
  // What is there already can still be changed.
  UpdateNode drained = alone.update({});
  drained.availability = Availability::kDrain;
  CHECK(alone.ask(drained));
  CHECK(alone.entry().availability == Availability::kDrain);
}

TEST_CASE("edits: a host that comes under another name keeps what was said of it meanwhile") {
  const Identity identity = Identity::generate();
  RosterDoc before;
  before.node = identity.id();
  before.name = "old";
  before.address = "10.0.0.9:7400";
  Alone alone(loaded({{roster_key(before.node), to_json(before)}}), {}, identity);
  UpdateNode drained = alone.update({{"disk", "ssd"}});
  drained.availability = Availability::kDrain;
  // Both are queued before the first is on disk.
  alone.node->edit(drained);
  alone.step();
  REQUIRE(alone.out.persists.size() == 1);
  alone.settle();
  CHECK(alone.entry().name == "n1");
  CHECK(alone.entry().address == "10.0.0.1:7400");
  CHECK(alone.entry().availability == Availability::kDrain);
  CHECK(alone.entry().labels == Labels{{"disk", "ssd"}});
}

TEST_CASE("edits: what a node's configuration says is not made an operator's word") {
  Alone alone({}, {{"disk", "ssd"}, {"zone", "attic"}});
  alone.settle();
  // A client sends back all labels that it was shown, whatever it changes.
  REQUIRE(alone.ask(alone.update({{"disk", "ssd"}, {"zone", "attic"}})));
  CHECK(alone.entry().labels.empty());
  REQUIRE(alone.ask(alone.update({{"disk", "ssd"}, {"zone", "attic"}, {"rack", "2"}})));
  CHECK(alone.entry().labels == Labels{{"rack", "2"}});
  REQUIRE(alone.ask(alone.update({{"disk", "hdd"}, {"zone", "attic"}, {"rack", "2"}})));
  CHECK(alone.entry().labels == Labels{{"disk", "hdd"}, {"rack", "2"}});
  SUBCASE("an operator's word stays one, also if it says the same") {
    REQUIRE(alone.ask(alone.update({{"disk", "ssd"}, {"zone", "attic"}, {"rack", "2"}})));
    CHECK(alone.entry().labels == Labels{{"disk", "ssd"}, {"rack", "2"}});
  }
  SUBCASE("one that hides the configuration's can be removed, and that shows again") {
    REQUIRE(alone.ask(alone.update({{"zone", "attic"}})));
    CHECK(alone.entry().labels.empty());
    alone.settle();
    CHECK(alone.node->nodes(alone.now())[0].view.labels ==
          Labels{{"disk", "ssd"}, {"zone", "attic"}});
  }
  SUBCASE("the configuration's own is removed there") {
    const auto refused = alone.ask(alone.update({{"disk", "hdd"}}));
    REQUIRE_FALSE(refused);
    CHECK(refused.error().code == ErrorCode::kInvalid);
    CHECK(refused.error().message ==
          "label zone is set in node n1's own configuration: remove it under node.labels there "
          "and restart its agent, or give it another value here");
    CHECK(alone.entry().labels == Labels{{"disk", "hdd"}, {"rack", "2"}});
  }
}

TEST_CASE("edits: the host that starts a task fills in its templates") {
  Alone alone({}, {}, Identity::generate(), true);
  EngineUp up;
  up.info.up = true;
  up.info.os = "linux";
  up.info.architecture = "riscv64";
  alone.node->host(up, alone.now(), alone.out);
  alone.node->host(Inventory{}, alone.now(), alone.out);
  alone.ms += 10'000;
  alone.settle();
  CreateData page;
  page.kind = DataKind::kConfig;
  page.name = "page";
  page.data =
      to_base64(as_bytes("{{.Service.Name}} on {{.Node.Hostname}}, "
                         "{{.Node.Platform.Architecture}}"));
  page.templating = "golang";
  const auto id = alone.ask(page);
  REQUIRE(id);
  REQUIRE(alone.ask(CreateService{
      R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i","Configs":[{"ConfigID":")" +
      *id + R"(","ConfigName":"page","File":{"Name":"page"}}]}}})"}));
  alone.settle();
  std::vector<std::string> files;
  for (const HostCommand& command : alone.out.commands)
    if (const auto* start = std::get_if<StartTask>(&command))
      for (const TaskFile& file : start->files) files.emplace_back(as_text(file.data));
  CHECK(files == std::vector<std::string>{"web on n1, riscv64"});
}

namespace {

std::string spec(const std::string& image, int replicas = 2) {
  return R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":")" + image +
         R"("}},"Mode":{"Replicated":{"Replicas":)" + std::to_string(replicas) + "}}}";
}

/// One that has a service, and changes it.
struct Updating : Alone {
  Updating() {
    settle();
    REQUIRE(ask(CreateService{spec("v1")}));
  }
  [[nodiscard]] const ServiceDoc& doc() const { return *node->catalog().services().at("web"); }
  void update(const std::string& spec_json, bool rollback = false) {
    UpdateService edit;
    edit.id = doc().id;
    edit.expected_index = index_of(node->documents(), "service/web");
    edit.spec_json = spec_json;
    edit.rollback = rollback;
    REQUIRE(ask(edit));
  }
  [[nodiscard]] std::string previous() const {
    const auto before = parse_service_spec(doc().previous_json);
    return before ? before->image : "none";
  }
};

}  // namespace

TEST_CASE("edits: the events of services and nodes say what changed, in Swarm's words") {
  Alone alone;
  alone.settle();
  const auto changed = [&](const std::string& type, Edit edit) {
    alone.out.events.clear();
    REQUIRE(alone.ask(std::move(edit)));
    const auto event = std::ranges::find(alone.out.events, type, &ClusterEvent::type);
    REQUIRE(event != alone.out.events.end());
    CHECK(event->action == "update");
    return event->attributes;
  };
  REQUIRE(alone.ask(CreateService{kSpec}));
  const auto update = [&](const std::string& spec) {
    const std::string id = alone.node->catalog().services().at("web")->id;
    return UpdateService{id, index_of(alone.node->documents(), service_key("web")), spec, false};
  };
  using Attributes = std::map<std::string, std::string>;
  CHECK(changed("service", update(R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"j"}},)"
                                  R"("Mode":{"Replicated":{"Replicas":3}}})")) ==
        Attributes{
            {"image.new", "j"}, {"image.old", "i"}, {"replicas.new", "3"}, {"replicas.old", "1"}});
  UpdateNode drained = alone.update({});
  drained.availability = Availability::kDrain;
  CHECK(changed("node", drained) ==
        Attributes{{"availability.new", "drain"}, {"availability.old", "active"}});
  drained = alone.update({{"disk", "ssd"}});
  drained.availability = Availability::kDrain;
  CHECK(changed("node", drained).empty());
}

TEST_CASE("updates: a rollback goes to what was settled, whatever came after it") {
  Updating u;
  CHECK(u.doc().rollout.none());
  const Generation first = u.doc().generation;
  u.update(spec("v2"));
  const RolloutId rollout = u.doc().rollout;
  CHECK(rollout.author == u.node->self());
  CHECK(rollout.stamp == u.node->documents().find("service/web")->version.stamp);
  CHECK(u.previous() == "v1");
  SUBCASE("an update of the update") {
    u.update(spec("v3"));
    CHECK(u.previous() == "v1");
    CHECK(rollout < u.doc().rollout);
    CHECK(u.doc().generation != first);
  }
  SUBCASE("a scale in its middle goes on with it") {
    const Generation second = u.doc().generation;
    u.update(spec("v2", 5));
    CHECK(u.previous() == "v1");
    CHECK(rollout < u.doc().rollout);
    CHECK(u.doc().generation == second);
  }
  SUBCASE("by hand, and there what ran before fits again") {
    u.update("", true);
    CHECK(u.doc().spec.image == "v1");
    CHECK(u.doc().generation == first);
    CHECK(u.doc().rolled_back);
    CHECK(rollout < u.doc().rollout);
    CHECK(u.previous() == "v2");  // as Swarm has it
    u.update(spec("v3"));
    CHECK(u.previous() == "v1");  // a rollback is settled
    CHECK_FALSE(u.doc().rolled_back);
  }
  SUBCASE("an update back to it as well") {
    u.update(spec("v1"));
    CHECK(u.doc().generation == first);
    CHECK(u.previous() == "v1");
  }
}

TEST_CASE("updates: where one goes on what failed counts on, and what is stable says so anew") {
  ServiceDoc doc;
  doc.id = "aaaaaaaaaaaaaaaaaaaaaaaaa";
  doc.name = "web";
  doc.spec_json = spec("v2", 3);
  doc.previous_json = spec("v1", 3);
  doc.generation = 2;
  doc.rollout = {Stamp{(kStart - 5'000ULL) << 16}, {}, 0};
  RolloutDoc record;
  record.id = doc.rollout;
  record.stable.add({"web", 1, {}});
  record.failed.add({"web", 2, {}});
  record.failure = {{kStart}, "task", "exit 1"};
  LoadedState on_disk = loaded({{service_key("web"), to_json(doc)}});
  on_disk.documents.push_back(to_document("web", record));
  Alone alone(std::move(on_disk));
  alone.settle();
  const auto now = [&] { return alone.node->catalog().services().at("web"); };
  REQUIRE(alone.node->catalog().rollout_of(*now()) != nullptr);
  SUBCASE("its rollback leaves no way back to what has failed") {
    const auto roll_back = [&] {
      return alone.ask(
          UpdateService{doc.id, index_of(alone.node->documents(), "service/web"), "", true});
    };
    REQUIRE(roll_back());
    CHECK_FALSE(roll_back());
    CHECK(now()->spec.image == "v1");
  }
  SUBCASE("an edit of one that is paused begins another") {
    UpdateService edit{doc.id, index_of(alone.node->documents(), "service/web"), spec("v2", 4)};
    REQUIRE(alone.ask(edit));
    CHECK(alone.node->catalog().rollout_of(*now()) == nullptr);
  }
  SUBCASE("a home") {
    REQUIRE(alone.ask(MoveHome{{"web", 1, {}}, alone.node->self()}));
    const RolloutDoc* known = alone.node->catalog().rollout_of(*now());
    REQUIRE(known != nullptr);
    CHECK(record.id < known->id);
    CHECK(known->failed == record.failed);
    CHECK(known->failure == record.failure);
    CHECK(known->stable == SlotSet{});
    const Document* stored = alone.node->documents().find("service/web");
    CHECK(rollout_id_of(stored->version) == known->id);
  }
}

TEST_CASE("updates: no rollback returns to one that went on although every task failed") {
  ServiceDoc doc;
  doc.id = "aaaaaaaaaaaaaaaaaaaaaaaaa";
  doc.name = "web";
  doc.spec_json = R"({"UpdateConfig":{"FailureAction":"continue"},)" + spec("v2", 1).substr(1);
  doc.previous_json = spec("v1", 1);
  doc.generation = 2;
  doc.rollout = {Stamp{(kStart - 5'000ULL) << 16}, {}, 0};
  RolloutDoc record;
  record.id = doc.rollout;
  record.failed.add({"web", 1, {}});
  SUBCASE("to its end") {
    record.ended = true;
  }
  SUBCASE("so far") {}
  LoadedState on_disk = loaded({{service_key("web"), to_json(doc)}});
  on_disk.documents.push_back(to_document("web", record));
  Alone alone(std::move(on_disk));
  alone.settle();
  const auto roll_back = [&] {
    return alone.ask(
        UpdateService{doc.id, index_of(alone.node->documents(), "service/web"), "", true});
  };
  REQUIRE(roll_back());
  CHECK_FALSE(roll_back());
  CHECK(alone.node->catalog().services().at("web")->spec.image == "v1");
}

TEST_CASE("updates: once one is through, the next goes back to it, and a scale begins none") {
  Updating u;
  u.update(spec("v2", 0));  // nothing to replace: it is through at once
  CHECK_FALSE(u.doc().rollout.none());
  u.update(spec("v2", 3));
  CHECK(u.doc().rollout.none());
  CHECK(u.previous() == "v2");
  CHECK(u.doc().previous_generation == u.doc().generation);
}

TEST_CASE("updates: where nothing runs there is nothing to replace") {
  Updating u;
  u.update(spec("v1", 0));
  u.update(spec("v2", 3));
  CHECK(u.doc().rollout.none());
  CHECK(u.previous() == "v1");
}

TEST_CASE("updates: whatever is changed of a job, it runs again, and nothing has completed yet") {
  const auto job = [](int total) {
    return R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"}},"Mode":)"
           R"({"ReplicatedJob":{"TotalCompletions":)" +
           std::to_string(total) + "}}}";
  };
  Alone alone;
  alone.settle();
  REQUIRE(alone.ask(CreateService{job(2)}));
  const auto doc = [&] { return alone.node->catalog().services().at("web"); };
  const auto first = doc();
  CHECK(first->rollout.stamp == alone.node->documents().find("service/web")->version.stamp);
  CHECK(iteration_of(first->generation) == 0);
  uint64_t runs = 0;
  for (const int total : {3, 3, 2}) {
    const auto before = doc();
    UpdateService edit;
    edit.id = before->id;
    edit.expected_index = index_of(alone.node->documents(), "service/web");
    edit.spec_json = job(total);
    REQUIRE(alone.ask(edit));
    CHECK(before->rollout < doc()->rollout);
    CHECK(doc()->run == nullptr);
    CHECK(doc()->previous_json == before->spec_json);
    CHECK(iteration_of(doc()->generation) == ++runs);
  }
  CHECK(doc()->generation != first->generation);
}

TEST_CASE("updates: an automatic rollback is the same whoever writes it, and has none behind it") {
  Updating u;
  const Generation first = u.doc().generation;
  u.update(spec("v2", 4));
  const Document failed = *u.node->documents().find("service/web");
  const auto back = rollback_of(failed);
  REQUIRE(back);
  CHECK(encode(*back) == encode(*rollback_of(failed)));
  REQUIRE(decode_document(encode(*back)));
  CHECK(rollout_id_of(failed.version) < rollout_id_of(back->version));
  const auto doc = service_from_json(back->body);
  REQUIRE(doc);
  CHECK(doc->spec.image == "v1");
  CHECK(doc->spec.replicas == 2);
  CHECK(doc->generation == first);
  CHECK(doc->rolled_back);
  CHECK(doc->rollout == rollout_id_of(back->version));
  CHECK(doc->previous_json.empty());
  CHECK_FALSE(rollback_of(*back));
}

TEST_CASE("updates: a service that goes takes the record of its rollout along") {
  Updating u;
  u.update(spec("v2"));
  const std::string id = u.doc().id;
  REQUIRE(u.ask(RemoveService{id}));
  CHECK(u.node->documents().find("rollout/web") == nullptr);
  CHECK(u.node->catalog().rollouts().empty());
}

namespace {

std::string publishing(const std::string& name, const std::string& ports) {
  return R"({"Name":")" + name + R"(","TaskTemplate":{"ContainerSpec":{"Image":"i"}},)" +
         R"("EndpointSpec":{"Ports":[)" + ports + "]}}";
}

}  // namespace

TEST_CASE("edits: the first port of every host makes the ingress network") {
  Alone alone;
  alone.settle();
  REQUIRE(
      alone.ask(CreateService{publishing("host", R"({"TargetPort":80,"PublishMode":"host"})")}));
  CHECK(alone.node->catalog().networks().empty());
  REQUIRE(alone.ask(CreateService{publishing("web", R"({"TargetPort":80,"PublishedPort":8080})")}));
  REQUIRE(alone.node->catalog().networks().contains("ingress"));
  CHECK(alone.node->catalog().networks().at("ingress")->id == kIngressId);
  const auto web = alone.node->catalog().services().at("web");
  CHECK(has_address_in(web->spec, kIngressId));
  const auto in_use = alone.ask(RemoveNetwork{std::string(kIngressId)});
  REQUIRE_FALSE(in_use);
  CHECK(in_use.error().message.find("in use by service web") != std::string::npos);
}

TEST_CASE("edits: a port of every host has one service") {
  Alone alone;
  alone.settle();
  const std::string port = R"({"TargetPort":80,"PublishedPort":8080})";
  const auto web = alone.ask(CreateService{publishing("web", port)});
  REQUIRE(web);
  const auto refused = alone.ask(CreateService{publishing("api", port)});
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kInvalid);
  CHECK(refused.error().message ==
        "port '8080' is already in use by service 'web' (" + *web + ") as an ingress port");
  const std::string host = R"({"TargetPort":80,"PublishedPort":8080,"PublishMode":"host"})";
  CHECK_FALSE(alone.ask(CreateService{publishing("api", host)}));
  CHECK(alone.ask(CreateService{
      publishing("api", R"({"TargetPort":80,"PublishedPort":8080,"Protocol":"udp"})")}));
  // It goes on with its own.
  UpdateService update{*web, index_of(alone.node->documents(), service_key("web")),
                       publishing("web", port + R"(,{"TargetPort":81})"), false};
  REQUIRE(alone.ask(update));
  CHECK(alone.node->catalog().services().at("web")->spec.ports[1].published == 30'000);
  CHECK(alone.node->status(alone.now()).warnings.empty());
}

TEST_CASE("edits: a port by which hosts reach each other is never a service's") {
  Alone alone;
  alone.settle();
  const OwnPorts own = alone.node->own_ports();
  const auto port = [](uint16_t number, const char* protocol) {
    return R"({"TargetPort":80,"PublishedPort":)" + std::to_string(number) + R"(,"Protocol":")" +
           protocol + "\"}";
  };
  const auto refused = alone.ask(CreateService{publishing("web", port(own.tunnel, "udp"))});
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.find("/udp' is used by kith") != std::string::npos);
  CHECK_FALSE(alone.ask(CreateService{publishing("web", port(7120, "tcp"))}));
  CHECK_FALSE(alone.ask(CreateService{publishing("web", port(7121, "udp"))}));
  const auto web = alone.ask(CreateService{publishing("web", port(own.tunnel, "tcp"))});
  REQUIRE(web);
  CHECK_FALSE(alone.ask(UpdateService{*web, index_of(alone.node->documents(), service_key("web")),
                                      publishing("web", port(own.gossip, "tcp")), false}));
}

TEST_CASE("edits: many are tried out one after the other, and none is made") {
  Alone alone;
  alone.settle();
  const auto network = [](const char* name, const char* subnet) {
    CreateNetwork out;
    out.network.name = name;
    out.network.subnet = Ipv4Prefix::parse(subnet);
    return out;
  };
  const std::string port = R"({"TargetPort":80,"PublishedPort":8080})";
  const std::string majority = R"({"Name":"db","Labels":{"io.kith.failover":"majority"},)"
                               R"("TaskTemplate":{"ContainerSpec":{"Image":"i"}}})";
  const auto web = alone.ask(CreateService{kSpec});
  REQUIRE(web);
  const uint64_t index = index_of(alone.node->documents(), service_key("web"));
  std::string became = majority;
  became.replace(became.find("db"), 2, "web");
  const auto outcomes = alone.node->rehearse(
      {network("a", "10.5.0.0/16"), network("b", "10.5.0.0/16"),
       CreateService{publishing("one", port)}, CreateService{publishing("two", port)},
       CreateService{majority}, UpdateService{*web, index, became, false}},
      alone.now());
  REQUIRE(outcomes.size() == 6);
  CHECK(outcomes[0]);
  REQUIRE_FALSE(outcomes[1]);
  CHECK(outcomes[1].error().message.starts_with("subnet 10.5.0.0/16 overlaps network a"));
  CHECK(outcomes[2]);
  REQUIRE_FALSE(outcomes[3]);
  CHECK(outcomes[3].error().message.find("already in use by service 'one'") != std::string::npos);
  REQUIRE_FALSE(outcomes[4]);
  CHECK(outcomes[4].error().message.find("three hosts have to vote") != std::string::npos);
  REQUIRE_FALSE(outcomes[5]);
  CHECK(outcomes[5].error().message.find("three hosts have to vote") != std::string::npos);
  CHECK(alone.node->catalog().networks().empty());
  CHECK(alone.node->catalog().services().size() == 1);
}

TEST_CASE("edits: of two services that came to one port apart, the younger is named") {
  ServiceDoc doc;
  std::map<std::string, std::string> bodies;
  const std::string port = R"({"TargetPort":80,"PublishedPort":8080)";
  const std::string host_port = port + R"(,"PublishMode":"host"})";
  int created = 0;
  for (const auto& [name, ports] : {std::pair("old", port + "}"), std::pair("young", port + "}"),
                                    std::pair("own", host_port)}) {
    doc.id = doc.name = name;
    doc.created = {++created};
    doc.spec_json = publishing(name, ports);
    bodies[service_key(name)] = to_json(doc);
  }
  Alone alone(loaded(bodies));
  alone.settle();
  const auto warnings = alone.node->status(alone.now()).warnings;
  REQUIRE(warnings.size() == 2);
  CHECK(warnings[1].starts_with("service own: port 8080/tcp is already published by service old"));
  CHECK(warnings[1].ends_with("--publish-add published=OTHER,target=80,mode=host own"));
  CHECK(
      warnings[0].starts_with("service young: port 8080/tcp is already published by service old"));
}

TEST_CASE("edits: a service whose row cannot be decrypted is left alone until it is written") {
  LoadedState disk;
  disk.unreadable = {"service/web"};
  Alone alone(disk);
  alone.settle();
  CHECK(alone.node->reconciler().situation().unreadable == std::set<std::string>{"web"});
  REQUIRE(
      alone.ask(CreateService{R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a"}}})"}));
  CHECK(alone.node->reconciler().situation().unreadable.empty());
}

TEST_CASE("edits: an automatic rollback no longer requires the features of the failed spec") {
  ServiceDoc doc;
  doc.previous_json = R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a"}}})";
  doc.spec_json =
      R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a","Env":["A={{len `a`}}"]}}})";
  Document failed;
  failed.key = "service/web";
  failed.body = with_required_features(failed.key, to_json(doc), "");
  REQUIRE_FALSE(required_features(failed.body).empty());
  const auto back = rollback_of(failed);
  REQUIRE(back);
  CHECK(required_features(back->body).empty());
}

}  // namespace edits_test
