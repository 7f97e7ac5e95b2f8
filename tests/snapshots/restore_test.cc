#include <doctest/doctest.h>

#include <algorithm>

#include "base/json.h"
#include "snapshots/definitions.h"
#include "snapshots/restore_paths.h"
#include "snapshots/restore_plan.h"
#include "state/protection.h"

namespace kith::restore_test {
namespace {

using Phase = RestoreRecord::Phase;

NodeId host(char digit) {
  return *NodeId::from_hex(std::string(64, digit));
}

std::string id_of(const std::string& text) {
  return docker_id_from(as_bytes(text));
}

StorageItem volume() {
  return {StorageItem::Kind::kVolume, "db"};
}

ServiceDoc service(const std::string& stack, const Json& patch = Json::object()) {
  Json spec =
      Json::parse(R"({"Mode": {"Replicated": {"Replicas": 1}}, "TaskTemplate": {"ContainerSpec":
      {"Image": "db", "Mounts": [{"Type": "volume", "Source": "db", "Target": "/db"}]}}})");
  spec["Name"] = stack + "_db";
  spec["Labels"][kStackNameLabel] = stack;
  spec["TaskTemplate"]["Networks"][0]["Target"] = id_of("old net");
  spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0] = {
      {"SecretID", id_of("YQ==key")}, {"SecretName", "key"}, {"File", {{"Name", "key"}}}};
  spec.merge_patch(patch);
  ServiceDoc doc;
  doc.name = stack + "_db";
  doc.id = id_of(doc.name);
  doc.spec_json = dump(spec);
  doc.spec = parse_service_spec(doc.spec_json).value();
  return doc;
}

DataDoc secret(const std::string& name, const std::string& base64 = "YQ==") {
  DataDoc doc;
  doc.id = id_of(base64 + name);
  doc.name = name;
  doc.data = base64;
  return doc;
}

/// A snapshot of blog from the host `old`, and a cluster of nas and nuc.
struct Scene {
  RestoreRecord record{.project = "blog", .snapshot = "ab", .parts = {{"ab", "old"}}};
  RestoreSource source{{.services = {{"blog_db", service("blog")}}}, {{.trees = {{volume()}}}}};
  RestoreSite site{host('1')};

  Scene() {
    for (const auto& [digit, name] : {std::pair('1', "nas"), {'2', "nuc"}, {'9', "old"}}) {
      RosterDoc& entry = (digit == '9' ? source.definitions : site.definitions).roster[host(digit)];
      entry.node = host(digit);
      entry.name = name;
      if (digit == '9') continue;
      site.nodes.emplace_back().id = entry.node;
      site.nodes.back().name = name;
    }
  }
  CopySet& copied_from_nuc() {
    CopySet& set = site.sets.emplace_back();
    set.items = {volume()};
    set.primary = set.host = host('2');
    return set;
  }
  /// The names of the parts' hosts, or the refusal.
  std::string plan() {
    const auto planned = plan_project_restore(record, source, site);
    if (!planned) return planned.error().message;
    record = planned->record;
    std::string out;
    for (const RestorePart& part : record.parts)
      out += part.host.empty() ? "-" : site.node(part.host)->name;
    return out + (planned->promote.empty() ? "" : " after a promotion");
  }
  ServiceDoc fitted() const { return fit_definitions(record, source, site).value().services.at(0); }
};

/// A snapshot of a protected host that has blog and shop, and lists wiki too.
struct HostScene : Scene {
  HostUnit then{.name = "host-old"};

  HostScene() {
    record.project = then.name;
    source.parts = {{}};
    for (const std::string name : {"blog", "shop", "wiki"}) {
      then.projects[name] = {.items = {data_of(name)}, .images = {{name, name}}};
      if (name != "wiki")
        for (const StorageItem& item : {then.definition(name), data_of(name)})
          source.parts[0].trees.push_back({item});
    }
    source.definitions.services = {{service_of(then).name, service_of(then)}};
  }
  static StorageItem data_of(const std::string& name) { return {StorageItem::Kind::kVolume, name}; }
  static ServiceDoc service_of(const HostUnit& unit) {
    ServiceDoc doc = service(
        unit.name, {{"Name", unit.service()}, {"Labels", {{kInPlaceLabel, to_json(unit)}}}});
    doc.name = unit.service();
    return doc;
  }
  CopySet& served_by_nuc(const HostUnit& unit) {
    site.definitions.services = {{service_of(unit).name, service_of(unit)}};
    CopySet& set = copied_from_nuc();
    set.items = unit.items();
    return set;
  }
  HostUnit restored() const {
    const auto all = fit_definitions(record, source.without_spared(record), site);
    return *all.value().services.at(0).spec.unit;
  }
};

