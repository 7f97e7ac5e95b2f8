// The rules of src/node/storage/README.md that need no second agent. tests/sim has the rest.

#include "failover/copy_moves.h"
#include "node/storage/storage_controller.h"
#include "node/store/storage_view.h"
#include "site.h"

namespace kith::test {
namespace {

const std::string kThree = R"(,"Mode":{"Replicated":{"Replicas":3}})";

}  // namespace

TEST_CASE("storage needs: only what is local and writable, or a named volume, is data") {
  const auto need = [](const std::string& mount) {
    const StorageNeeds needs = storage_needs(doc_of(mounting("s", mount)));
    if (needs.items.empty()) return std::string("none");
    const StorageNeed& last = needs.items.back();
    return last.item.text() + (last.data ? " data" : last.system ? " system" : " copy");
  };
  const auto options = [](const std::string& members) {
    return R"(,"VolumeOptions":{"DriverConfig":{"Name":"local","Options":{)" + members + "}}}";
  };
  CHECK(need(volume("v")) == "volume v data");
  CHECK(need(volume("v", options(R"("type":"nfs","device":":/x")"))) == "volume v copy");
  CHECK(need(volume("v", options(R"("type":"none","o":"bind","device":"/srv/x")"))) ==
        "/srv/x data");
  CHECK(need(volume("")) == "none");
  CHECK(need(folder("/srv//a/../b/")) == "/srv/b data");
  CHECK(need(folder("/srv/b", kReadOnly)) == "/srv/b copy");
  CHECK(need(folder("/etc/localtime")) == "/etc/localtime system");
  CHECK(need(folder("/var/run/docker.sock")) == "none");
}

TEST_CASE("storage plan: each replica follows its own volume") {
  Site site;
  site.add(mounting("db", volume("db-{{.Task.Slot}}"), kThree));
  site.has(3, Kind::kVolume, "db-1");
  site.has(3, Kind::kVolume, "db-2");
  site.has(2, Kind::kVolume, "db-3");
  CHECK(site.where("db", 1) == "n3");
  CHECK(site.where("db", 2) == "n3");
  CHECK(site.where("db", 3) == "n2");
  CHECK(site.plan().groups.empty());
}

TEST_CASE("storage plan: a move during the first start takes the volume that it starts on") {
  Site site;
  site.add(mounting("db", volume("rows")));
  site.has(1, Kind::kVolume, "rows");
  site.has(2, Kind::kVolume, "rows");
  REQUIRE(site.where("db") == "n1");
  StorageView view = site.view();
  SUBCASE("before its task is known") {}
  SUBCASE("while its task is prepared") {
    view.services[0].tasks = {{1, node_id(1)}};
  }
  const auto move = plan_transfer(view, plan_storage(view), {{"db", 1, {}}, node_id(2), false});
  CHECK(move.value().value_or(TransferDoc{}).from == node_id(1));
}

TEST_CASE("storage plan: a choice between copies has one command for each") {
  Site site;
  site.add(mounting("db", volume("rows")));
  site.has(2, Kind::kVolume, "rows");
  site.has(3, Kind::kVolume, "rows");
  CHECK(site.where("db").ends_with(
      "`kith volume rm --node n2 rows` or `kith volume rm --node n3 rows`"));
}

TEST_CASE("storage plan: a slot whose home was removed names each host that could run it") {
  Site site;
  ServiceDoc& doc = site.add(mounting("db", volume("rows")));
  doc.homes[1] = node_id(1);
  doc.spec.constraints = {"node.hostname!=n3"};
  const StorageDoc remembered{node_id(1), "n1", {}, {}};
  StorageView view = site.view();
  view.hosts[0] = {node_id(1), nullptr, &remembered};
  const auto advice = [&] { return plan_storage(view).services.at("db").wait_of(1).text(); };
  CHECK(advice().find("and run `kith move --no-copy db.1 n2`;") != std::string::npos);
  site.nodes[1].liveness = Liveness::kDead;
  CHECK(advice().find("no host can take it now") != std::string::npos);
}

TEST_CASE("storage plan: restored replicas share data only if they did before") {
  for (const uint32_t first_home : {1U, 50U}) {  // hosts of this cluster, or unknown ones
    CAPTURE(first_home);
    Site site;
    ServiceDoc& doc =
        site.add(mounting("db", volume("rows"), R"(,"Mode":{"Replicated":{"Replicas":3}})"));
    doc.homes = {{1, node_id(first_home)}, {2, node_id(first_home + 1)}, {3, node_id(first_home)}};
    doc.storage.tentative = doc.homes;
    doc.storage.had_data.emplace()["rows"].hosts = 2;
    site.has(1, Kind::kVolume, "rows");
    CHECK(site.where("db", 1) == "n1");
    CHECK(site.where("db", 3) == "n1");
    CHECK(site.where("db", 2).starts_with("waits for volume rows: it is not part of the restored"));
    CHECK(site.where("db", 2).find("`kith move --no-copy db.2 n2`") != std::string::npos);
    CHECK(site.where("db", 2).find("db.2 n1`") == std::string::npos);
    CHECK(site.plan().services.at("db").slots.at(2).choices.empty());
    site.has(3, Kind::kVolume, "rows");
    CHECK(site.where("db", 2) == "n3");
  }
}

TEST_CASE("storage plan: a global service runs wherever its sources exist or can be created") {
  Site site;
  const std::string global = R"(,"Mode":{"Global":{}})";
  site.add(mounting("each", volume("state"), global));
  site.add(mounting("some", folder("/srv/c", kReadOnly), global));
  site.has(2, Kind::kVolume, "state");
  site.has(3, Kind::kPath, "/srv/c", kFile);
  CHECK(site.where("each", 0) == "n1 n2 n3");
  CHECK(site.where("some", 0) == "n3");
}

TEST_CASE("storage plan: a job spreads over the hosts that have its folder, and no further") {
  Site site;
  site.add(mounting("job", folder("/srv/out", kCreate),
                    R"(,"Mode":{"ReplicatedJob":{"TotalCompletions":3,"MaxConcurrent":3}})"));
  site.has(2, Kind::kPath, "/srv/out");
  CHECK(site.where("job") == "n2");
  site.has(1, Kind::kPath, "/srv/out", kEmpty);
  site.has(3, Kind::kPath, "/srv/out", kEmpty);
  CHECK(site.where("job") == "n1 n2 n3");
}

TEST_CASE("storage plan: no folder is created in the place of another host's file") {
  Site site;
  site.add(mounting("web", folder("/srv/c", kReadOnly + kCreate)));
  site.has(1, Kind::kPath, "/srv/c", kEmpty);
  site.has(2, Kind::kPath, "/srv/c", kFile);
  CHECK(site.where("web") == "n2");
}

TEST_CASE("storage plan: a folder on a network file system ties nothing together") {
  Site site;
  site.add(mounting("a", folder("/mnt/nas/x")));
  site.add(mounting("b", folder("/mnt/nas/x")));
  site.has(2, Kind::kPath, "/mnt/nas/x", kShared);
  site.has(3, Kind::kPath, "/mnt/nas/x", kShared);
  site.has(1, Kind::kPath, "/mnt/nas/x", kEmpty);  // the mount point, without the mount
  CHECK(site.plan().groups.empty());
  CHECK(site.where("a") == "n2 n3");
}

TEST_CASE("storage plan: nested folders form a group, unless the outer one is a broad one") {
  Site site;
  site.add(mounting("a", folder("/srv/app/uploads")));
  SUBCASE("nested") {
    site.add(mounting("b", folder("/srv/app", kReadOnly)));
    CHECK(site.plan().groups.size() == 1);
  }
  SUBCASE("broad") {
    site.add(mounting("b", folder("/srv", kReadOnly)));
    CHECK(site.plan().groups.empty());
  }
}

TEST_CASE("storage plan: an eager service prefers its data, and fails over without it") {
  Site site;
  site.add(mounting("cache", volume("c"), R"(,"Labels":{"io.kith.failover":"eager"})"));
  site.has(2, Kind::kVolume, "c");
  CHECK(*site.plan().find("cache")->limits.hosts == std::vector{node_id(2)});
  site.nodes[1].liveness = Liveness::kDead;
  CHECK(site.plan().find("cache")->allows(1, node_id(1)));
}

TEST_CASE("storage plan: a slot that cannot be placed says why, with the hosts") {
  Site site;
  ServiceDoc& app = site.add(mounting("app", volume("a") + "," + folder("/srv/b", kCreate)));
  site.has(2, Kind::kVolume, "a");
  std::string expected;
  SUBCASE("data on two hosts") {
    site.has(3, Kind::kPath, "/srv/b");
    expected = "waits for its data to be on one host: volume a on n2 and /srv/b on n3.";
  }
  SUBCASE("a constraint against the data") {
    app.spec.constraints = {"node.hostname==n1"};
    expected = "waits for volume a: it is on n2, which the constraints rule out.";
  }
  SUBCASE("contradictory constraints in a group") {
    app.spec.constraints = {"node.hostname==n2"};
    site.add(mounting("worker", volume("a"))).spec.constraints = {"node.hostname==n3"};
    expected =
        "waits for its group: app.1 and worker.1 share storage or a namespace and must run on one "
        "host, but constraints allow app only on n2 and worker only on n3.";
  }
  SUBCASE("a disk that is not mounted") {
    site.has(2, Kind::kPath, "/srv/b", kUnmounted);
    expected = "waits for /srv/b: its disk is not mounted on n2.";
  }
  CHECK(site.where("app").substr(0, expected.size()) == expected);
}

TEST_CASE("storage report: an empty folder on another mount than before is not mounted") {
  const StorageNeed need{{Kind::kPath, "/mnt/usb/db"}};
  const StorageDoc::Kept before{kData, 1, "/mnt/usb"};
  CHECK(report_entry(need, {kMissing, "", "/"}, &before).presence == kUnmounted);
  CHECK(report_entry(need, {kEmpty, "", "/mnt/usb"}, &before).presence == kEmpty);
  CHECK(report_entry(need, {kData, "", "/"}, &before).presence == kData);
}

TEST_CASE("storage records: what is written is read back") {
  const StorageReport report{"id", {{1, kData, 4096, WallTime{5000}}, {2, kSlow, -1, {}}}};
  CHECK(*decode_storage_report(encode(report)) == report);
  const StorageDoc doc{
      node_id(1),
      "n1",
      {{{Kind::kVolume, "db"}, {kData, 3}}, {{Kind::kPath, "/srv/\"a\""}, {kFile, 0, "/srv"}}},
      {{started_key("id", 1), 2}}};
  CHECK(*storage_from_json(to_json(doc)) == doc);
  CHECK_FALSE(storage_from_json("[]"));
}

TEST_CASE("storage controller: looks when a service arrives, and then neither looks nor writes") {
  Bench bench;
  auto& storage = bench.add<StorageController>(bench.tasks);
  const auto answer = [&] {
    const std::vector<ProbeStorage> probes = bench.take<ProbeStorage>();
    for (const ProbeStorage& probe : probes) {
      StorageAnswer found{{}, {{{"rows", kData}}}};
      for (const StorageItem& item : probe.question.items) found.items[item] = {kData};
      HostEvent event = StorageFound{probe.id, found};
      storage.host_event(event, bench.core.now);
    }
    bench.run(2s);
    return probes.size();
  };
  HostEvent up = EngineUp{};
  storage.host_event(up, bench.core.now);
  REQUIRE(bench.ask(CreateService{mounting("db", volume("rows"))}));
  CHECK_FALSE(bench.ctx.work.storage().find("db")->allows(1, bench.ctx.self()));
  CHECK(answer() > 0);
  CHECK(bench.ctx.work.storage().find("db")->allows(1, bench.ctx.self()));
  CHECK(bench.ctx.catalog.storage().at(bench.ctx.self())->find({Kind::kVolume, "rows"}) != nullptr);
  const uint64_t documents = bench.ctx.store.docs().root();
  bench.run(60s);
  CHECK(answer() == 0);
  CHECK(storage.next_deadline() == kNever);
  CHECK(bench.ctx.store.docs().root() == documents);
}

}  // namespace kith::test
