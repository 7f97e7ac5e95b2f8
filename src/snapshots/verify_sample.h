#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace kith {

/// Chooses the files that a verification restores. Each one goes on where the last has ended, so
/// that in time all are read.
class VerifySample {
 public:
  // Of a sample that is not the whole snapshot. Each file is an argument of restic.
  static constexpr size_t kMaxFiles = 2'000;
  static constexpr size_t kMaxNameBytes = 500'000;
  static constexpr int64_t kBlock = 4096;  ///< that each name takes on the disk

  struct File {
    size_t part = 0;
    std::string location;
    int64_t bytes = 0;
    uint64_t index = 0;  ///< among all files of the snapshot
  };
  struct Choice {
    bool whole = false;  ///< all is restored, and `files` is empty
    std::vector<File> files = {};
    int64_t bytes = 0;
    uint64_t cursor = 0;  ///< for the next verification
  };

  /// `budget`: of the download. `room`: on the disk. `damaged`: locations that come first, and need
  /// only room.
  VerifySample(int64_t budget, int64_t room, uint64_t cursor, std::set<std::string> damaged)
      : budget_(budget), room_(room), cursor_(cursor), damaged_(std::move(damaged)) {}

  /// Every regular file, in the order of the snapshot.
  void add(size_t part, const std::string& location, int64_t bytes);
  [[nodiscard]] Choice choose() const;
  [[nodiscard]] int64_t total_bytes() const { return total_bytes_; }
  [[nodiscard]] int64_t total_files() const { return static_cast<int64_t>(total_files_); }

 private:
  int64_t budget_;
  int64_t room_;
  uint64_t cursor_;
  std::set<std::string> damaged_;
  int64_t total_bytes_ = 0;
  uint64_t total_files_ = 0;
  std::vector<File> suspects_;
  std::vector<File> after_;   ///< from the cursor on
  std::vector<File> before_;  ///< from the beginning on
};

}  // namespace kith
