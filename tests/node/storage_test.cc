// The rules of src/node/storage/README.md that need no second agent. tests/sim has the rest.

#include "failover/copy_moves.h"
#include "failover/shared_writers.h"
#include "node/storage/storage_controller.h"
#include "node/store/storage_view.h"
#include "site.h"

namespace kith::test {
namespace {

const std::string kTwo = R"(,"Mode":{"Replicated":{"Replicas":2}})";
const std::string kThree = R"(,"Mode":{"Replicated":{"Replicas":3}})";

const std::string kChoice =
    "Start it on the right one with `kith move --no-copy db.1 n1` or `kith move --no-copy db.1 n2`";

/// n1, which deploys, and n2 have the volume `rows` from before kith.
Site with_two_copies() {
  Site site;
  site.has(1, Kind::kVolume, "rows");
  site.has(2, Kind::kVolume, "rows");
  return site;
}

std::string failing_over(const std::string& policy) {
  return R"(,"Labels":{"io.kith.failover":")" + policy + R"("})";
}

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

TEST_CASE("storage plan: data that is named by its host draws the replica, and is not moved") {
  Site site;
  site.nodes[2].labels["kith.swarm.hostname"] = "loft";
  site.add(mounting("db", volume("db-{{.Node.Hostname}}")));
  site.has(2, Kind::kVolume, "db-loft");
  CHECK(site.where("db") == "n1 n2 n3");
  site.has(3, Kind::kVolume, "db-loft");
  CHECK(site.where("db") == "n3");
  const StorageView view = site.view();
  const auto move =
      plan_transfer(view, plan_storage(view), {.slot = {"db", 1, {}}, .to = node_id(1)});
  REQUIRE_FALSE(move);
  CHECK(move.error().message.find("a template names volume db-loft after n3") != std::string::npos);
}

TEST_CASE("storage plan: one host's own data neither draws all replicas nor forbids a move") {
  Site site;
  const std::string own = volume("own-{{.Node.Hostname}}");
  SUBCASE("replicas") {
    site.add(mounting("db", own, kThree));
    site.has(3, Kind::kVolume, "own-n3");
    CHECK(site.where("db", 1) + site.where("db", 2) + site.where("db", 3) != "n3n3n3");
  }
  SUBCASE("a move") {
    site.add(mounting("db", own + "," + volume("rows"))).homes[1] = node_id(3);
    site.has(3, Kind::kVolume, "own-n3");
    site.has(3, Kind::kVolume, "rows");
    const StorageView view = site.view();
    const auto move =
        plan_transfer(view, plan_storage(view), {.slot = {"db", 1, {}}, .to = node_id(1)});
    CHECK((move || move.error().message.find("a template names") == std::string::npos));
    const auto left =
        discarded_writes(view, plan_storage(view), {.slot = {"db", 1, {}}, .to = node_id(1)});
    CHECK(move.has_value() == (left && left->text.find("volume own-n3") != std::string::npos));
  }
}

TEST_CASE("storage plan: a global service needs each host's own folder only there") {
  Site site;
  site.nodes[0].labels["kith.swarm.id"] = "old";
  site.add(mounting("db", folder("/srv/{{.Task.Slot}}"), R"(,"Mode":{"Global":{}})"));
  site.has(1, Kind::kPath, "/srv/old");
  site.has(2, Kind::kPath, "/srv/" + node_id(2).docker_id());
  CHECK(site.where("db", 0) == "n1 n2");
}

TEST_CASE("storage needs: a template is expanded for each slot, and keeps its mount's target") {
  const ServiceDoc doc = doc_of(mounting(
      "db", volume("{{if eq .Task.Slot `2`}}{{.Node.Hostname}}{{else}}v{{.Task.Slot}}{{end}}"),
      kThree));
  const std::vector<TemplateHost> hosts = {{node_id(1), "n1"}, {node_id(2), "n2"}};
  const StorageNeeds needs = storage_needs(doc, hosts);
  std::string listed;
  for (const StorageNeed* need : needs.on(node_id(2)))
    listed += need->item.name + ":" + std::to_string(need->slot) + need->targets.at(0) + " ";
  CHECK(listed == "v1:1/v v3:3/v n2:2/v ");
}

TEST_CASE("storage plan: a move during the first start takes the data that it starts on") {
  Site site;
  site.add(mounting("db", folder("/srv/rows")));
  for (const uint32_t host : {1U, 2U}) site.measured(host, Kind::kPath, "/srv/rows", 4096, 100);
  REQUIRE(site.where("db") == "n1");
  StorageView view = site.view();
  SUBCASE("before its task is known") {}
  SUBCASE("while its task is prepared") {
    view.services[0].tasks = {{1, node_id(1)}};
  }
  const auto move = plan_transfer(view, plan_storage(view),
                                  {{"db", 1, {}}, node_id(2), false, {{Kind::kPath, "/srv/rows"}}});
  CHECK(move.value().value_or(TransferDoc{}).from == node_id(1));
}

TEST_CASE("storage plan: a task waits for a choice between copies that no task has used") {
  Site site = with_two_copies();
  SUBCASE("pinned") site.add(mounting("db", volume("rows")));
  SUBCASE("read-only") site.add(mounting("db", volume("rows", kReadOnly)));
  SUBCASE("manual") site.add(mounting("db", volume("rows"), failing_over("manual")));
  SUBCASE("majority") site.add(mounting("db", volume("rows"), failing_over("majority")));
  SUBCASE("with a home that an older agent has proposed") {
    ServiceDoc& doc = site.add(mounting("db", volume("rows")));
    doc.homes[1] = doc.storage.tentative[1] = node_id(1);
  }
  SUBCASE("with a folder that both have") {
    site.add(mounting("db", volume("rows") + "," + folder("/srv/up")));
    site.has(1, Kind::kPath, "/srv/up");
    site.has(2, Kind::kPath, "/srv/up");
  }
  SUBCASE("in a group") {
    site.add(mounting("db", volume("rows")));
    site.add(mounting("dump", volume("rows", kReadOnly), failing_over("eager")));
    CHECK(site.where("dump").ends_with(kChoice));
  }
  SUBCASE("in a group without a pinned slot") {
    site.add(mounting("db", volume("rows"), failing_over("manual")));
    site.add(mounting("dump", volume("rows"), failing_over("manual")));
  }
  CHECK_MESSAGE(site.where("db").ends_with(kChoice), site.where("db"));

  const StorageView view = site.view();
  const StoragePlan plan = plan_storage(view);
  const MoveWish chosen{{"db", 1, {}}, node_id(2), true};
  CHECK_FALSE(plan_transfer(view, plan, chosen).value());
  CHECK_FALSE(discarded_writes(view, plan, chosen));
  CHECK_FALSE(plan_transfer(view, plan, {chosen.slot, node_id(3), false}));  // which would it copy?

  ServiceDoc& doc = site.docs.front();
  doc.homes[1] = node_id(2);
  doc.storage.tentative.clear();
  doc.storage.moves[1] = 1;
  for (const ServiceDoc& one : site.docs) CHECK(site.where(one.name) == "n2");
}

TEST_CASE("storage plan: a task does not wait where something else decides between copies") {
  Site site = with_two_copies();
  SUBCASE("a constraint") {
    site.add(mounting("db", volume("rows"))).spec.constraints = {"node.hostname!=n1"};
    CHECK(site.where("db") == "n2");
  }
  SUBCASE("one copy is empty") {
    site.add(mounting("db", volume("rows")));
    site.has(1, Kind::kVolume, "rows", kEmpty);
    CHECK(site.where("db") == "n2");
  }
  SUBCASE("its home") {
    site.add(mounting("db", volume("rows"))).homes[1] = node_id(2);
    CHECK(site.where("db") == "n2");
  }
  SUBCASE("the last host of an imported job") {
    ServiceDoc& job = site.add(mounting("dump", volume("rows"), R"(,"Mode":{"ReplicatedJob":{}})"));
    job.storage.origin = node_id(2);
    CHECK(site.where("dump", 0).find("there are copies on") != std::string::npos);
    job.spec.labels["kith.swarm.id"] = "id";
    CHECK_FALSE(site.plan().services.at("dump").waits);
    CHECK(site.plan().services.at("dump").limits.hosts == std::vector{node_id(2)});
  }
  SUBCASE("each task has its own") {
    site.add(mounting("db", volume("rows"), kTwo));
    for (const uint32_t host : {1U, 2U}) site.measured(host, Kind::kVolume, "rows", host, 900);
    site.add(mounting("each", volume("state"), R"(,"Mode":{"Global":{}})"));
    for (const uint32_t host : {1U, 2U}) site.has(host, Kind::kVolume, "state");
    CHECK(std::set{site.where("db", 1), site.where("db", 2)} == std::set<std::string>{"n1", "n2"});
    CHECK(site.where("each", 0) == "n1 n2 n3");
  }
  SUBCASE("it only reads, and may fail over") {
    site.add(mounting("db", volume("rows", kReadOnly), failing_over("manual")));
    CHECK(site.where("db") == "n1 n2");
  }
  SUBCASE("it takes any copy") {
    site.add(mounting("db", volume("rows"), failing_over("eager")));
    CHECK(site.plan().services.at("db").limits.hosts == std::vector{node_id(1)});
  }
  for (const std::string policy : {"pinned", "manual"}) {
    CAPTURE(policy);
    Site other = with_two_copies();
    other.add(mounting("db", volume("rows"), failing_over(policy)));
    StorageView view = other.view();
    const auto allowed = [&] { return plan_storage(view).services.at("db").allows(1, node_id(2)); };
    CHECK_FALSE(allowed());
    view.services[0].tasks = {{1, node_id(2), true}};  // started by an older agent
    CHECK(allowed());
    view.services[0].tasks.clear();
    const StorageDoc used{node_id(2), "n2", {{{Kind::kVolume, "rows"}, {kData, 1}}}, {}};
    view.hosts[1].doc = &used;
    CHECK(allowed());
  }
}

TEST_CASE("storage plan: a task waits for a choice between copies of a folder that differ") {
  Site site;
  site.add(mounting("db", folder("/srv/db")));
  site.measured(1, Kind::kPath, "/srv/db", 5, 900);
  site.measured(2, Kind::kPath, "/srv/db", 5, 100);
  CHECK_MESSAGE(site.where("db").ends_with(kChoice), site.where("db"));
  SUBCASE("they are in sync") site.measured(2, Kind::kPath, "/srv/db", 5, 900);
  SUBCASE("they have the same content") {
    site.measures[1][{Kind::kPath, "/srv/db"}].content = 7;
    site.measures[2][{Kind::kPath, "/srv/db"}].content = 9;
    CHECK(site.where("db").ends_with(kChoice));
    site.measures[2][{Kind::kPath, "/srv/db"}].content = 7;
  }
  SUBCASE("they are one share, as on virtiofs") {
    for (const uint32_t host : {1U, 2U}) site.measures[host][{Kind::kPath, "/srv/db"}].share_id = 7;
  }
  SUBCASE("a constraint decides") site.docs.front().spec.constraints = {"node.hostname!=n2"};
  SUBCASE("each host has its own /srv") {
    site.docs.front() = doc_of(mounting("db", folder("/srv")));
    for (const uint32_t host : {1U, 2U}) site.has(host, Kind::kPath, "/srv");
  }
  CHECK(site.where("db") == "n1");
}

TEST_CASE("storage plan: a new service does not start on the files under a bare mount point") {
  Site site;
  ServiceDoc& doc = site.add(mounting("db", folder("/mnt/db")));
  const StorageItem item{Kind::kPath, "/mnt/db"};
  doc.storage.origin = node_id(1);
  doc.spec.constraints = {"node.hostname!=n3"};
  site.found[1][item] = Presence::kData;
  site.measures[1][item].inode = 11;
  site.found[2][item] = Presence::kShared;
  site.measures[2][item].share_id = 7;
  site.measures[2][item].inode = 22;
  const auto is_ruled_out = [&] {
    const StorageView view = site.view();
    const StorageView::Service& db = view.services.front();
    return has_other_share(StorageHosts(view), db, db.needs->items.front().item, 0);
  };
  CHECK(is_ruled_out());
  CHECK(site.where("db") == "n2");
  SUBCASE("it is the share's server") site.measures[1][item].inode = 22;
  SUBCASE("the share is empty") site.measures[2][item].inode = 0;
  SUBCASE("it may run nowhere else") doc.spec.constraints = {"node.hostname==n1"};
  CHECK_FALSE(is_ruled_out());
}

TEST_CASE("storage plan: the deploying host is not preferred if it could never run the task") {
  Site site;
  ServiceDoc& doc = site.add(mounting("db", folder("/srv/db")));
  doc.storage.origin = node_id(1);
  for (const uint32_t host : {1U, 2U, 3U})
    site.found[host][{Kind::kPath, "/srv/db"}] = Presence::kEmpty;
  CHECK(site.where("db") == "n1");
  for (NodeView& node : site.nodes) node.memory_bytes = 1;
  doc.spec.reservations.generic["gpu"] = site.nodes[1].generic["gpu"] = 1;
  CHECK(site.where("db") == "n2");
}

TEST_CASE("storage plan: a new replica leaves the only host to the one that has its data there") {
  Site site;
  ServiceDoc& doc = site.add(mounting("db", volume("rows-{{.Task.Slot}}"), kTwo));
  doc.spec.constraints = {"node.hostname==n1"};
  doc.homes[2] = node_id(1);
  site.has(1, Kind::kVolume, "rows-2");
  const ServiceDoc planned = site.plan().limited(doc);
  CHECK(planned.homes.size() == 2);
  CHECK(planned.storage.tentative == std::map<uint32_t, NodeId>{{1, node_id(1)}});
}

TEST_CASE("storage plan: a sidecar follows its partner if a partition has split their group") {
  Site site;
  for (const auto& [name, host] : {std::pair("backup", 1U), {"db", 2U}}) {
    site.add(mounting(name, volume("rows"))).homes[1] = node_id(host);
    site.has(host, Kind::kVolume, "rows");
  }
  site.add(spec_of("sidecar", "", R"(,"Labels":{"io.kith.network-mode":"service:db"})"));
  CHECK(site.where("sidecar") == "n2");
}

TEST_CASE("storage plan: no replica starts on an old copy, or on one of too many") {
  for (const Kind kind : {Kind::kVolume, Kind::kPath}) {
    const std::string name = kind == Kind::kPath ? "/srv/db" : "rows";
    Site site;
    ServiceDoc& doc =
        site.add(mounting("db", kind == Kind::kPath ? folder(name) : volume(name), kTwo));
    const auto waits = [&](uint32_t slot) {
      return site.plan().find("db")->wait_of(slot).code == ReasonCode::kSeveralCopies;
    };
    site.measured(1, kind, name, 1, 100);
    site.measured(2, kind, name, 2, 900);
    CHECK(waits(1));
    CHECK(site.where("db", 2) == "n2");
    site.measured(1, kind, name, 1, 900);
    site.measured(3, kind, name, 3, 900);
    CHECK((waits(1) && waits(2)));
    doc.spec.constraints = {"node.hostname!=n2"};
    CHECK(site.where("db", 1) + site.where("db", 2) == "n1n3");
  }
}

TEST_CASE("storage plan: two services on different hosts with one volume name are no conflict") {
  Site site;
  site.add(mounting("a", volume("rows"))).spec.constraints = {"node.hostname==n1"};
  site.add(mounting("b", volume("rows"))).spec.constraints = {"node.hostname==n2"};
  SUBCASE("both have data") site.has(2, Kind::kVolume, "rows");
  SUBCASE("the second is new") {}
  site.has(1, Kind::kVolume, "rows");
  CHECK(site.plan().groups.empty());
  CHECK(site.where("a") == "n1");
  CHECK(site.where("b") == "n2");
  // A reader has no data of its own.
  site.add(mounting("c", volume("rows", kReadOnly))).spec.constraints = {"node.hostname==n3"};
  CHECK(site.where("c").find("which the constraints rule out") != std::string::npos);
}

TEST_CASE("storage plan: no copy is chosen before every host has reported") {
  Site site = with_two_copies();
  site.add(mounting("db", volume("rows")));
  StorageView view = site.view();
  view.services[0].reports.erase(node_id(2));
  CHECK(plan_storage(view).services.at("db").wait_of(1).code == ReasonCode::kChecking);
}

TEST_CASE(
    "storage plan: copies are listed newest first, by the last write to any of their volumes") {
  constexpr int64_t kDayMs = int64_t{24} * 3600 * 1000;
  constexpr int64_t kMarch = 1'772'359'200'000;  // 2026-03-01 10:00 UTC
  Site site = with_two_copies();
  site.add(mounting("db", volume("conf") + "," + volume("rows")));
  for (const uint32_t host : {1U, 2U}) site.has(host, Kind::kVolume, "conf");
  StorageView view = site.view();
  const auto measured = [&](size_t host, const std::string& name, int64_t day) -> auto& {
    auto& entry =
        *std::ranges::find(site.reports[host - 1].entries, StorageItem{Kind::kVolume, name}.hash(),
                           &StorageReport::Entry::item);
    entry.bytes = 3;
    entry.modified = {kMarch + day * kDayMs};
    return entry;
  };
  const auto text = [&] { return plan_storage(view).services.at("db").wait_of(1).text(); };
  CHECK(text().find("n1 (age unknown) and n2 (age unknown)") != std::string::npos);
  measured(1, "conf", 5);
  StorageReport::Entry& stale = measured(1, "rows", 0);
  measured(2, "conf", 0);
  measured(2, "rows", 305);
  CHECK(text() ==
        "waits for volume conf and volume rows: there are copies on n2 (6 B, last written "
        "2026-12-31 10:00 UTC) and n1 (6 B, last written 2026-03-06 10:00 UTC, 300 days older), "
        "and kith does not know which was used last. Start it on the right one with `kith move "
        "--no-copy db.1 n2` or `kith move --no-copy db.1 n1`");
  stale.partial = true;
  CHECK(decode_storage_report(encode(site.reports[0])).value() == site.reports[0]);
  CHECK(text().find("n1 (at least 6 B, last written 2026-03-06 10:00 UTC or later)") !=
        std::string::npos);
  site.nodes[1].liveness = Liveness::kDead;
  CHECK(text().ends_with("with `kith move --no-copy db.1 n1`, or wait for n2 (down)"));
}

TEST_CASE("storage plan: what cannot be moved gets a command that deletes each copy") {
  Site site = with_two_copies();
  bool draft = false;
  SUBCASE("a job") site.add(mounting("db", volume("rows"), R"(,"Mode":{"ReplicatedJob":{}})"));
  SUBCASE("a draft") {
    site.add(mounting("db", volume("rows")));
    draft = true;
  }
  StorageView view = site.view();
  view.drafting = draft;
  CHECK(plan_storage(view).services.at("db").wait_of(1).text().ends_with(
      "`kith volume rm --node n1 rows` or `kith volume rm --node n2 rows`"));
}

TEST_CASE("storage plan: a missing node label is to be added on the host with the data") {
  Site site;
  site.has(2, Kind::kVolume, "rows");
  site.add(mounting("db", volume("rows"))).spec.constraints = {"node.labels.db==true"};
  SUBCASE("no host has it") {}
  SUBCASE("another host has it") site.nodes[2].labels["db"] = "true";
  SUBCASE("in a group") site.add(mounting("dump", volume("rows")));
  SUBCASE("in a group that has its host") {
    site.docs.push_front(doc_of(mounting("app", volume("rows"))));
    site.docs.front().homes[1] = node_id(2);
  }
  CHECK_MESSAGE(
      site.where("db").ends_with(
          ", or add the node label db=true with `docker node update --label-add db=true n2`"),
      site.where("db"));
  site.nodes[1].labels["db"] = "true";
  CHECK(site.where("db") == "n2");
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
    site.add(mounting("worker", "",
                      R"(,"Labels":{"io.kith.failover":"pinned","io.kith.pid":"service:app"})"))
        .spec.constraints = {"node.hostname==n3"};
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
