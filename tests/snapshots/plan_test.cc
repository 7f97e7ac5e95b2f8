#include "snapshots/plan.h"

#include <doctest/doctest.h>

#include <deque>

#include "snapshots/label.h"
#include "state/in_place.h"

namespace kith::plan_test {
namespace {

/// Two hosts, and services whose home is the first.
struct Project {
  std::array<NodeView, 2> nodes;
  std::deque<ServiceDoc> docs;
  std::deque<StorageNeeds> needs;
  StorageView storage;
  StoragePlan places;
  SnapshotView view{storage, places};

  Project() {
    for (uint8_t number = 1; NodeView & node : nodes) {
      node.id.key[0] = number;
      node.name = "h" + std::to_string(number++);
      storage.hosts.push_back({node.id, &node});
    }
  }

  /// Each path is mounted at itself.
  ServiceDoc& add(const std::string& name, const std::vector<std::string>& paths,
                  const std::string& label = {}, bool writes = true) {
    ServiceDoc& doc = docs.emplace_back();
    doc.id = doc.name = name;
    doc.spec_json = R"({"Labels":{"io.kith.snapshot":")" + label + "\"}}";
    storage.services.push_back({&doc, &needs.emplace_back()});
    for (const std::string& path : paths) {
      doc.spec.mounts.push_back({"bind", path, path, !writes, false, {}, {}});
      needs.back().items.push_back({{StorageItem::Kind::kPath, path}, 0, writes, writes});
      needs.back().items.back().targets = {path};
    }
    places.services[name].slots[1].home = nodes[0].id;
    view.services.push_back(&doc);
    return doc;
  }

