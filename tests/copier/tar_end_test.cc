#include "base/tar_end.h"

#include <doctest/doctest.h>
#include <fcntl.h>

#include <cstdlib>

#include "trees.h"

namespace kith::copier {

TEST_CASE("tar end: only the marker ends a stream, whatever its files hold") {
  const Trees trees;
  Rng rng(5);
  change_randomly(trees, 60, rng);
  const auto create = [&](const char* name) {
    return Fd(openat(trees.source_fd.get(), name, O_WRONLY | O_CREAT, 0600));
  };
  REQUIRE(write_at(create("zeros").get(), Bytes(4096, 0), 0));
  for (uint64_t piece = 0; piece < 40; ++piece)
    REQUIRE(write_at(create("holes").get(), Bytes(1, 1), piece << 16U));
  for (const std::string options : {"--format=posix", "--format=posix -S", "--format=gnu -S"}) {
    CAPTURE(options);
    // Without padding after the marker.
    const std::string command =
        "tar -c -b1 " + options + " -f " + trees.top + "/tar -C " + trees.source + " . 2>/dev/null";
    REQUIRE(std::system(command.c_str()) == 0);  // NOLINT(cert-env33-c)
    const std::string stream = *read_file(trees.top + "/tar");
    TarEnd end;
    for (ByteView rest = as_bytes(stream); !rest.empty();) {
      REQUIRE_FALSE(end.reached());
      const size_t count = std::min<size_t>(rest.size(), 1 + rng.below(700));
      end.read(rest.first(count));
      rest = rest.subspan(count);
    }
    CHECK(end.reached());
  }
}

}  // namespace kith::copier
