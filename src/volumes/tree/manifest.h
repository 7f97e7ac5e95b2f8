#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "volumes/tree/ops.h"

struct sqlite3;
struct sqlite3_stmt;

namespace kith::volumes {

/// Changes whenever a settled file does. All zero: the file has to be read again.
struct Stamp {
  uint64_t inode = 0;
  int64_t size = 0;
  int64_t ctime_s = 0;
  int64_t ctime_ns = 0;
  bool operator==(const Stamp&) const = default;
};

[[nodiscard]] inline Stamp stamp_of(const struct stat& info) {
  return {info.st_ino, info.st_size, info.st_ctim.tv_sec, info.st_ctim.tv_nsec};
}

/// What one image of a set's trees holds: every entry, and the hash of every block. It lives in a
/// temporary SQLite database, which goes to disk only when it outgrows a small cache.
///
/// The first failure sticks: later calls do nothing, and `health` reports it.
class Manifest {
 public:
  struct Known {
    Entry entry;
    Stamp stamp = {};
    bool pending = false;  ///< a hard link or folder that is sent at the end of the round
  };

  /// Where all manifests of this process spill. Call it before any thread starts.
  static void spill_to(const std::string& folder);

  /// `seeds`: of each tree's hashes.
  explicit Manifest(std::vector<uint64_t> seeds);
  ~Manifest();
  Manifest(const Manifest&) = delete;
  Manifest& operator=(const Manifest&) = delete;

  [[nodiscard]] Status health() const;
  [[nodiscard]] size_t trees() const { return seeds_.size(); }
  [[nodiscard]] uint64_t seed(uint8_t item) const { return seeds_[item]; }
  /// Equal for equal trees, on any host.
  [[nodiscard]] const Hash128& digest(uint8_t item) const { return digests_[item]; }

  /// Keeps the changes since the last commit, or undoes them.
  void commit();
  void roll_back();

  [[nodiscard]] std::optional<Known> find(uint8_t item, const std::string& path);
  /// `before`: what `find` gave.
  void put(uint8_t item, const std::string& path, const Known& now,
           const std::optional<Known>& before);
  /// With all below it. The empty path is the whole tree.
  void erase(uint8_t item, const std::string& path);
  /// The first name in the folder after `after`; empty at the end.
  [[nodiscard]] std::string next_name(uint8_t item, const std::string& folder,
                                      const std::string& after);

  /// Only files of more than one block have these.
  [[nodiscard]] std::vector<Hash128> hashes(uint8_t item, const std::string& path, uint64_t chunk);
  void put_hashes(uint8_t item, const std::string& path, uint64_t chunk,
                  const std::vector<Hash128>& hashes);
  void erase_hashes(uint8_t item, const std::string& path, uint64_t from_chunk);

  void set_pending(uint8_t item, const std::string& path);
  void set_links_pending(uint8_t item, const std::string& target);
  /// Sends what is pending: the hard links, then the folders, each after those inside it.
  [[nodiscard]] Status send_pending(OpSink& sink);

  /// Gathers the names of files that have several during a walk.
  void note_name(uint64_t inode, const std::string& path);
  /// Goes through them by inode, then by path, and forgets them.
  [[nodiscard]] Status take_names(const std::function<Status(uint64_t, const std::string&)>& each);

  /// Everything, as ops that `learn` takes.
  [[nodiscard]] Status describe(OpSink& sink);
  [[nodiscard]] Status learn(const Op& op);

 private:
  class Query;
  [[nodiscard]] Hash128 hash_entry(uint8_t item, const std::string& path,
                                   std::string_view encoded) const;

  sqlite3* db_ = nullptr;
  std::map<const char*, sqlite3_stmt*> statements_;
  std::string fault_;
  std::vector<uint64_t> seeds_;
  std::vector<Hash128> digests_;
  std::vector<Hash128> committed_;
  std::pair<uint8_t, std::string> learning_;  ///< the file that kHashes are of
};

/// The same bytes on every architecture.
[[nodiscard]] Bytes packed(const std::vector<Hash128>& hashes);

}  // namespace kith::volumes
