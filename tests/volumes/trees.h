#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/rng.h"
#include "volumes/tree/applier.h"
#include "volumes/tree/imager.h"

namespace kith::volumes {

/// A source, a copy and a folder outside both, below $TMPDIR or /var/tmp.
struct Trees {
  Trees();
  ~Trees();
  Trees(const Trees&) = delete;
  Trees& operator=(const Trees&) = delete;

  /// Sends what has changed since the last time.
  void send(OpSink& sink);
  void copy_directly();

  std::string top;
  std::string source = top + "/source";
  std::string copy = top + "/copy";
  std::string outside = top + "/outside";
  Fd source_fd;
  Fd copy_fd;
  Manifest manifest{{7}};
};

/// All that a copy must keep of each name, found without the code under test.
using Description = std::map<std::string, std::string>;
[[nodiscard]] Description describe(const std::string& root);
/// Empty if they are equal.
[[nodiscard]] std::string difference(const Description& a, const Description& b);
[[nodiscard]] int64_t blocks_of(const std::string& path);

/// Makes `count` random changes of every kind. Symbolic links may lead to `outside`.
void change_randomly(const Trees& trees, size_t count, Rng& rng);

}  // namespace kith::volumes
