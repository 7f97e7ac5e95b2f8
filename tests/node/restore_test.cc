// Backups of what people asked for, and what a node makes of them.

#include "node/edits/restore.h"
#include "alone.h"
#include "bench.h"
#include "node/queries.h"

using namespace kith;
using namespace kith::test;

namespace restore_test {
namespace {

std::string spec(const std::string& name, const std::string& image) {
  return R"({"Name":")" + name + R"(","TaskTemplate":{"ContainerSpec":{"Image":")" + image +
         R"("}}})";
}

CreateData secret(const std::string& name, const std::string& data) {
  CreateData edit;
  edit.name = name;
  edit.data = data;
  return edit;
}

/// Of a cluster with a service, a secret and a labelled node.
Backup backup_of(Alone& alone) {
  alone.settle();
  REQUIRE(alone.ask(CreateService{spec("web", "one")}));
  REQUIRE(alone.ask(secret("word", "c2VzYW1l")));
  UpdateNode drained = alone.update({{"disk", "ssd"}});
  drained.availability = Availability::kPause;
  REQUIRE(alone.ask(drained));
  return alone.node->backup().contents();
}

Result<std::string> outcome_of(Alone& alone, const RestoreDocuments& request) {
  const uint64_t id = alone.node->edit(request);
  for (int round = 0;; ++round) {
    REQUIRE(round < 1000);
    alone.settle();
    const auto done = std::ranges::find(alone.out.edits, id, &EditDone::edit);
    if (done != alone.out.edits.end()) return done->outcome;
  }
}

Result<std::string> restore(Alone& alone, const Backup& backup, bool force = false) {
  return outcome_of(alone, {std::make_shared<const Backup>(backup), force});
}

std::string image_of(const Alone& alone, const std::string& name) {
  const auto& services = alone.node->catalog().services();
  const auto found = services.find(name);
  return found == services.end() ? "" : found->second->spec.image;
}

}  // namespace

TEST_CASE("restore: a fresh cluster has it all again, ids too") {
  Alone old;
  const Backup backup = backup_of(old);
  Alone fresh;
  fresh.settle();
  const auto looked = outcome_of(fresh, {std::make_shared<const Backup>(backup), false, true});
  REQUIRE(looked);
  CHECK(*looked == "~ node n1\n+ secret word\n+ service web\n");
  CHECK(fresh.node->catalog().services().empty());
  const auto done = restore(fresh, backup);
  REQUIRE(done);
  CHECK(*done == *looked);
  CHECK(image_of(fresh, "web") == "one");
  CHECK(fresh.node->catalog().services().at("web")->id ==
        old.node->catalog().services().at("web")->id);
  CHECK(fresh.node->catalog().data().at("secret/word")->data == "c2VzYW1l");
  CHECK(fresh.entry().labels.at("disk") == "ssd");
  CHECK(fresh.entry().availability == Availability::kPause);
  CHECK(*restore(fresh, backup) == "= node n1\n= secret word\n= service web\n");
}

TEST_CASE("restore: a template is not the same as one that is none") {
  Alone alone;
  alone.settle();
  CreateData page = secret("page", "eA==");
  page.templating = "golang";
  REQUIRE(alone.ask(page));
  const Backup backup = alone.node->backup().contents();
  CHECK(*restore(alone, backup) == "= node n1\n= secret page\n");
  Alone fresh;
  fresh.settle();
  REQUIRE(fresh.ask(secret("page", "eA==")));
  const auto refused = restore(fresh, backup);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.starts_with("secret page: already exists with different content"));
}

TEST_CASE("restore: what was edited since is named, and nothing of the rest is done") {
  Alone alone;
  const Backup backup = backup_of(alone);
  const auto service = alone.node->catalog().services().at("web");
  alone.ms += 60'000;
  REQUIRE(alone.ask(UpdateService{service->id, index_of(alone.node->documents(), "service/web"),
                                  spec("web", "two"), false}));
  RemoveData gone;
  gone.id = alone.node->catalog().data().at("secret/word")->id;
  REQUIRE(alone.ask(gone));
  const auto refused = restore(alone, backup);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kConflict);
  INFO(refused.error().message);
  CHECK(refused.error().message.starts_with("service web: edited after the backup, 20"));
  CHECK(refused.error().message.find("by n1; add --force") != std::string::npos);
  CHECK(alone.node->catalog().data().empty());
  CHECK(image_of(alone, "web") == "two");
  const auto forced = restore(alone, backup, true);
  REQUIRE(forced);
  CHECK(image_of(alone, "web") == "one");
  // An update as any other: of one that has not ended, back to what runs, it restarts nothing.
  const auto now = alone.node->catalog().services().at("web");
  CHECK(now->generation == service->generation);
  CHECK_FALSE(now->rolled_back);
  CHECK(alone.node->catalog().data().contains("secret/word"));
}