/// As 0.5.0 lists and stores it: a backup tool reads /app, and a stack manager writes to /stacks.
struct NestedScene : HostScene {
  HostUnit now;
  std::string lines;  ///< of the plan, about data

  NestedScene() {
    then.anchored = true;
    then.projects = {};
    for (const std::string name : {"vault", "wiki"}) add(then, name, "/app/" + name);
    add(then, "backup", "/app");
    then.projects["backup"].read_only = {folder("/app")};
    add(then, "manager", "/stacks");
    then.projects["manager"].items = {folder("/stacks")};
    now = then;
  }
  static StorageItem folder(const std::string& path) { return {StorageItem::Kind::kPath, path}; }
  static void add(HostUnit& unit, const std::string& name, const std::string& data) {
    unit.projects[name] = {.folder = "/stacks/" + name,
                           .containers = {name},
                           .items = {folder("/stacks/" + name), folder(data)}};
  }
  StorageAnswer& seen() { return site.survey[host('2')]; }
  StorageUser& run(const std::string& project, const std::string& writes) {
    return seen().users.emplace_back(
        StorageUser{"id", "app", "running", project, {}, {folder(writes)}, {}});
  }

  /// What is replaced, what stays inside that, and who stops. Or the refusal.
  std::string outcome(const std::string& member) {
    record.member = member;
    source.definitions.services = {{then.service(), service_of(then)}};
    source.parts = {{}};
    for (const StorageItem& item : then.items()) source.parts[0].trees.push_back({item});
    if (!record.path.empty()) source = only_path(source, record.path);
    site.sets = {};
    if (!now.projects.empty()) served_by_nuc(now);
    const auto planned = plan_project_restore(record, source, site);
    if (!planned) return planned.error().message;
    record = restore_record_from_json(to_json(planned->record)).value();
    lines = {};
    for (const std::string& line : planned->lines)
      if (line.substr(1).starts_with(" /")) lines += line + ";";
    std::string out;
    const Selection replaced = source.without_spared(record).selection();
    for (const auto& [path, is] : replaced)
      if (!is_definition(folder(path)) &&
          (is || replaces(replaced, path.substr(0, path.rfind('/')))))
        out += (out.empty() ? "" : " ") + std::string(is ? "+" : "-") + path;
    out += ", stops";
    for (const std::string& name : record.stops) out += " " + name;
    return out;
  }
};

}  // namespace

TEST_CASE_FIXTURE(HostScene,
                  "restore: a new cluster gets a unit without the troubles of its time") {
  then.anchored = true;
  then.joining = then.unchecked = then.deleted = {data_of("blog")};
  then.taking[data_of("blog")] = {host('9')};
  then.behind_on["old"] = host('9');
  then.removed = {"gone"};
  source.definitions.services.begin()->second = service_of(then);
  CHECK(plan() == "nas");
  HostUnit expected{.name = then.name, .origin = host('1'), .projects = then.projects};
  expected.projects.erase("wiki");
  CHECK(to_json(restored()) == to_json(expected));
  CHECK(source.pins().size() == 2);
}

TEST_CASE_FIXTURE(HostScene, "restore: an anchored unit takes the items that come back") {
  HostUnit now = then;
  now.anchored = true;
  now.projects.erase("blog");
  now.removed = {"blog", "gone"};
  now.deleted = {data_of("blog"), data_of("gone")};
  now.unfit = {{"shop", "a mount"}, {"wiki", "a mount"}};
  now.projects["wiki"].runs = true;
  served_by_nuc(now);
  CopiesDoc old_copies{host('1'), "nas"};
  old_copies.copies[data_of("blog")].copy.rank.generation = 3;
  site.copies[host('1')] = std::make_shared<CopiesDoc>(old_copies);
  CHECK(plan() == "nuc");
  const HostUnit unit = restored();
  CHECK(unit.anchored);
  CHECK(unit.taking == std::map<StorageItem, Taking>{{data_of("blog"), {host('2'), 3}},
                                                     {unit.definition("blog"), {host('2')}}});
  CHECK(unit.removed == std::vector<std::string>{"gone"});
  CHECK(unit.deleted == std::set{data_of("gone")});
  CHECK(unit.unfit.size() == 1);
  CHECK(unit.projects.at("wiki") == now.projects.at("wiki"));
}

