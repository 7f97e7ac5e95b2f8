#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/rng.h"
#include "copier/tree/applier.h"
#include "copier/tree/capturer.h"

namespace kith::copier {

/// A source, a copy and a folder outside both, below $TMPDIR or /var/tmp.
struct Trees {
  Trees();
  ~Trees();
  Trees(const Trees&) = delete;
  Trees& operator=(const Trees&) = delete;

  /// Sends what has changed since the last time.
  void send(OpSink& sink);
  void copy_directly();
  [[nodiscard]] bool moved();

  std::string top;
  std::string source = top + "/source";
  std::string copy = top + "/copy";
  std::string outside = top + "/outside";
  std::string stage = top + "/stage";
  Root source_root;
  Root copy_root;
  Fd& source_fd = source_root.fd;
  Fd& copy_fd = copy_root.fd;
  Manifest manifest{7};
  Notifier notifier;
  Changes changes{manifest, &notifier};
};

void must(const Status& status);
/// With this process as the only writer.
void list_open_files(Changes& changes);
/// In place, with the folders above it.
void put_file(const std::string& path, const std::string& text, uint64_t offset = 0);
[[nodiscard]] std::string random_text(size_t size, uint64_t seed);
/// Of this process, by /proc/self/io.
[[nodiscard]] int64_t bytes_read();

/// A shared mapping of a file's first bytes, without a descriptor.
class Mapping {
 public:
  static constexpr size_t kSize = 4096;
  explicit Mapping(const std::string& path);
  ~Mapping();
  Mapping(const Mapping&) = delete;
  Mapping& operator=(const Mapping&) = delete;
  /// Does nothing if the file is too short by now.
  void store(char value) const;

 private:
  void* at_;
};

/// All that a copy must keep of each name, found without the code under test.
using Description = std::map<std::string, std::string>;
[[nodiscard]] Description describe(const std::string& root);
/// Empty if they are equal.
[[nodiscard]] std::string difference(const Description& a, const Description& b);
[[nodiscard]] int64_t blocks_of(const std::string& path);

/// Makes `count` random changes of every kind. Symbolic links may lead to `outside`.
/// Gives the new names of the hard links that it has made, with their inodes.
std::multimap<std::string, ino_t> change_randomly(const Trees& trees, size_t count, Rng& rng);

}  // namespace kith::copier