TEST_CASE("restore: a secret's content is never changed, not even by force") {
  Alone alone;
  Backup backup = backup_of(alone);
  Alone other;
  other.settle();
  REQUIRE(other.ask(secret("word", "b3RoZXI=")));
  for (const bool force : {false, true}) {
    const auto refused = restore(other, backup, force);
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message ==
          "secret word: already exists with different content, which cannot be changed; remove it "
          "first");
  }
  CHECK(other.node->catalog().services().empty());
}

TEST_CASE("restore: a network comes back as it was, and over no other") {
  Alone alone;
  alone.settle();
  Backup backup;
  NetworkDoc app;
  app.id = "n1";
  app.name = "app";
  app.subnet = *Ipv4Prefix::parse("10.192.0.0/16");
  app.gateway = *Ipv4::parse("10.192.0.1");
  backup.entries.push_back({"network/app", Stamp{}, to_json(app)});
  CHECK(*restore(alone, backup) == "+ network app\n");
  CHECK(*restore(alone, backup) == "= network app\n");
  app.id = "n2";
  backup.entries[0].body = to_json(app);
  const auto refused = restore(alone, backup, true);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.starts_with("network app: already exists with different settings"));
}

TEST_CASE("restore: services with ports come to the cluster's own ingress network") {
  const std::string publishing =
      R"({"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"i"}},)"
      R"("EndpointSpec":{"Ports":[{"TargetPort":80,"PublishedPort":8080}]}})";
  Alone old;
  old.settle();
  REQUIRE(old.ask(CreateService{publishing}));
  const Backup backup = old.node->backup().contents();
  Alone fresh;
  fresh.settle();
  CHECK(*restore(fresh, backup) == "+ network ingress\n= node n1\n+ service web\n");
  Alone another;
  another.ms = 1'000;  // made at another time: not the same to the byte
  another.settle();
  std::string other = publishing;
  other.replace(other.find("8080"), 4, "8081").replace(other.find("web"), 3, "api");
  REQUIRE(another.ask(CreateService{other}));
  CHECK(*restore(another, backup) == "= network ingress\n= node n1\n+ service web\n");
}

TEST_CASE("restore: nodes that are not here are passed over, and said") {
  Alone alone;
  Backup backup = backup_of(alone);
  RosterDoc away = alone.entry();
  away.name = "n9";
  backup.entries.push_back({"roster/of-another", Stamp{}, to_json(away)});
  Alone fresh;
  fresh.settle();
  const auto done = restore(fresh, backup);
  REQUIRE(done);
  CHECK(done->find("  node n9: is not in the cluster") != std::string::npos);
}

TEST_CASE("restore: a pinned slot's home is the node that has its name now") {
  Alone old;
  old.settle();
  REQUIRE(old.ask(CreateService{R"({"Name":"db","Labels":{"io.kith.failover":"pinned"},)"
                                R"("TaskTemplate":{"ContainerSpec":{"Image":"i"}}})"}));
  ServiceDoc db = *old.node->catalog().services().at("db");
  db.homes[1] = old.node->self();
  RosterDoc host = old.entry();
  const auto restored = [&](Alone& fresh) {
    fresh.settle();
    Backup backup;
    backup.entries = {{"roster/old", Stamp{}, to_json(host)}, {"service/db", Stamp{}, to_json(db)}};
    const auto done = restore(fresh, backup);
    REQUIRE(done);
    return *done;
  };
  Alone fresh;
  CHECK(restored(fresh) == "= node n1\n+ service db\n");
  CHECK(fresh.node->catalog().services().at("db")->homes.at(1) == fresh.node->self());
  host.name = "n9";
  Alone without;
  CHECK(
      restored(without).ends_with("+ service db: the data of db.1 is on n9, which is not in the "
                                  "cluster. Run `kith move db.1 n9` once it has "
                                  "joined\n"));
  CHECK(without.node->catalog().services().at("db")->homes.at(1) == old.node->self());
}