TEST_CASE_FIXTURE(HostScene, "restore: a cluster on another LAN does without the old address") {
  const Protection setting{.directory = {}, .address = "10.0.0.50", .home = "old"};
  DataDoc config = secret(protection_config_name(then.name));
  config.kind = DataKind::kConfig;
  config.labels[kProtectionLabel] = to_json(setting);
  source.definitions.data[data_key(config.kind, config.name)] = config;
  ServiceDoc& unit = source.definitions.services.begin()->second;
  unit.spec_json = with_protection(unit.spec_json, &setting, false).value();
  REQUIRE(plan() == "nas");
  CHECK(fitted().spec.floating.size() == 1);
  site.subnets = {*Ipv4Prefix::parse("192.168.1.0/24")};
  CHECK(fitted().spec.floating.empty());
  CHECK(fit_definitions(record, source, site)
            ->notes.begin()
            ->starts_with("it is protected again, without 10.0.0.50"));
  site.subnets.push_back(*Ipv4Prefix::parse("10.0.0.0/24"));
  CHECK(fitted().spec.floating.size() == 1);
}

TEST_CASE_FIXTURE(HostScene, "restore: one project of a host names and stops no other") {
  HostUnit now = then;
  now.anchored = true;
  now.origin = host('1');
  now.task = "running";
  record.member = "blog";
  record.id = "r1";
  record.spared = {"shop", then.definition("shop").name};
  std::set<std::string> stops = {"blog"};
  SUBCASE("it is there") {}
  SUBCASE("it was removed") now.projects.erase("blog");
  SUBCASE("another one mounts its data now") {
    now.projects["news"] = {.items = {data_of("blog")}, .read_only = {data_of("blog")}};
    stops.insert("news");
  }
  SUBCASE("the unit has no anchor yet") {
    now.anchored = false;
    stops.clear();
  }
  served_by_nuc(now);
  site.definitions.services.begin()->second.id = id_of("protected again");
  const RestorePlan planned = plan_project_restore(record, source, site).value();
  record = planned.record;
  CHECK(record.stops == stops);
  for (const std::string& line : planned.lines) CHECK(line.find("shop") == std::string::npos);
  CHECK(restored().projects.contains("blog"));
  CHECK(restored().restore == (stops.empty() ? "r1" : ""));
  if (stops.empty()) return;
  CHECK(restored().task == now.task);
  CHECK(restored().origin == now.origin);
  CHECK(fitted().id == id_of("protected again"));
  CHECK(*restore_record_from_json(to_json(record)) == record);
}

TEST_CASE_FIXTURE(NestedScene, "restore: a project gets only its own part of an outer folder") {
  add(now, "shop", "/app/shop");
  CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager wiki");
  CHECK(lines == "~ /app/wiki on nuc;~ /stacks/wiki on nuc;");
  CHECK(restored().projects.at("vault") == now.projects.at("vault"));
  record.undoes = "r1";
  CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager wiki");
}

TEST_CASE_FIXTURE(NestedScene,
                  "restore: a mount of an outer folder takes nothing from the others") {
  add(now, "shop", "/app/shop");
  SUBCASE("it reads") CHECK(outcome("backup") == "+/stacks/backup, stops backup manager");
  SUBCASE("it reads, and has its own data in there") {
    then.projects["backup"].read_only = now.projects["backup"].read_only = {};
    run("backup", "/app/backup").reads = {folder("/app")};
    CHECK(outcome("backup") == "+/app/backup +/stacks/backup, stops backup manager");
    record.spared = {};
    CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager wiki");
  }
  SUBCASE("it writes") {
    now.projects["viewer"] = {.items = {folder("/stacks")}, .read_only = {folder("/stacks")}};
    run("skipped", "/stacks/x/db");
    CHECK(outcome("manager") ==
          "+/stacks -/stacks/backup -/stacks/shop -/stacks/vault -/stacks/wiki -/stacks/x/db, "
          "stops manager");
  }
  SUBCASE("it writes, and a container of `docker run` has its data in there") {
    StorageUser& user = run("", "/stacks/x/db");
    CHECK(outcome("manager").starts_with("this would replace /stacks/x/db, which app uses"));
    user.state = "exited";
    CHECK(outcome("manager").find("/stacks/x/db") == std::string::npos);
    now.skipped = {"app"};
    CHECK(outcome("manager").find("-/stacks/x/db") != std::string::npos);
  }
  SUBCASE("its host has not said what else it runs") {
    site.silent[host('2')] = "did not answer";
    CHECK(outcome("manager").ends_with("because nuc did not answer"));
  }
  SUBCASE("the whole host") {
    CHECK(outcome("") == "+/app/vault +/app/wiki +/stacks -/stacks/shop, stops");
  }
}

