#include "state/generic_resources.h"

#include <doctest/doctest.h>

using namespace kith;

TEST_CASE("generic resources: as dockerd has them written") {
  struct Row {
    const char* written;
    const char* kind;
    const char* value;
    std::optional<int64_t> number;
  };
  const Row rows[] = {
      {"gpu=UUID1", "gpu", "UUID1", {}},
      {"ssd=3", "ssd", "3", 3},
      {"ssd=0", "ssd", "0", 0},
      {"gpu=3a", "gpu", "3a", {}},
      {"gpu=-3", "gpu", "-3", {}},
      {"gpu=9223372036854775808", "gpu", "9223372036854775808", {}},
      {"gpu=", "gpu", "", {}},
      {"gpu", "gpu", "", {}},
      {"", "", "", {}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.written);
    const GenericResource one = parse_generic_resource(row.written);
    CHECK(one.kind == row.kind);
    CHECK(one.value == row.value);
    CHECK(one.number == row.number);
  }
  CHECK(count_by_kind({"gpu=a", "ssd=3", "gpu=b"}) == GenericCounts{{"gpu", 2}, {"ssd", 3}});
  CHECK(count_by_kind({"ssd=9223372036854775807", "ssd=5"}).at("ssd") == INT64_MAX);
}

TEST_CASE("generic resources: a task is given what nobody holds") {
  struct Row {
    GenericCounts wanted;
    GenericResources held;
    GenericResources given;
    const char* lack;
  };
  const GenericResources has = {"gpu=a", "ssd=3", "gpu=b", "gpu=c"};
  const Row rows[] = {
      {{}, {}, {}, ""},
      {{{"gpu", 1}}, {}, {"gpu=a"}, ""},
      {{{"gpu", 2}}, {"gpu=b"}, {"gpu=a", "gpu=c"}, ""},
      {{{"gpu", 1}, {"ssd", 2}}, {"gpu=a", "ssd=1"}, {"gpu=b", "ssd=2"}, ""},
      {{{"gpu", 2}}, {"gpu=a", "gpu=c"}, {}, "needs 2 gpu, 1 free"},
      {{{"ssd", 3}}, {"ssd=1", "ssd=1"}, {}, "needs 3 ssd, 1 free"},
      {{{"ssd", 1}}, {"ssd=9"}, {}, "needs 1 ssd, 0 free"},
      {{{"gpu", 1}, {"gpu=b", 1}}, {}, {"gpu=b"}, ""},
      {{{"gpu", 2}, {"gpu=a", 1}}, {}, {"gpu=a", "gpu=b"}, ""},
      {{{"gpu", 1}, {"gpu=b", 1}}, {"gpu=b"}, {}, "needs 1 gpu=b, 0 free"},
      {{{"gpu", 1}, {"gpu=z", 1}}, {}, {}, "needs 1 gpu=z, 0 free"},
      {{{"fpga", 1}}, {}, {}, "needs 1 fpga, 0 free"},
      {{{"gpu", 3}}, {"gpu=gone"}, {"gpu=a", "gpu=b", "gpu=c"}, ""},
  };
  for (const Row& row : rows) {
    const auto given = hand_out(row.wanted, {has, row.held});
    CHECK((given ? "" : given.error().message) == row.lack);
    if (given) CHECK(*given == row.given);
  }
}

TEST_CASE("generic resources: a node's record has room for so many, and no longer ones") {
  GenericResources all(kMaxGenericResources + 2, "gpu=a");
  all[0] = std::string(kMaxGenericResourceSize + 1, 'x');
  CHECK(keep_within_limits(all) == 2);
  CHECK(all == GenericResources(kMaxGenericResources, "gpu=a"));
  CHECK(keep_within_limits(all) == 0);
}
