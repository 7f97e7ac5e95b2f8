#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "copier/tree/database.h"
#include "copier/tree/ops.h"

namespace kith::copier {

/// Changes whenever a settled file does.
struct FileStamp {
  uint64_t inode = 0;
  int64_t size = 0;
  int64_t ctime_s = 0;
  int64_t ctime_ns = 0;
  bool operator==(const FileStamp&) const = default;
};

[[nodiscard]] inline FileStamp stamp_of(const struct stat& info) {
  return {info.st_ino, info.st_size, info.st_ctim.tv_sec, info.st_ctim.tv_nsec};
}

/// What an unchanged stamp says of a name. The numbers are stored.
enum class Trust : uint8_t {
  kConfirmed,
  kRecent,  ///< it was read so soon after a change that a store may have been under way
  kMapped,  ///< it was read while a process had it mapped for writing
  // The next pass reads these, whatever their stamps are.
  kUnread,
  kDoubted,    ///< nothing should have changed, so a difference is damage
  kLearned,    ///< the entry is the standby's, or another disk's
  kRelocated,  ///< it did not arrive when the tree was copied to another disk
  kWritten,    ///< on a standby: the round has yet to be applied
};

using Hashes = std::vector<Hash128>;  ///< of the blocks of one chunk

/// Every entry of one tree and the hash of every block, each with the stamp that it was read under.
/// That holds after every whole file, so an old or interrupted manifest is still of use. Its digest
/// says whether it is also a capture that another host has.
class Manifest {
 public:
  struct Known {
    Entry entry;
    FileStamp stamp = {};
    Trust trust = Trust::kUnread;
    bool pending = false;  ///< a hard link or folder that is sent at the end of the round
    /// Its path in a kept copy that still needs this content; kSamePath if it has not moved.
    std::string origin = {};

    [[nodiscard]] bool stamped() const { return trust < Trust::kUnread; }
    [[nodiscard]] bool matches(const struct stat& info) const {
      return stamped() && stamp == stamp_of(info);
    }
    [[nodiscard]] bool is(Entry::Kind kind) const { return entry.kind == kind; }
  };
  struct Row {
    std::string path;
    Known known;
  };
  using Visit = std::function<Status(const std::string& path, const Known& known)>;
  static constexpr const char* kSamePath = ".";

  /// Starts empty if the file is damaged, or of another seed. An empty path makes a temporary one.
  explicit Manifest(uint64_t seed, const std::string& path = {});

  [[nodiscard]] Status health() const;
  [[nodiscard]] Database& database() { return *db_; }
  [[nodiscard]] uint64_t seed() const { return seed_; }
  /// Equal for equal trees, on any host and in any release. So it leaves out whiteouts, which 0.5.0
  /// does not see. One that comes or goes still changes it, by the time of its folder.
  [[nodiscard]] const Hash128& digest() const { return sums_.digest; }
  /// The same for the whiteouts alone.
  [[nodiscard]] const Hash128& whiteouts() const { return sums_.whiteouts; }
  [[nodiscard]] bool empty() const { return digest() == Hash128{}; }
  /// Whether the entries add up to the digest. It reads them all.
  [[nodiscard]] bool consistent();

  /// Keeps the changes since the last commit, or undoes them.
  using Write = Database::Write;
  void commit(Write write = Write::kNow);
  void roll_back();
  /// As in Database.
  void begin_try();
  void end_try(bool undo);
  void clear();

  /// Small values that are committed with the entries. Empty: there is none.
  [[nodiscard]] std::string note(const std::string& key);
  void set_note(const std::string& key, const std::string& value);

  [[nodiscard]] std::optional<Known> find(const std::string& path);
  /// `before`: what `find` gave. Clears the name's flaw if the entry changes.
  void put(const std::string& path, const Known& now, const std::optional<Known>& before);
  /// Visits the name and all below it, each folder after what is in it. `visit` may erase them.
  [[nodiscard]] Status each_below(const std::string& path, const Visit& visit);
  /// Visits all names in the order of `next`. `visit` may change only their trust.
  [[nodiscard]] Status each(const Visit& visit);
  /// With all below it. `erased` hears of each name first.
  [[nodiscard]] Status erase(const std::string& path, const Visit& erased = {});
  void erase_one(const std::string& path, const Known& known);
  /// Adds the folder and those above it, unread and pending, in the place of what has their names.
  [[nodiscard]] Status make_folder(const std::string& path, const Visit& erased);