  /// `~` marks what is live, and `?` what has to be small.
  [[nodiscard]] std::string parts() const {
    std::string out;
    for (const PlannedPart& part : plan_snapshot(view).parts) {
      out += part.host_name + ":";
      for (const StorageItem& item : part.items)
        out += (covers(part.live, item) ? " ~" : " ") + item.name;
      for (const StorageItem& item : part.if_small) out += " ?" + item.name;
    }
    return out;
  }
};

TEST_CASE_FIXTURE(Project, "plan: an incompatible host cannot name a stopped slot's volumes") {
  add("job", {}).homes[1] = nodes[1].id;
  CHECK_FALSE(plan_snapshot(view).gaps);
  storage.hosts[1].incompatible = true;
  CHECK(plan_snapshot(view).gaps);
  CHECK(parts() == "h1:");
}

TEST_CASE_FIXTURE(Project,
                  "plan: data that is named by its host is taken from the hosts that have it") {
  add("db", {});
  for (const NodeView& node : nodes)
    needs.back().of_hosts.push_back({.item = {StorageItem::Kind::kPath, "/data/" + node.name},
                                     .data = true,
                                     .writes = true,
                                     .host = node.id});
  const StorageDoc kept{nodes[1].id, "h2", {{needs.back().of_hosts[1].item, {}}}, {}};
  storage.hosts[1].doc = &kept;
  CHECK(parts() == "h2: /data/h2");
}

TEST_CASE_FIXTURE(Project, "plan: the strictest writer decides, and what is left out is named") {
  view.repository_folder = "/nas/restic";
  add("app", {"/a/db", "/a/cache", "/media/films", "/b", "/srv", "/nas", "/dev/dri"},
      "live,off:/a/cache/,off:/a/db");
  add("db", {"/a/db", "/b/db"});
  add("web", {"/media/films", "/a/cache", "/conf", "/b/static"}, "", false);
  CHECK(parts() == "h1: /a/db /b ~/media/films ?/conf");
  CHECK(plan_snapshot(view).parts.at(0).read_only.size() == 1);
  CHECK(plan_snapshot(view).left_out ==
        std::vector<std::string>{"/a/cache: io.kith.snapshot is off",
                                 "/nas: it holds the repository",
                                 "/srv: it holds the files of many programs"});
  for (const char* bad : {"on", "live:media", "off,,lve", ":/x"})
    CHECK_FALSE(snapshot_modes(add("bad", {}, bad).spec_json));
}

TEST_CASE_FIXTURE(Project, "plan: a label leaves out a path inside a mount") {
  add("app", {"/data", "/data/db"}, "off:/data/thumbs,off:/data/db/*.log,live:/data/films")
      .spec.mounts[0]
      .source = "/a[1]/data";
  needs.back().items[0].item.name = "/a[1]/data";
  CHECK(plan_snapshot(view).parts.at(0).excluded ==
        std::vector<std::string>{"/a\\[1]/data/thumbs", "/data/db/*.log"});
  add("reader", {"/data/db"}, "off:/data/db/rows", false);
  CHECK(plan_snapshot(view).parts.at(0).excluded.size() == 2);
  add("thumbnailer", {"/a[1]/data/thumbs"});
  add("db", {"/data/db"});
  CHECK(plan_snapshot(view).parts.at(0).excluded.empty());
}

TEST_CASE_FIXTURE(Project, "plan: another host reports that the data's host is down") {
  add("db", {"/db"});
  nodes[0].liveness = Liveness::kDead;
  const SnapshotPlan plan = plan_snapshot(view);
  CHECK(plan.parts.empty());
  CHECK(plan.down == "h1");
  CHECK(plan.actor == nodes[1].id);
}

TEST_CASE_FIXTURE(Project, "plan: an incompatible host stores no project that has no data") {
  add("web", {});
  for (const size_t outdated : {0, 1}) {
    storage.hosts[outdated].incompatible = true;
    storage.hosts[1 - outdated].incompatible = false;
    CHECK(plan_snapshot(view).actor == nodes[1 - outdated].id);
  }
}

TEST_CASE_FIXTURE(Project, "plan: only an undisputed primary is read") {
  ServiceDoc& doc = add("db", {"/db"});
  CopySet& set = places.copy_sets.emplace_back(CopySet{CopySet::Phase::kServing, {{"db", 1, {}}}});
  set.primary = nodes[1].id;
  set.failover = Failover::kMajority;
  CHECK(parts() == "h2: /db");
  SUBCASE("after a reboot") {
    set.phase = CopySet::Phase::kUnheard;
  }
  SUBCASE("in a minority") {
    view.quorum = Quorum::kMinority;
  }
  SUBCASE("before its data is restored") {
    doc.storage.had_data.emplace()["/db"];
  }
  CHECK(parts().empty());
  CHECK_FALSE(plan_snapshot(view).obstacle.empty());
}

TEST_CASE_FIXTURE(Project, "plan: a project that is left or held is a gap in its host's snapshot") {
  HostUnit unit{.name = "host-h1", .anchored = true};
  for (const std::string name : {"blog", "shop"})
    unit.projects[name].items = {{StorageItem::Kind::kPath, "/" + name}};
  add(unit.service(), {}).spec.unit = std::make_shared<const HostUnit>(unit);
  CopySet& set =
      places.copy_sets.emplace_back(CopySet{CopySet::Phase::kServing, {{unit.service(), 1, {}}}});
  set.primary = nodes[0].id;
  for (const UnitPart& part : unit.parts())
    if (!part.projects.empty()) set.fates.push_back({part.items, part.projects});
  const std::string shop = unit.definition("shop").name + " /shop";
  CHECK(parts() == "h1: /blog " + unit.definition("blog").name + " " + shop);
  CHECK_FALSE(plan_snapshot(view).gaps);

  set.fates.at(0).state = PartFate::State::kLeft;
  set.fates.at(0).host = nodes[1].id;
  CHECK(parts() == "h1: " + shop);
  CHECK(plan_snapshot(view).gaps);
  CHECK(plan_snapshot(view).left_out == std::vector<std::string>{"blog: its newest data is on h2"});

  set.fates.at(1).state = PartFate::State::kHeld;
  set.fates.at(1).why = "its disk is missing";
  CHECK(plan_snapshot(view).obstacle == "shop: its disk is missing");
}

TEST_CASE_FIXTURE(Project, "plan: a host's snapshot names all that is not protected") {
  HostUnit unit{.name = "host-h1", .anchored = true};
  unit.projects["blog"].items = {{StorageItem::Kind::kPath, "/blog"}};
  unit.behind["house"] = "It uses a device";
  unit.skipped = {"test"};
  unit.excluded = {"/dev/ttyUSB0", "/srv/films", "blog_cache"};
  unit.shares = {"/mnt/nfs"};
  add(unit.service(), {}).spec.unit = std::make_shared<const HostUnit>(unit);
  places.copy_sets.emplace_back(CopySet{CopySet::Phase::kServing, {{unit.service(), 1, {}}}})
      .primary = nodes[0].id;
  CHECK(plan_snapshot(view).left_out ==
        std::vector<std::string>{"house: it is not protected",
                                 "test: it is skipped, so it is not protected",
                                 "volume blog_cache: it is excluded from the protection",
                                 "/mnt/nfs: it is on a network share",
                                 "/srv/films: it is excluded from the protection"});
  CHECK_FALSE(plan_snapshot(view).gaps);
}

TEST_CASE_FIXTURE(Project, "plan: the home stores the data of a project that stays behind") {
  using Items = std::vector<StorageItem>;
  const auto path = [](const char* name) { return StorageItem{StorageItem::Kind::kPath, name}; };
  HostUnit unit{.name = "host-h1", .anchored = true};
  unit.projects["blog"].items = {path("/srv/blog")};
  unit.behind["house"] = "It uses a device";
  unit.behind_data["house"] = {
      .folder = "/house",
      .items = {path("/house"), path("/house/db"), path("/films"), path("/srv/blog/feed")},
      .read_only = {path("/films")}};
  add(unit.service(), {}).spec.unit = std::make_shared<const HostUnit>(unit);
  CopySet& set =
      places.copy_sets.emplace_back(CopySet{CopySet::Phase::kServing, {{unit.service(), 1, {}}}});
  set.policy.unit = std::make_shared<const HostUnit>(unit);
  set.primary = nodes[0].id;
  set.home = nodes[0].name;
  SnapshotPlan plan = plan_snapshot(view);
  CHECK(plan.parts.at(0).if_local == Items{path("/house")});
  CHECK(plan.parts.at(0).if_small == Items{path("/films")});
  CHECK(plan.parts.at(0).read_only == Items{path("/films"), path("/house")});
  CHECK(plan.left_out.empty());

  set.primary = nodes[1].id;
  plan = plan_snapshot(view);
  CHECK(plan.parts.at(0).if_local.empty());
  CHECK(plan.left_out ==
        std::vector<std::string>{"house: it is not protected, and is on another host"});
  CHECK(plan.gaps);
}

TEST_CASE_FIXTURE(Project, "plan: a stopped slot has the anonymous volume of its last host") {
  add("db", {}).homes[1] = nodes[1].id;
  for (const NodeView& node : nodes) view.found.push_back({{"v", "db", 1, "/data"}, "db", node.id});
  view.found.push_back({{"earlier", "db", 1, "/data"}, "removed", nodes[1].id});
  CHECK(parts() == "h2: v");
  places.copy_sets.emplace_back(CopySet{CopySet::Phase::kServing, {{"db", 1, {}}}}).primary =
      nodes[0].id;
  CHECK(parts() == "h1: v");
}

}  // namespace
}  // namespace kith::plan_test