TEST_CASE("restore: a document that cannot be read, or for which there is no room, stops it all") {
  Alone alone;
  const Backup good = backup_of(alone);
  Alone fresh;
  fresh.settle();
  for (const auto& [key, body] : std::vector<std::pair<std::string, std::string>>{
           {"service/x", "no json"}, {"secret/x", "{"}, {"network/x", "{}"}, {"galaxy/x", "{}"}}) {
    Backup bad = good;
    bad.entries.push_back({key, Stamp{}, body});
    const auto refused = restore(fresh, bad);
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message.starts_with(key + " in it cannot be read"));
  }
  Backup much = good;
  DataDoc big;
  big.id = std::string(25, 'a');
  big.data = std::string(56'000, 'A');
  for (int i = 0; i < 2500; ++i) {
    big.name = "b" + std::to_string(i);
    much.entries.push_back({"secret/" + big.name, Stamp{}, to_json(big)});
  }
  const auto refused = restore(fresh, much);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kTooLarge);
  CHECK(fresh.node->catalog().services().empty());
  CHECK(fresh.node->catalog().data().empty());
}

TEST_CASE("restore: unknown and undecodable documents are backed up, and skipped only on request") {
  Alone old(loaded({{"galaxy/x", "{}"}, {"network/x", "{}"}, {"service/new", "no json"}}));
  const Backup backup = backup_of(old);
  CHECK(*restore(old, backup) ==
        "= galaxy x\n= network x\n= node n1\n= secret word\n= service new\n= service web\n");
  Alone fresh;
  fresh.settle();
  const auto refused = restore(fresh, backup, true);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.ends_with("--skip-unreadable"));
  const auto done = outcome_of(fresh, {std::make_shared<const Backup>(backup), false, false, true});
  REQUIRE(done);
  CHECK(done->starts_with("  galaxy x: not restored"));
  CHECK(done->find("  network x: not restored") != std::string::npos);
  CHECK(done->find("  service new: not restored") != std::string::npos);
  CHECK(image_of(fresh, "web") == "one");
}

TEST_CASE("restore: a stored document that this version cannot read is never replaced") {
  Alone old;
  const Backup backup = backup_of(old);
  Alone newer(loaded({{"service/web", "no json"}}));
  newer.settle();
  const auto refused = restore(newer, backup, true);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().code == ErrorCode::kInvalid);
  CHECK(newer.node->catalog().data().empty());
  const auto done = outcome_of(newer, {std::make_shared<const Backup>(backup), false, false, true});
  REQUIRE(done);
  CHECK(done->find("+ secret word\n  service web: not restored") != std::string::npos);
  CHECK(newer.node->documents().find("service/web")->body == "no json");
}

TEST_CASE("restore: a backup is incomplete after a sync has skipped a document") {
  Bench bench;
  CHECK(query::backup(bench.ctx).complete);
  bench.core.store.compatibility().skipped("service/new");
  CHECK_FALSE(query::backup(bench.ctx).complete);
}

TEST_CASE("restore: a large one takes many steps, and one transaction") {
  constexpr size_t kSecrets = 8;
  Alone old;
  old.settle();
  for (size_t i = 0; i < kSecrets; ++i)
    REQUIRE(old.ask(secret("s" + std::to_string(i), std::string(300'000, 'A'))));
  Alone fresh;
  fresh.settle();
  fresh.out = {};
  REQUIRE(fresh.node->edit(RestoreDocuments{
              std::make_shared<const Backup>(old.node->backup().contents())}) != 0);
  for (size_t i = 0; i < kSecrets; ++i) {
    REQUIRE(fresh.out.persists.empty());
    CHECK(fresh.node->next_deadline() == fresh.now().mono);
    fresh.step();
  }
  REQUIRE(fresh.out.persists.size() == 1);
  CHECK(fresh.out.persists[0].batch.documents.size() == kSecrets);
  const auto& secrets = fresh.node->catalog().data();
  fresh.step();
  CHECK(secrets.empty());
  SUBCASE("the disk takes it") {
    fresh.write();
    for (size_t merged = 1; merged < kSecrets; ++merged) {
      CHECK(secrets.size() == merged);
      CHECK(fresh.out.edits.empty());
      fresh.step();
    }
    CHECK(secrets.size() == kSecrets);
    CHECK(fresh.out.edits.at(0).outcome);
  }
  SUBCASE("the disk refuses it") {
    fresh.node->written(fresh.out.persists[0].id, fail("disk full"), fresh.now(), fresh.out);
    fresh.step();
    CHECK(secrets.empty());
    CHECK_FALSE(fresh.out.edits.at(0).outcome);
  }
}

}  // namespace restore_test
