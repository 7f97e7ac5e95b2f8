// Which standby copies and images `kith uninstall --purge` may remove.

#include <doctest/doctest.h>

#include "probes/elsewhere.h"

namespace kith::purge_test {

/// This host has a standby copy of a volume of nas.
struct Standby {
  Standby() {
    own.lineage.seed = 7;
    own.rank.generation = 2;
    Copy& theirs = nas.copies[item].copy = own;
    theirs.role = CopyRole::kPrimary;
  }
  [[nodiscard]] std::string why_needed() const {
    Elsewhere found{.differences = differences};
    for (const auto& [key, source] :
         copy_sources({{nas.node, std::make_shared<const CopiesDoc>(nas)}}, answers))
      found.sources.push_back(source);
    return elsewhere_from_json(to_json(found))->why_needed(item, own);
  }

  StorageItem item{StorageItem::Kind::kVolume, "photos"};
  Differences differences = {{item, ""}};
  Copy own;
  CopiesDoc nas{*NodeId::from_hex(std::string(64, '1')), "nas"};
  std::map<NodeId, StorageAnswer> answers = {{nas.node, {}}};
};

TEST_CASE_FIXTURE(Standby, "purge: a standby copy goes only if its primary still has the data") {
  REQUIRE(why_needed().empty());
  SUBCASE("that host does not answer") answers.clear();
  SUBCASE("it has forgotten the copy") nas.copies.clear();
  SUBCASE("it is a standby too") nas.copies.at(item).copy.role = CopyRole::kStandby;
  SUBCASE("it has other data of that name") nas.copies.at(item).copy.lineage.seed = 8;
  SUBCASE("it took over without this copy's writes") nas.copies.at(item).copy.rank.generation = 3;
  SUBCASE("it lacks one file") differences[item] = "nas lacks its file 2024/album";
  SUBCASE("the files were not compared") differences.clear();
  CHECK_FALSE(why_needed().empty());
}

TEST_CASE("purge: an image counts as elsewhere only under a name that no purge removes") {
  Elsewhere found;
  found.add_images(R"([{"Id": "a", "RepoTags": ["blog:1"]}, {"Id": "b", "RepoTags": null},
                       {"Id": "c", "RepoTags": ["blog:1-kith-0123456789abcdef"]}])");
  found.add_images("no answer");
  CHECK(found.images == std::set<std::string>{"a"});
}

}  // namespace kith::purge_test