TEST_CASE_FIXTURE(NestedScene,
                  "restore: a mount in its folder returns, whoever else writes to it") {
  add(then, "sync", "/stacks/wiki/data");
  now = then;
  run("wiki", "/stacks/wiki/data");
  CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager sync wiki");
}

TEST_CASE_FIXTURE(NestedScene, "restore: a removed project may only have read a parent folder") {
  now.projects.erase("manager");
  CHECK(outcome("manager").starts_with("the snapshot does not say which files in /stacks"));
  StorageUser& created = run("manager", "/stacks/manager/data");
  created.state = "created";
  SUBCASE("it has") {
    created.reads = {folder("/stacks")};
    CHECK(outcome("manager").starts_with("+/stacks/manager,"));
  }
  SUBCASE("it has written there") {
    created.writes = {folder("/stacks")};
    CHECK(outcome("manager").starts_with("+/stacks -/stacks/backup"));
  }
}

TEST_CASE_FIXTURE(NestedScene, "restore: an undo spares a project that has come since") {
  REQUIRE(outcome("manager").find("shop") == std::string::npos);
  add(now, "shop", "/app/shop");
  record.undoes = "r1";
  CHECK(outcome("manager") ==
        "+/stacks -/stacks/backup -/stacks/shop -/stacks/vault -/stacks/wiki, stops manager");
  run("skipped", "/stacks/x/db").state = "exited";
  CHECK(outcome("manager").find("-/stacks/x/db") != std::string::npos);
}

TEST_CASE_FIXTURE(NestedScene, "restore: a running project that is not protected is named first") {
  StorageUser& news = run("news", "/app/wiki");
  SUBCASE("it is skipped") then.skipped = now.skipped = {"news"};
  SUBCASE("it is of `docker run`") news.project = {};
  for (const char* state : {"running", "paused"}) {
    news.state = state;
    CHECK(outcome("wiki").starts_with("this would replace /app/wiki, which app uses"));
  }
  news.state = "exited";
  CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager wiki");
}

TEST_CASE_FIXTURE(NestedScene, "restore: a stopped project that no list has keeps its data") {
  run("news", "/app/wiki").state = "exited";
  CHECK(outcome("wiki").starts_with("this would replace /app/wiki of news, which the snapshot"));
  SUBCASE("the owner keeps it") {
    record.spared = {"/app/wiki"};
    CHECK(outcome("wiki") == "+/stacks/wiki, stops manager wiki");
  }
  SUBCASE("the owner names it") {
    record.path = "/app/wiki";
    CHECK(outcome("wiki") == "+/app/wiki, stops wiki");
  }
}

TEST_CASE_FIXTURE(NestedScene, "restore: what is only read returns only where it is missing") {
  add(then, "films", "/app/films");
  then.projects["films"].items.insert(folder("/media"));
  then.projects["films"].read_only = {folder("/media")};
  now.projects["films"] = then.projects["films"];
  const auto returns = [&](const std::string& member) {
    return outcome(member).find("+/media") != std::string::npos;
  };
  SUBCASE("it is there") {
    seen().items[folder("/media")].presence = Presence::kData;
    CHECK_FALSE(returns("films"));
    CHECK(lines.ends_with("= /media is not taken from this snapshot;"));
  }
  SUBCASE("its reader was removed, and cannot be created without that item") {
    now.projects.erase("films");
    CHECK_FALSE(returns("films"));
    CHECK(restored().taking.contains(folder("/media")));
  }
  SUBCASE("the host has not answered") CHECK_FALSE(returns("films"));
  SUBCASE("it is missing") {
    seen().items[folder("/media")].presence = Presence::kMissing;
    CHECK(returns("films"));
  }
  SUBCASE("its writer has emptied it") {
    seen().items[folder("/media")].presence = Presence::kEmpty;
    add(now, "torrent", "/media");
    CHECK_FALSE(returns("films"));
  }
  SUBCASE("the user names it") {
    record.path = "/media";
    CHECK(outcome("films") == "+/media, stops films");
  }
  SUBCASE("the cluster is new") {
    now.projects = {};
    CHECK(outcome("") == "+/app +/media +/stacks, stops");
  }
}

