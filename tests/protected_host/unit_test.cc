#include <doctest/doctest.h>

#include "failover/homecoming.h"
#include "failover/next_step.h"
#include "projects/hosts/unit_plan.h"

namespace kith {
namespace {

using namespace std::chrono_literals;

StorageItem folder(const char* path) {
  return {StorageItem::Kind::kPath, path};
}

NodeId host_id(char digit) {
  return NodeId::from_hex(std::string(NodeId{}.hex().size(), digit)).value_or(NodeId{});
}

HostUnit three_projects() {
  HostUnit unit{"host-nas"};
  unit.projects["films"] = {.items = {folder("/srv/media")}, .files = {folder("/srv/env")}};
  unit.projects["torrent"] = {.items = {folder("/srv/media/new"), folder("/srv/torrent")}};
  unit.projects["vault"] = {.items = {folder("/srv/media-keys")}, .files = {folder("/srv/env")}};
  return unit;
}

TEST_CASE("unit: the outermost items are those that lie in no other") {
  const std::vector<StorageItem> all = {{StorageItem::Kind::kVolume, "/a"},
                                        folder("/"),
                                        folder("/a"),
                                        folder("/a-b"),
                                        folder("/a-b/c"),
                                        folder("/a/c"),
                                        folder("/a/c-d/e"),
                                        folder("/a/c/e"),
                                        folder("/ab")};
  for (size_t choice = 0; choice < size_t{1} << all.size(); ++choice) {
    std::set<StorageItem> items;
    for (size_t i = 0; i < all.size(); ++i)
      if ((choice >> i & 1U) != 0) items.insert(all[i]);
    std::vector<StorageItem> expected;
    for (const StorageItem& item : items)
      if (std::ranges::none_of(items,
                               [&](const auto& one) { return one != item && lies_in(item, one); }))
        expected.push_back(item);
    REQUIRE_MESSAGE((outermost(items) == expected), choice);
  }
}

TEST_CASE("unit: projects share their fate only if they share data") {
  const HostUnit unit = three_projects();
  const std::vector<std::vector<StorageItem>> expected = {
      {folder("/srv/env")},
      {unit.definition("films"), unit.definition("torrent"), folder("/srv/media"),
       folder("/srv/torrent")},
      {unit.definition("vault"), folder("/srv/media-keys")}};
  std::vector<std::vector<StorageItem>> found;
  for (const UnitPart& part : unit.parts()) found.push_back(part.items);
  CHECK(found == expected);
}

TEST_CASE("unit: only writers share a fate") {
  using Names = std::set<std::string>;
  using Items = std::vector<std::vector<StorageItem>>;
  HostUnit unit = three_projects();
  unit.anchored = true;
  UnitProject& films = unit.projects.at("films");
  films.folder = "/srv/films";
  films.items =
      films.read_only = {folder("/srv/media"), folder("/srv/music"), folder("/srv/films/conf")};
  const Items apart = {{folder("/srv/music")},
                       {unit.definition("films"), folder("/srv/films/conf")},
                       {unit.definition("torrent"), folder("/srv/media"), folder("/srv/torrent")}};
  unit.projects["backup"].parents = {{"/srv", false}};
  const std::vector<UnitPart> parts = unit.parts();
  const auto part_with = [&](const char* path) {
    const auto has_it = [&](auto& part) { return std::ranges::count(part.items, folder(path)); };
    return *std::ranges::find_if(parts, has_it);
  };
  CHECK(part_with("/srv/music").items == apart[0]);
  CHECK(part_with("/srv/films/conf").items == apart[1]);
  CHECK(part_with("/srv/media").items == apart[2]);
  CHECK(part_with("/srv/music").readers == Names{"backup", "films"});
  CHECK(part_with("/srv/media").readers == Names{"backup", "films"});
  CHECK(part_with("/srv/media-keys").readers == Names{"backup"});
}

TEST_CASE("unit: a former primary's copy that no round has dated has no lag") {
  const StorageItem item = folder("/srv/blog");
  const Now now{Instant{}, WallTime{5000}};
  CopierFacts facts;
  facts.copies[item].role = CopyRole::kClosed;
  CHECK_FALSE(own_copy_lag(facts, item, now).has_value());
  facts.copies[item].taken = {3000};
  CHECK(own_copy_lag(facts, item, now) == Duration(std::chrono::seconds(2)));
}

TEST_CASE("unit: a name that could leave its folder is not read") {
  HostUnit unit = three_projects();
  CHECK(host_unit_in({{kInPlaceLabel, to_json(unit)}}) == unit);
  unit.projects["../../etc"];
  CHECK_FALSE(host_unit_in({{kInPlaceLabel, to_json(unit)}}));
  CHECK_FALSE(host_unit_in({{kInPlaceLabel, to_json(HostUnit{"host-/.."})}}));
}

TEST_CASE("unit: a failover does without new items, unless they take the place of old ones") {
  const HostUnit before = three_projects();
  CHECK(joining_items({"host-nas"}, before, {}).empty());
  HostUnit next = before;
  next.projects["vault"].items.insert(folder("/opt/new"));
  next.joining = joining_items(before, next, {});
  CHECK(next.joining == std::set{folder("/opt/new")});
  CHECK(joining_items(next, next, before.items()) == next.joining);
  CHECK(joining_items(next, next, next.items()).empty());
  next.projects["vault"].items = {folder("/srv")};
  CHECK(joining_items(before, next, {}).empty());
}

TEST_CASE("unit: a round needs the standby's images and all items of the definition") {
  const Clearance clearance{1, {host_id('1')}, {folder("/srv/a/db"), folder("/srv/b")}};
  CHECK(clearance.allows(host_id('1'), {folder("/srv/a"), folder("/srv/b")}));
  CHECK_FALSE(clearance.allows(host_id('2'), {folder("/srv/a"), folder("/srv/b")}));
  CHECK_FALSE(clearance.allows(host_id('1'), {folder("/srv/a")}));
}

TEST_CASE("unit: a standby's own projects do not join the unit that it serves") {
  HostUnit unit = three_projects();
  unit.all = true;
  unit.skipped = {"skipped"};
  const UnitCandidates all = {{"vault", {.networks = {"proxy"}}},
                              {"own", {.networks = {"proxy"}, .created = {5}, .lasts = true}},
                              {"added", {.networks = {"proxy"}, .created = {20}, .lasts = true}},
                              {"unrelated", {.created = {20}, .lasts = true}},
                              {"passing", {.created = {20}}},
                              {"skipped", {.created = {20}, .lasts = true}}};
  const auto names = [&](std::optional<WallTime> guest_since) {
    std::string out;
    for (const auto& [name, one] : wanted_by(unit, all, guest_since)) out += name + " ";
    return out;
  };
  CHECK(names(WallTime{10}) == "added unrelated vault ");
  CHECK(names(std::nullopt) == "added own unrelated vault ");
  unit.removed = {"own"};  // by the lost host, after the failover had taken it along
  CHECK(names(WallTime{10}) == "added own unrelated vault ");
  unit.removed = {};
  unit.all = false;
  CHECK(names(WallTime{10}) == "added vault ");
  CHECK(names(std::nullopt) == "added own vault ");
}

TEST_CASE("unit: without an anchor, a volume that an earlier turn has handed over can join again") {
  const StorageItem data = folder("/srv/a");
  const StorageItem log = folder("/srv/log");
  CopierFacts copier{.up = true};
  copier.copies[data] = {.role = CopyRole::kPrimary, .rank = {0, 14}};
  copier.copies[log] = {.role = CopyRole::kClosed, .rank = {0, 12}};
  CopySet set;
  set.phase = CopySet::Phase::kServing;
  set.primary = host_id('1');
  set.items = {data, log};
  set.record.copy = copier.copies[data];
  const auto claimed = [&] {
    return next_step(set, {set.primary, copier, true, Quorum::kMajority, true}).job.items;
  };
  CHECK(claimed() == std::vector{log});
  copier.copies[log].rank.generation = 14;  // a handover of this turn
  CHECK(claimed().empty());
}

TEST_CASE("unit: of deleted items, a standby gives up only the entries of a parent folder") {
  const StorageItem entry = folder("/srv/dumps/monday");
  HostUnit unit = three_projects();
  unit.projects["backup"].parents = {{"/srv/dumps", false}};
  unit.deleted = {entry, folder("/srv/log")};
  CopierFacts copier{.up = true};
  for (const char* path : {"/srv/dumps/monday", "/srv/dumps/unlisted", "/srv/log"})
    copier.copies[folder(path)] = {};
  CopySet set;
  set.primary = host_id('1');
  set.policy.unit = std::make_shared<HostUnit>(unit);
  const CopiesDoc primary;
  LocalFacts facts{host_id('2'), copier, true, Quorum::kMajority};
  facts.primary = &primary;
  CHECK(next_step(set, facts).job.kind == CopyJob::Kind::kSetAside);
  CHECK(next_step(set, facts).job.items == std::vector{entry});
}

TEST_CASE("unit: a standby gives up its whole copy of a folder that has been divided") {
  HostUnit unit = three_projects();
  unit.projects["backup"].parents = {{"/srv/dumps", false}};
  CopierFacts copier{.up = true};
  CopySet set;
  set.items = {folder("/srv/dumps-old"), folder("/srv/dumps/monday"), folder("/srv/log/inner")};
  for (const char* path : {"/srv/dumps", "/srv/dumps/monday", "/srv/dumps/unlisted", "/srv/log"})
    copier.copies[folder(path)] = {};
  set.primary = host_id('1');
  set.policy.unit = std::make_shared<HostUnit>(unit);
  const CopiesDoc primary;
  LocalFacts facts{host_id('2'), copier, true, Quorum::kMajority};
  facts.primary = &primary;
  CHECK(next_step(set, facts).job.items == std::vector{folder("/srv/dumps")});
  copier.copies[folder("/srv/dumps")].role = CopyRole::kPrimary;
  CHECK(next_step(set, facts).job.items.empty());
}

TEST_CASE("unit: a folder is not kept whole for a project that only begins to write in it") {
  HostUnit before{.name = "host-nas", .anchored = true, .by_writers = true};
  before.projects["films"] = {.items = {folder("/srv/media")}, .read_only = {folder("/srv/media")}};
  before.projects["torrent"] = {};
  HostUnit next = before;
  next.projects["films"] = {.parents = {{"/srv/media", false}}};
  next.projects["torrent"].items = {folder("/srv/media/new")};
  keep_outer_items(before, next);
  CHECK(user_items(next.items()) == std::vector{folder("/srv/media/new")});
}

TEST_CASE("homecoming: it follows a failover and not a move, and waits longer each time") {
  const NodeId home = host_id('1');
  CopySet set;
  set.phase = CopySet::Phase::kServing;
  set.primary = host_id('2');
  set.candidates = {home};
  set.record.standbys[home] = StandbyState::kCopying;
  Homecoming timing;
  CopiesDoc copies;
  const Instant start = Instant(100h);
  const auto wait_at = [&](Duration time, const TransferDoc* move = nullptr) {
    timing.update(set, moved_on_purpose(set, move, copies), home, start + time);
    return timing.due() == kNever ? -1 : (timing.due() - start - time) / 1min;
  };
  CHECK(wait_at(0min) == -1);
  set.record.standbys[home] = StandbyState::kCurrent;
  CHECK(wait_at(1min) == 5);
  CHECK(wait_at(3min) == 3);
  timing.begun(start + 6min);
  CHECK(wait_at(1h) == 10);
  TransferDoc move;
  move.to = set.primary;
  CHECK(wait_at(2h, &move) == -1);
  ++set.record.copy.rank.decisions;
  CHECK(wait_at(3h, &move) == 10);
  set.record.copy.restored = set.record.copy.rank.decisions;
  CHECK(wait_at(4h, &move) == -1);
  // One project is restored, and the anchor follows its rank.
  set.items = {folder("/srv/a")};
  copies.copies[folder("/srv/a")].copy.restored = ++set.record.copy.rank.decisions;
  CHECK(wait_at(5h, &move) == -1);
  move.mode = TransferDoc::Mode::kPromote;
  CHECK(wait_at(30h, &move) == 5);
}

}  // namespace
}  // namespace kith
