#include "snapshots/point_choice.h"

#include <doctest/doctest.h>

namespace kith::point_choice_test {

NodeId host_of(char digit) {
  return NodeId::from_hex(std::string(NodeId{}.hex().size(), digit)).value_or(NodeId{});
}

TEST_CASE("points: the choice is the newest of each volume that is not after the time") {
  const NodeId nas = host_of('1'), nuc = host_of('2');
  const StorageItem rows{StorageItem::Kind::kVolume, "rows"},
      files{StorageItem::Kind::kVolume, "files"};
  const PointSubject shop{"shop", {}, false, {{{rows, files}, nas, {nas, nuc}}}};
  const std::vector<PointSeries> series = series_of(shop, {{nuc, "shop", {rows}, {10, 40}},
                                                           {nas, "shop", {rows}, {30}},
                                                           {nuc, "shop", {files}, {20}},
                                                           {host_of('3'), "shop", {rows}, {33}},
                                                           {nuc, "blog", {rows}, {34}}});
  const PointChoice choice = choose_points(shop, series, 35, false);
  REQUIRE(choice.parts.size() == 1);
  CHECK(choice.at == 30);
  CHECK(choice.parts.front().points == std::vector<PointRef>{{nas, 30}, {nuc, 20}});
  // Old images would start on the newer files.
  CHECK(choose_points(shop, series, 15, false).parts.empty());
  CHECK(choose_points(shop, series, 15, true).at == 10);
  CHECK(range_of(shop, series).oldest == 20);
}

}  // namespace kith::point_choice_test