TEST_CASE_FIXTURE(NestedScene,
                  "restore: a newer project on the same folder is the owner's choice") {
  add(now, "news", "/app/wiki");
  SUBCASE("both write to it") {
    CHECK(
        outcome("wiki") ==
        "this would replace /app/wiki of news, which the snapshot lacks. Leave it as it is with "
        "`--keep /app/wiki`, or replace it with `kith snapshot restore wiki ab --path /app/wiki`");
    record.spared = {"/app/wiki"};
    CHECK(outcome("wiki") == "+/stacks/wiki, stops manager wiki");
  }
  SUBCASE("it is down") {
    now.projects["news"].containers = {};
    CHECK(outcome("wiki").starts_with("this would replace /app/wiki of news"));
    now.projects["news"].items = {folder("/app/wiki")};  // as after its removal
    CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager news wiki");
  }
  SUBCASE("it has taken the other's place") {
    now.projects.erase("wiki");
    record.spared = {"/app/wiki"};
    CHECK(outcome("wiki").starts_with("wiki would run on /app/wiki, which news uses now"));
    now.projects["news"].containers = {};
    record.spared = {};
    CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager news wiki");
  }
  SUBCASE("the user names the folder") {
    record.path = "/app/wiki";
    CHECK(outcome("wiki") == "+/app/wiki, stops news wiki");
  }
  SUBCASE("the user names the folder above") {
    record.path = "/app";
    CHECK(outcome("backup").starts_with("this would replace /app/wiki of news, which the"));
  }
}

TEST_CASE_FIXTURE(NestedScene, "restore: an entry of a parent folder yields to a project in it") {
  for (HostUnit* unit : {&then, &now}) {
    unit->projects.erase("backup");
    unit->projects["manager"].parents = {{"/stacks", true}};
    unit->projects["manager"].items = {folder("/stacks/manager"), folder("/stacks/notes")};
  }
  SUBCASE("that project is newer") {
    then.projects["manager"].items.insert(folder("/stacks/shop"));
    add(now, "shop", "/app/shop");
    CHECK(outcome("manager") == "+/stacks/manager +/stacks/notes, stops manager");
  }
  SUBCASE("a newer entry stays, and the plan says so") {
    now.projects["manager"].items.insert(folder("/stacks/new"));
    CHECK(outcome("manager") == "+/stacks/manager +/stacks/notes, stops manager");
    CHECK(lines.ends_with("= /stacks/new is not taken from this snapshot;"));
  }
  SUBCASE("that project was removed") {
    now.projects.erase("wiki");
    now.projects["manager"].items.insert(folder("/stacks/wiki"));
    CHECK(outcome("wiki") == "+/app/wiki +/stacks/wiki, stops manager wiki");
  }
}

TEST_CASE_FIXTURE(NestedScene, "restore: it neither splits nor merges the items of the others") {
  SUBCASE("the outer folder is an item now") then.projects["backup"].items.erase(folder("/app"));
  SUBCASE("it was one then") {
    now.projects["backup"].items = {folder("/stacks/backup"), folder("/app/notes")};
    now.projects["backup"].parents = {{"/app", false}};
  }
  REQUIRE(outcome("backup").starts_with("+/stacks/backup"));
  CHECK(restored().items() == now.items());
}

TEST_CASE_FIXTURE(HostScene, "restore: the data of a project that stays behind replaces nothing") {
  const StorageItem data = data_of("house");
  then.behind["house"] = "It uses a device";
  then.behind_data["house"].items = {data};
  source.definitions.services.begin()->second = service_of(then);
  source.parts[0].trees.push_back({data});
  source.parts[0].read_only = {data};
  site.survey[host('1')].items[data].presence = Presence::kMissing;
  site.survey[host('2')].items[data].presence = Presence::kEmpty;
  const auto spares = [&] { return plan().size() == 3 && record.spared.contains("house"); };
  SUBCASE("a new cluster gets it") {
    CHECK(plan() == "nas");
    CHECK(record.spared.empty());
  }
  SUBCASE("a host has data there") {
    site.survey[host('2')].items[data].presence = Presence::kData;
    CHECK(spares());
  }
  SUBCASE("no host has answered") {
    site.survey.clear();
    CHECK(spares());
  }
  SUBCASE("the unit exists") {
    served_by_nuc(then);
    CHECK(spares());
  }
  SUBCASE("the user names it") {
    record.member = "house";
    CHECK(plan().ends_with("Add --into FOLDER to get the files"));
  }
  SUBCASE("the user names a path of it") {
    record.path = "house/notes";
    CHECK(plan().ends_with("Add --into FOLDER to get the files"));
  }
}

