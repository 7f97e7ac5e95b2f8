#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>

#include "copier/points/point_store.h"

namespace kith::copier {

/// Reads one item's ops of a round before they are applied, and saves what they will change for the
/// store's last point. It changes nothing in the copy, and can be repeated after a crash.
class OldContent final : public OpSink {
 public:
  /// `root` and `stage`: as for Applier. `make_room` is called whenever some megabytes were saved,
  /// and may drop any point.
  OldContent(PointStore& store, int root, std::string stage, std::function<void()> make_room);

  [[nodiscard]] Status put(const Op& op) override;

 private:
  /// The file that kData and kZero write to.
  struct Patched {
    Fd fd;
    uint64_t inode = 0;
    uint64_t size = 0;    ///< before the round
    uint64_t needed = 0;  ///< its size at the point; 0 if it is newer
    std::string path;
  };

  [[nodiscard]] Status take(const Op& op);
  /// What will be at the path when the op is applied, unless this round has created it.
  [[nodiscard]] Result<std::optional<Name>> present(const std::string& path);
  [[nodiscard]] std::optional<Entry> entry_at_point(uint64_t inode);
  [[nodiscard]] Status note(const std::string& path);
  [[nodiscard]] Status prepare_folder(const std::string& path);
  [[nodiscard]] Status remove(const std::string& path);
  [[nodiscard]] Status remove_file(const Name& name);
  [[nodiscard]] Status place(uint64_t batch);
  [[nodiscard]] Status patch(const Op& op, const Name& name);
  [[nodiscard]] Status overwrite(const Op& op);
  /// Without the pages that get the same content from `data`, which begins at `offset`.
  [[nodiscard]] Status save(uint64_t offset, uint64_t end, ByteView data);
  void mark_stale(uint64_t offset, uint64_t end);
  [[nodiscard]] bool goes_on();

  PointStore& store_;
  Root root_;
  Finder finder_{root_};
  std::string stage_;
  std::function<void()> make_room_;
  int64_t point_;
  int64_t checked_bytes_;
  uint32_t steps_ = 0;
  Duration copying_{};
  std::optional<Patched> file_;
  std::optional<std::string> prepared_;  ///< the last folder
  /// By path: where its file was before the round. Empty: it is new, or gone.
  std::map<std::string, std::string> sources_;
  std::map<std::string, std::string> moving_;  ///< the same until the next kPlace
};

}  // namespace kith::copier
