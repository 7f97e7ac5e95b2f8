#include "copier/checkpoint/checkpoint_tally.h"

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>

#include "trees.h"

namespace kith::copier::checkpoint_tally_test {

TEST_CASE_FIXTURE(Trees, "checkpoint: the tally of a few changes equals a walk") {
  for (int i = 0; i < 100; ++i)
    put_file(source + "/" + std::to_string(i % 5) + "/" + std::to_string(i), "old");
  REQUIRE(link((source + "/4/4").c_str(), (source + "/linked").c_str()) == 0);
  copy_directly();
  bool walks = true;
  SUBCASE("files change, come and go") {
    put_file(source + "/0/0", "a longer text");
    put_file(source + "/new/deep/file", "new");
    std::filesystem::remove(source + "/1/1");
    walks = false;
  }
  SUBCASE("a folder goes") {
    std::filesystem::remove_all(source + "/2");
  }
  SUBCASE("a file with two names changes") {
    put_file(source + "/linked", "a longer text");
  }
  SUBCASE("a file gets another name") {
    REQUIRE(link((source + "/3/3").c_str(), (source + "/second").c_str()) == 0);
  }
  CheckpointTally tally(copy_root, *measure(copy_root));
  Applier applier({copy_fd.get()});
  OpCallback apply([&](const Op& op) { return tally.note(op), applier.put(op); });
  send(apply);
  must(applier.sync());
  const TreeSize walked = *measure(copy_root);
  const TreeSize kept = *tally.finish();
  CHECK(kept.stamps == walked.stamps);
  CHECK(kept.names == walked.names);
  CHECK(kept.files == walked.files);
  CHECK(kept.allocated == walked.allocated);
  put_file(copy + "/3/unnoted", "only a walk finds this");
  CHECK(tally.finish()->names == walked.names + (walks ? 1 : 0));
}

}  // namespace kith::copier::checkpoint_tally_test
