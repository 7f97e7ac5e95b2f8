#pragma once

#include <string>
#include <vector>

#include "copier/tree/changes.h"

namespace kith::copier {

/// Shows with one `stat` for each tree and open file that a look would still find nothing, and that
/// each path still leads to its tree.
class Stillness {
 public:
  /// Build it right after looks that have found nothing. `looked`: before the first of them.
  explicit Stillness(WallTime looked) : looked_(looked) {}

  /// `path` leads to `root`. `changes` must outlive the last call of `undisturbed`.
  void add_tree(Changes& changes, const Root& root, const std::string& path);
  /// What is there, or that nothing is, must stay as it is. It does not follow a link at the end.
  void add_name(const std::string& path) { (void)add(path, false); }
  /// False if something has changed so lately that a stamp would not reveal the next change, or if
  /// a tree needs its looks.
  [[nodiscard]] bool possible() const { return possible_; }

  // It holds if both are true after a Notifier::catch_up.
  [[nodiscard]] bool undisturbed() const;
  /// Uses none of the trees, and may wait for their disks.
  [[nodiscard]] bool same_stamps() const;

 private:
  /// Beyond this, a look is hardly more work.
  static constexpr size_t kMaxNames = 2'000;

  struct Seen {
    dev_t device = 0;
    FileStamp stamp = {};
    int error = 0;
    bool operator==(const Seen&) const = default;
  };
  struct Polled {
    std::string path;
    bool follows;
    Seen seen;
  };

  [[nodiscard]] static Seen see(const std::string& path, bool follows);
  [[nodiscard]] Seen add(const std::string& path, bool follows);

  WallTime looked_;
  bool possible_ = true;
  std::vector<const Changes*> trees_;
  std::vector<Polled> names_;
};

}  // namespace kith::copier
