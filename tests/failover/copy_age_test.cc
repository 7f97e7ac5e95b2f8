#include "failover/copy_age.h"

#include <doctest/doctest.h>

namespace kith::copy_age_test {

TEST_CASE("copy age: a copy without a date is there, and hides the age of the others") {
  const StorageItem db{StorageItem::Kind::kVolume, "db"};
  const StorageItem media{StorageItem::Kind::kVolume, "media"};
  CopiesDoc target{*NodeId::from_hex(std::string(NodeId{}.hex().size(), '1')), "nuc"};
  const std::vector<CopyLag> lags = {{db, target.node, std::chrono::seconds(2)}};
  CHECK(copy_age({db, media}, target, {}).uncopied.empty());

  target.copies[db].copy.round = 1;
  target.copies[media].copy.round = 0;
  CHECK((copy_age({db, media}, target, lags).oldest == std::chrono::seconds(2)));
  CHECK(copy_age({db, media}, target, lags).uncopied == std::vector<std::string>{"media"});
  CHECK(copy_age({db, media}, target, {}).uncopied == std::vector<std::string>{"media"});

  target.copies[media].copy.round = 1;
  CHECK_FALSE(copy_age({db, media}, target, lags).oldest.has_value());
  CHECK(copy_age({db, media}, target, lags).uncopied.empty());
}

}  // namespace kith::copy_age_test