TEST_CASE_FIXTURE(HostScene, "restore: a project that was left on another host is refused alone") {
  then.anchored = true;
  served_by_nuc(then).fates = {
      {{data_of("blog"), then.definition("blog")}, {"blog"}, PartFate::State::kLeft, host('1')}};
  CHECK(plan() ==
        "blog was left on nas, which has its newest data. Run `kith move --all nas`, or `kith "
        "start --on-copy -p blog` first, or restore the other projects by their names");
  record.spared = {"blog", then.definition("blog").name};
  CHECK(plan() == "nuc");
}

TEST_CASE("restore: a project's definitions have what it uses, and the cluster's have the rest") {
  BackupSnapshot all;
  const auto add = [&](const std::string& key, const std::string& body) {
    all.documents.push_back(std::make_shared<Document>(Document{key, {}, {}, false, body}));
  };
  for (const std::string name : {"key", "kith-alert-phone", "kith-snapshots-1"})
    add("secret/" + name, to_json(secret(name)));
  for (const std::string stack : {"blog", "shop"})
    add("service/" + stack + "_db", to_json(service(stack)));
  const auto keys_of = [&](const std::string& project) {
    const StoredDefinitions stored =
        read_definitions(definitions_of(all, project).value().json).value();
    CHECK(stored.projects == std::vector<std::string>{"_cluster", "blog", "shop"});
    std::string keys;
    for (const Backup::Entry& entry : stored.documents.entries) keys += entry.key + " ";
    return keys;
  };
  CHECK(keys_of("blog") == "service/blog_db secret/key ");
  CHECK(keys_of(kClusterProject) == "secret/key secret/kith-alert-phone ");
  all.complete = false;
  CHECK_FALSE(definitions_of(all, "blog"));
  for (const char* bad :
       {"", "[]", R"({"kith_definitions":1})", R"({"kith_definitions":2,"documents":[]})"})
    CHECK_FALSE(read_definitions(bad));
  CHECK_FALSE(ParsedDefinitions::parse({"", "", "", {{"service/x", {}, "{"}}}));
}

TEST_CASE_FIXTURE(Scene, "restore: data goes to its primary, or where it was last used") {
  CHECK(plan() == "nas");
  site.storage[host('2')] =
      std::make_shared<StorageDoc>(StorageDoc{host('2'), "nuc", {{volume(), {.used = 1}}}, {}});
  CHECK(plan() == "nuc");
  CHECK(fitted().homes.at(1) == host('2'));
  site.nodes[1].liveness = Liveness::kDead;
  CHECK(plan() == "nas");
  CopySet& set = copied_from_nuc();
  CHECK(plan().starts_with("the data of blog is on nuc, which is down"));
  site.nodes[1].liveness = Liveness::kAlive;
  site.nodes[1].runs_tasks = false;
  CHECK(plan().starts_with("the data of blog is on nuc, whose Docker does not answer"));
  set.how = CopySet::Succession::kFailover;
  set.heir = host('1');
  CHECK(plan() == "nas after a promotion");
}

TEST_CASE_FIXTURE(Scene, "restore: two hosts' data of one name never goes to one host") {
  record.parts.push_back({"cd", "nas"});
  source.parts.push_back(source.parts[0]);
  CHECK(plan() == "nucnas");
  site.nodes[1].runs_tasks = false;
  CHECK(plan() == "-nas");
}

TEST_CASE_FIXTURE(Scene, "restore: --host passes on labels and constraints") {
  source.definitions.roster[host('9')].labels["disk"] = "ssd";
  source.definitions.services["blog_db"] =
      service("blog", Json::parse(R"({"TaskTemplate": {"Placement":
      {"Constraints": ["node.hostname == old", "node.labels.disk==ssd"]}}})"));
  CHECK(plan().starts_with("no host that is up suits"));
  record.renames["old"] = "typo";
  CHECK(plan().starts_with("--host old=typo"));
  record.renames["old"] = "nuc";
  CHECK(plan() == "nuc");
  CHECK(fitted().spec.constraints.front() == "node.hostname==nuc");
}