  /// The first name in the folder after `after`; empty at the end.
  [[nodiscard]] std::string next_name(const std::string& folder, const std::string& after);
  [[nodiscard]] int64_t count_names(const std::string& folder);
  /// By folder, then by name. No `after` gives the top folder.
  [[nodiscard]] std::optional<Row> next(const std::optional<std::string>& after);
  [[nodiscard]] std::optional<Row> next_with(Trust trust, const std::optional<std::string>& after);
  [[nodiscard]] std::vector<Row> with_inode(uint64_t inode, int most = -1);
  /// The name that carries the file.
  [[nodiscard]] std::optional<Row> file_with_inode(uint64_t inode);
  [[nodiscard]] std::vector<std::string> links_to(const std::string& path);
  [[nodiscard]] std::vector<std::string> unstamped(size_t most);
  /// Of the stamped names, those with the latest ctimes first.
  [[nodiscard]] std::vector<Row> newest(size_t most);

  void set_trust(const std::string& path, Trust trust);
  void replace_trust(Trust from, Trust to);
  /// The inodes and ctimes are another disk's. Confirmed names become kRelocated.
  void forget_stamps();
  void set_all_origins();

  /// As kMove and kPlace do. False: `from` is no file, or another move is in the way.
  [[nodiscard]] bool move_out(const std::string& from, const std::string& to);
  [[nodiscard]] Status place_moved(const Visit& erased, const Visit& placed);

  /// Only files of more than one block have these. Empty: the chunk is all zeros.
  [[nodiscard]] Hashes hashes(const std::string& path, uint64_t chunk);
  /// The first chunk from this one on that is not all zeros; the maximum if there is none.
  [[nodiscard]] uint64_t next_chunk(const std::string& path, uint64_t chunk);
  void put_hashes(const std::string& path, uint64_t chunk, const Hashes& hashes);
  void erase_hashes(const std::string& path, uint64_t from_chunk);

  void set_pending(const std::string& path);
  void set_links_pending(const std::string& target);
  /// Sends what is pending: the hard links, then the folders, each after those inside it.
  [[nodiscard]] Status send_pending(uint8_t item, OpSink& sink);

  /// What is wrong with a name until its entry changes, as a sentence. An empty text clears it.
  void set_flaw(const std::string& path, const std::string& text);
  /// The first; empty if there is none.
  [[nodiscard]] std::string flaw();

  /// Lists that a walk makes, which may be too long for memory.
  enum class List : uint8_t { kLinked, kRenamed };
  void add_to(List list, uint64_t inode, const std::string& path);
  /// Goes through it by inode, then by path, and empties it.
  [[nodiscard]] Status take(List list,
                            const std::function<Status(uint64_t, const std::string&)>& each);

  /// Everything, in the order of `next`, as ops that a Learner takes.
  [[nodiscard]] Status describe(uint8_t item, OpSink& sink, bool with_hashes = true);

 private:
  using Query = Database::Query;
  struct Sums {
    Hash128 digest;
    Hash128 whiteouts;

    [[nodiscard]] Hash128& of(Entry::Kind kind) {
      return kind == Entry::Kind::kWhiteout ? whiteouts : digest;
    }
  };

  [[nodiscard]] bool load();
  [[nodiscard]] Sums add_up();
  [[nodiscard]] Hash128 hash_entry(const std::string& path, std::string_view encoded) const;
  void rename(const std::string& from, const std::string& to, const Known& known);

  std::optional<Database> db_;
  uint64_t seed_;
  Sums sums_;
  Sums committed_;
  Sums before_try_;
  bool had_links_ = false;  ///< ever since it was loaded
};

/// The same bytes on every architecture.
[[nodiscard]] Bytes packed(const Hashes& hashes);
[[nodiscard]] Hashes unpacked(ByteView bytes);

/// Makes a manifest equal to the one that another host describes. Equal entries keep their stamps,
/// so only the files that differ are read.
class Learner final : public OpSink {
 public:
  explicit Learner(Manifest& manifest) : manifest_(manifest) {}

  [[nodiscard]] Status put(const Op& op) override;
  [[nodiscard]] bool begun() const { return last_.has_value(); }
  [[nodiscard]] Status finish();

 private:
  Manifest& manifest_;
  std::optional<std::string> last_;
  bool differs_ = false;  ///< the entry of `last_`
};

}  // namespace kith::copier
