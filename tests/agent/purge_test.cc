// Which standby copies and images `kith uninstall --purge` may remove.

#include <doctest/doctest.h>

#include "cluster/elsewhere.h"

namespace kith::purge_test {

/// This host has a standby copy of a volume of nas.
struct Standby {
  Standby() {
    own.lineage.seed = 7;
    own.rank.generation = 2;
    Copy& theirs = nas.copies[item].copy = own;
    theirs.role = CopyRole::kPrimary;
    answers[nas.node].items[item] = answers[nas.node].items[standby_alias(item)] = {
        .presence = Presence::kData, .bytes = 1000, .modified = written};
  }
  [[nodiscard]] std::string why_needed() const {
    Elsewhere found;
    found.add_copies(NodeId{}, {{nas.node, std::make_shared<const CopiesDoc>(nas)}}, answers);
    return elsewhere_from_json(to_json(found))->why_needed(item, own, 1000, written);
  }
  [[nodiscard]] StorageFacts& there() { return answers.at(nas.node).items.at(item); }

  StorageItem item{StorageItem::Kind::kVolume, "photos"};
  WallTime written{1'800'000'000'000};
  Copy own;
  CopiesDoc nas{*NodeId::from_hex(std::string(64, '1')), "nas"};
  StorageSurvey answers;
};

TEST_CASE_FIXTURE(Standby, "purge: a standby copy goes only if its primary still has the data") {
  REQUIRE(why_needed().empty());
  SUBCASE("that host does not answer") answers.clear();
  SUBCASE("it has forgotten the copy") nas.copies.clear();
  SUBCASE("it is a standby too") nas.copies.at(item).copy.role = CopyRole::kStandby;
  SUBCASE("it has other data of that name") nas.copies.at(item).copy.lineage.seed = 8;
  SUBCASE("it took over without this copy's writes") nas.copies.at(item).copy.rank.generation = 3;
  SUBCASE("other data has taken the name") answers.at(nas.node).items.erase(standby_alias(item));
  SUBCASE("it was replaced after the last round") nas.copies.at(item).copy.content = 5;
  SUBCASE("its data was deleted") there().presence = Presence::kMissing;
  SUBCASE("its disk is not mounted") there().presence = Presence::kUnmounted;
  SUBCASE("it could not measure its data in time") there().partial = true;
  SUBCASE("its data is older") there().modified.ms -= 2000;
  SUBCASE("its application has begun again") there().bytes = 100;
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