TEST_CASE_FIXTURE(Scene, "restore: another project on the same data has to stop first") {
  site.definitions.services["shop_db"] = service("shop");
  CHECK(plan().starts_with("service shop_db mounts data of blog"));
  site.definitions.services["shop_db"].spec.replicas = 0;
  CHECK(plan() == "nas");
}

TEST_CASE_FIXTURE(Scene, "restore: a container outside kith on the same data is named first") {
  StorageUser& user = site.survey[host('1')].users.emplace_back(
      StorageUser{"id", "shell", "running", {}, {}, {volume()}, {}});
  CHECK(plan().starts_with("this would replace db, which shell uses"));
  user.service = "blog_db";
  CHECK(plan() == "nas");
}

TEST_CASE_FIXTURE(Scene, "restore: data that it only reads stays, unless the host lacks it") {
  record.parts[0].from = "nuc";
  const auto spares = [&](bool read_only, Presence there) {
    source.parts[0].read_only.assign(read_only ? 1 : 0, volume());
    site.survey[host('2')].items[volume()].presence = there;
    return plan_project_restore(record, source, site).value().record.spared.contains("db");
  };
  CHECK(spares(true, Presence::kData));
  CHECK(spares(true, Presence::kFile));
  CHECK_FALSE(spares(true, Presence::kEmpty));
  CHECK_FALSE(spares(false, Presence::kData));
}

TEST_CASE_FIXTURE(Scene, "restore: a deploy of another image shows") {
  site.definitions.services = source.definitions.services;
  CHECK(has_images_of(source, site));
  site.definitions.services.begin()->second.spec.image += "2";
  CHECK_FALSE(has_images_of(source, site));
}

TEST_CASE("restore: one project brings the data that several share") {
  const std::vector<SnapshotItem> all = {
      {"a", "nas", "/media/tv", true},    {"b", "nas", "/media", false},
      {"l", "nas", "/media", true, true}, {"c", "nas", "/media", true},
      {"d", "nuc", "/media", false},      {"e", "nas", "db", false}};
  std::string providers;
  for (const SnapshotItem& item : all) providers += provider_of(item, all).project;
  CHECK(providers == "ccccde");
}

TEST_CASE("restore: a record lapses only if data and definitions match") {
  constexpr WallTime kTwoHours{7'200'000};
  constexpr WallTime kTwoDays{172'800'000};
  CHECK(RestoreRecord{"blog", 1, Phase::kStarting}.lapsed(kTwoHours));
  CHECK_FALSE(RestoreRecord{"blog", 1, Phase::kDownloading}.lapsed(kTwoHours));
  CHECK(RestoreRecord{"blog", 1, Phase::kDownloading}.lapsed(kTwoDays));
  CHECK_FALSE(RestoreRecord{"blog", 1, Phase::kReplacing}.lapsed(kTwoDays));
}

TEST_CASE_FIXTURE(Scene, "restore: services get their old secret and the present network") {
  source.definitions.networks["net"].name = "net";
  source.definitions.networks["net"].id = id_of("old net");
  site.definitions.networks["net"].id = id_of("new net");
  CHECK(fitted().spec.networks.at(0).target == id_of("new net"));
  source.definitions.data["secret/key"] = secret("key");
  (site.definitions.data["secret/key"] = secret("key")).id = id_of("again");
  CHECK(fitted().spec.data.at(0).id == id_of("again"));
  site.definitions.data["secret/key"] = secret("key", "Yg==");
  const DataDoc written =
      data_from_json(DataKind::kSecret,
                     fit_definitions(record, source, site)->groundwork.entries.at(0).body)
          .value();
  CHECK(written.data == "YQ==");
  CHECK(written.name.starts_with("key.restored-"));
  CHECK(fitted().spec.data.at(0).id == written.id);
  CHECK(fitted().spec.data.at(0).name == written.name);
}

