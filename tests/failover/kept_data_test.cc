#include "failover/kept_data.h"

#include <doctest/doctest.h>

#include "state/deleted_copy.h"
#include "state/in_place.h"

namespace kith::kept_data_test {

const NodeId kNas = *NodeId::from_hex(std::string(NodeId{}.hex().size(), '1'));
const NodeId kNuc = *NodeId::from_hex(std::string(NodeId{}.hex().size(), '2'));
const StorageItem kDb{StorageItem::Kind::kVolume, "db"};
const StorageItem kDefinition = HostUnit{"host-nas"}.definition("wiki");
const StorageFacts kFiles{.presence = Presence::kData, .bytes = 1000, .modified = {50'000}};

VolumeCopy standby_of(const StorageItem& item) {
  VolumeCopy out{item, kNuc, "nuc", "", false, kFiles};
  out.role = "standby";
  out.record = Copy{.lineage = {7, {}}, .rank = {0, 2}, .round = 1};
  return out;
}

VolumeCopy kept_of(const StorageItem& item, const std::string& id) {
  VolumeCopy out{{item.kind, item.name + "@" + id}, kNuc, "nuc", "", false, kFiles};
  out.kept = KeptCopy{item, id, "/kept", {}, true};
  return out;
}

/// nas has the volume db, which no set has any more. nuc was its standby.
struct Left {
  PruneView view{{standby_of(kDb)},
                 {{kDb, {kDb, "nas", 7, 2, {7, {{2, 9}, {1}}}, kNas}}},
                 {{kNuc, {{kDb, ""}}}}};

  VolumeCopy& copy() { return view.copies.front(); }
  CopySource& source() { return view.sources.begin()->second; }
  [[nodiscard]] std::string verdict(size_t index = 0) const {
    const std::vector<PruneVerdict> all = plan_prune(view);
    return index >= all.size() ? "not kept" : all[index].stays.empty() ? "goes" : all[index].stays;
  }
};

TEST_CASE_FIXTURE(Left, "prune: a former standby goes only if its primary has the data") {
  REQUIRE(verdict() == "goes");
  std::string why;
  SUBCASE("deleted") {
    view.sources.clear(), why = "no other host has confirmed that it has this data";
  }
  SUBCASE("one file is missing") {
    why = view.compared[kNuc][kDb] = "nas lacks its file 2024/album";
  }
  SUBCASE("not compared") {
    view.compared.clear(), why = "its files were not compared with those on nas";
  }
  SUBCASE("only another host's copy was compared") {
    view.compared = {{kNas, {{kDb, ""}}}}, why = "its files were not compared with those on nas";
  }
  SUBCASE("made anew") {
    source().seed = 8, why = "the data on nas has another history";
  }
  SUBCASE("an outdated primary") {
    source().generation = 1, why = "the data on nas has another history";
  }
  SUBCASE("not measured") {
    copy().facts.bytes = -1, why = "nuc could not measure it";
  }
  SUBCASE("its primary is down") {
    view.sources.clear(), view.unseen = {"nas"};
    why = "it may be the last copy, since nas did not answer";
  }
  CHECK(verdict() == why);
  view.named = {"db"};
  CHECK(verdict() == "goes");
}

TEST_CASE_FIXTURE(Left, "prune: only a primary whose host has answered is a source") {
  auto doc = std::make_shared<CopiesDoc>(CopiesDoc{kNas, "nas"});
  doc->copies[kDb].copy.role = CopyRole::kPrimary;
  const std::map<NodeId, StorageAnswer> answers = {{kNas, {}}};
  CHECK(copy_sources({{kNas, doc}}, answers).size() == 1);
  CHECK(copy_sources({{kNas, doc}}, {}).empty());
  doc->copies[kDb].copy.role = CopyRole::kClosed;
  CHECK(copy_sources({{kNas, doc}}, answers).empty());
}

TEST_CASE_FIXTURE(Left, "prune: a copy of any size is compared, unless its verdict is clear") {
  copy().facts.partial = true;
  REQUIRE(comparisons_for(view).at(kNuc).at(0).source == kNas);
  CHECK(verdict() == "goes");
  SUBCASE("named") view.named = {"db"};
  SUBCASE("in use") copy().in_set = true;
  SUBCASE("of another history") source().seed = 8;
  SUBCASE("on a disk that hangs") copy().facts.bytes = -1;
  CHECK(comparisons_for(view).empty());
}

TEST_CASE_FIXTURE(Left, "prune: a host that is down holds up only its own data") {
  view.unseen = {"pi"};
  CHECK(verdict() == "goes");
  view.named = {"db"};
  copy().silent = "is down";
  CHECK(verdict() == "nuc is down");
}

TEST_CASE_FIXTURE(Left, "prune: the holder removes nothing that the user has not seen") {
  view.agreed.emplace();
  CHECK(verdict() == "it was not listed for removal");
  view.agreed->insert("db");
  CHECK(verdict() == "goes");
  view.sources.clear();
  CHECK(verdict() != "goes");
}

TEST_CASE_FIXTURE(Left, "prune: data with an ID goes only under its whole name") {
  for (const std::string id : {"1a", "earlier-1a", "replaced-1a", "damaged-1a"}) {
    view.copies = {kept_of(kDb, id)};
    view.named = {"db"};
    CHECK(verdict().starts_with("its files may exist nowhere else"));
    view.named = {"db@" + id};
    CHECK(verdict() == "goes");
  }
}

TEST_CASE_FIXTURE(Left, "prune: a copy stays while kept data takes files from it") {
  view.copies.push_back(kept_of(kDb, "1a"));
  CHECK(verdict() == "goes");
  view.copies.back().kept->form = KeptCopy::Form::kDifferences;
  CHECK(verdict() == "goes");
  view.copies.back().kept->seed = 7;
  CHECK(verdict() == "it holds the other files of db@1a");
  view.named = {"db@1a"};
  CHECK(verdict() == "goes");
}

TEST_CASE_FIXTURE(Left, "prune: a copy stays while its host may have kept data beyond its list") {
  for (size_t i = 1; i < kMaxKeptListed; ++i)
    view.copies.push_back(kept_of({StorageItem::Kind::kVolume, "other"}, std::to_string(i)));
  CHECK(verdict() == "goes");
  view.copies.push_back(kept_of({StorageItem::Kind::kVolume, "other"}, "last"));
  CHECK(verdict() == "it may hold files of kept data that is not listed yet");
}

TEST_CASE_FIXTURE(Left, "prune: a removed stack's volume is kept data, and nothing in use is") {
  copy() = {kDb, kNuc, "nuc", "", false, kFiles};
  copy().written = true;
  REQUIRE(verdict() == "it may be the only or the newest copy");
  view.named = {"db"};
  REQUIRE(verdict() == "goes");
  SUBCASE("a service names it") {
    copy().services = {"db"};
  }
  SUBCASE("a container mounts it") {
    copy().containers = {"db-1"};
  }
  SUBCASE("a project that was left has it") {
    copy().in_set = true;
  }
  SUBCASE("its containers are not known") {
    copy().silent = "is down";
  }
  SUBCASE("kith has never used it") {
    copy().written = false;
  }
  SUBCASE("it is a share") {
    copy().facts.presence = Presence::kShared;
  }
  SUBCASE("it is a folder") {
    copy().item.kind = StorageItem::Kind::kPath;
  }
  SUBCASE("it is a standby") {
    copy() = standby_of(kDb), copy().in_set = true;
  }
  SUBCASE("it is the host's own") {
    copy() = standby_of(kDb), copy().record->at_own_path = true;
  }
  CHECK(verdict() == "not kept");
}

TEST_CASE_FIXTURE(Left, "prune: the copy from before a move goes if it is an unchanged ancestor") {
  copy().role = {};
  copy().services = {"db"};
  copy().record = Copy{.role = CopyRole::kClosed, .lineage = {7, {{1}}, 9}, .taken = {60'000}};
  REQUIRE(verdict() == "goes");
  SUBCASE("written to since") {
    view.compared[kNuc][kDb] = "nas has another version of its file rows";
  }
  SUBCASE("with later rounds") {
    copy().record->lineage.sequence = 10;
  }
  SUBCASE("used last") {
    copy().last_used = true;
  }
  CHECK(verdict() != "goes");
}

TEST_CASE_FIXTURE(Left, "prune: a definition goes with its data, and needs no name") {
  view.copies = {standby_of(kDefinition), standby_of(kDb)};
  CHECK(verdict(1) == "goes");
  view.sources.clear();
  CHECK(verdict(1) == "it may belong to db, which stays");
  view.named = {"db"};
  CHECK(verdict(1) == "goes");
  view.unseen = {"nas"};
  CHECK(verdict(1) == "it may be the last copy, since nas did not answer");

  view = {{kept_of(kDefinition, "2b"), kept_of(kDb, "1a")}};
  CHECK(verdict(1) == "it may belong to db@1a, which stays");
  view.named = {"db@1a"};
  CHECK(verdict(1) == "goes");
}

TEST_CASE_FIXTURE(Left, "prune: a definition without data goes only if it is named") {
  view.copies = {standby_of(kDefinition)};
  CHECK(verdict() == "it may be the only record of the project");
  view.named = {kDefinition.name};
  CHECK(verdict() == "goes");

  view = {{kept_of(kDefinition, "2b"), kept_of(kDb, "1a")}};
  view.copies[1].projects = {"blog"};
  view.named = {"db@1a"};
  CHECK(verdict(1) == "it may exist nowhere else, and it expires by itself");
  view.named = {kDefinition.name + "@2b"};
  CHECK(verdict(1) == "goes");
}

TEST_CASE("kept data: a move waits until it is complete, and names the room that it lacks") {
  CopiesDoc nas{kNas, "nas"};
  const std::vector<StorageItem> items = {kDb};
  KeptCopy& kept = nas.kept.emplace_back(*kept_of(kDb, "1a").kept);
  kept.form = KeptCopy::Form::kDifferences, kept.seed = 7;
  CHECK(why_move_waits(nas, items) == "");  // a host of 0.6.0 would never complete it
  kept.completing = true;
  CHECK(why_move_waits(nas, items) == "nas is completing its kept data db@1a");
  CHECK(why_move_waits(nas, {}) == "");
  kept.needs_room = 2'000'000;
  CHECK(why_move_waits(nas, items).starts_with("nas lacks room for 2"));
  CHECK(why_move_waits(nas, items).ends_with("`kith volume rm db@1a`"));
}

TEST_CASE("kept data: kith's own record is not called a conflict") {
  CHECK(std::string(kept_reason(kept_of(kDb, "1a"))) == "written on both sides");
  CHECK(std::string(kept_reason(kept_of(kDefinition, "1a"))) == "replaced by the primary's record");
}

TEST_CASE("kept data: a deleted volume is not called replaced") {
  CHECK(std::string(kept_reason(kept_of(kDb, std::string(kDeletedCopyPrefix) + "1a"))) ==
        "deleted on another host");
  CHECK(std::string(kept_reason(kept_of(kDb, "replaced-1a"))) ==
        "replaced by a restore or by new data");
}

}  // namespace kith::kept_data_test