TEST_CASE_FIXTURE(Scene, "restore: a service that always pulls does not pull the update again") {
  const auto deployed = [](char digit) {
    ServiceDoc doc = service("blog", {{"Labels", {{"io.kith.pull", "always"}}}});
    doc.spec_json =
        with_image_pin(doc.spec_json, pin_to_digest("db", "sha256:" + std::string(64, digit)));
    return doc;
  };
  source.definitions.services["blog_db"] = deployed('a');
  for (const char present : {'a', 'b'}) {
    site.definitions.services["blog_db"] = deployed(present);
    const ImageRequest request = image_request_of(fitted().spec_json).value();
    CHECK_FALSE(request.always);
    CHECK(request.pin.key == std::string(16, 'a'));
  }
}

TEST_CASE("restore: a snapshot has the version that runs, until an update has started") {
  ServiceDoc doc = service("blog", {{"TaskTemplate", {{"ContainerSpec", {{"Image", "missing"}}}}}});
  doc.previous_json = service("blog").spec_json;
  doc.previous_generation = 1;
  doc.generation = 2;
  BackupSnapshot all;
  all.documents.push_back(
      std::make_shared<Document>(Document{"service/blog_db", {}, {}, false, to_json(doc)}));
  std::vector<TaskRecord> tasks(2);
  for (size_t i = 0; i < 2; ++i) tasks[i].service_id = doc.id, tasks[i].generation = i + 1;
  tasks[0].state = TaskState::kRunning;
  tasks[0].container_id = "old";
  const auto image = [&] {
    const auto stored = read_definitions(definitions_of(all, "blog", tasks).value().json).value();
    return ParsedDefinitions::parse(stored.documents).value().services.at("blog_db").spec.image;
  };
  CHECK(image() == "db");
  tasks[1].container_id = "new";
  CHECK(image() == "missing");
  tasks[1].state = TaskState::kFailed;
  CHECK(image() == "db");
  tasks[1].slot.index = 2;  // it has had that slot's data to itself
  CHECK(image() == "missing");
}

TEST_CASE_FIXTURE(Scene, "restore: the protection fits the hosts, and a present address stays") {
  const std::string key = "config/" + protection_config_name("blog");
  source.definitions.data[key].labels[kProtectionLabel] =
      to_json(Protection{"/srv/blog", "majority", "10.0.0.1"});
  CHECK(fitted().spec.failover == Failover::kManual);
  site.witnessed = true;
  CHECK(fitted().spec.failover == Failover::kMajority);
  site.definitions.data[key].labels[kProtectionLabel] =
      to_json(Protection{"/srv/blog", "auto", "10.0.0.2"});
  CHECK(fitted().spec.floating.at(0).text() == "10.0.0.2");
}

TEST_CASE_FIXTURE(Scene, "restore: a service that was added since the snapshot is not missed") {
  const std::string key = "config/" + protection_config_name("blog");
  Protection setting{.directory = "/srv/blog", .services = {"blog_db"}};
  source.definitions.data[key].labels[kProtectionLabel] = to_json(setting);
  setting.services.emplace_back("blog_added");
  site.definitions.data[key].labels[kProtectionLabel] = to_json(setting);
  const auto entries = fit_definitions(record, source, site).value().groundwork.entries;
  const auto config = std::ranges::find(entries, key, &Backup::Entry::key);
  REQUIRE(config != entries.end());
  CHECK(config->body.find("blog_db") != std::string::npos);
  CHECK(config->body.find("blog_added") == std::string::npos);
}

TEST_CASE_FIXTURE(Scene, "restore: it goes on only with the data that it has replaced") {
  CopySet& set = copied_from_nuc();
  const auto copies = std::make_shared<CopiesDoc>();
  site.copies[host('2')] = copies;
  REQUIRE(plan() == "nuc");
  RestoreRecord replacing = record;
  replacing.phase = Phase::kReplacing;
  RestoreRecord started = record;
  started.phase = Phase::kStarting;
  started.decisions = 1;
  for (const uint64_t decisions : {2U, 0U, 1U}) {
    copies->copies[volume()].copy.rank.decisions = decisions;
    plan();
    CHECK(replacing.continues_as(record) == (decisions < 2));
    CHECK(started.continues_as(record) == (decisions < 2));
  }
  CHECK(check_replaced(replacing, source, site));
  set.primary = set.host = host('1');
  REQUIRE(plan() == "nas");
  CHECK_FALSE(check_replaced(replacing, source, site));
  CHECK_FALSE(replacing.continues_as(record));
  CHECK(started.continues_as(record));
}

}  // namespace kith::restore_test
