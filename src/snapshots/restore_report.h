#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "snapshots/setting.h"

namespace kith {

/// Whether restic's message says that the repository has lost or changed what was stored.
[[nodiscard]] bool is_damage(std::string_view message);

/// Writes the restic commands of a restore, and reads what they print. restic goes on after a file
/// that it cannot restore, and names it.
class RestoreReport {
 public:
  static constexpr size_t kMaxNamed = 10'000;  ///< files of each kind
  static constexpr size_t kMaxLine = size_t{64} * 1024;

  struct Loss {
    size_t part = 0;
    std::string location;  ///< see restore_paths.h
    auto operator<=>(const Loss&) const = default;
  };
  /// With restic's reason.
  using Losses = std::map<Loss, std::string>;

  explicit RestoreReport(Repository repository) : repository_(std::move(repository)) {}

  /// A line for `sh -e` that runs `command`, whose items lie in `folder` of that part. `output`: a
  /// file that gets its results.
  [[nodiscard]] std::string line(const std::string& command, size_t part, std::string folder,
                                 const std::string& output = {});
  /// What those lines print.
  void take(std::string_view piece);

  [[nodiscard]] bool begun() const { return runs_begun_ != 0; }
  [[nodiscard]] int64_t bytes() const { return bytes_; }
  [[nodiscard]] int64_t total() const { return total_; }
  /// Why there is no point in going on; empty if there is. It quotes no secret.
  [[nodiscard]] const std::string& failure() const { return failure_; }
  /// That is damage, of which restic has named no file, or too many.
  [[nodiscard]] bool failed_by_damage() const { return failed_by_damage_; }
  /// That is a hard link between two mounts.
  [[nodiscard]] bool failed_by_link() const { return failed_by_link_; }
  [[nodiscard]] const Losses& damaged() const { return damaged_; }
  /// Their content is whole, but this host has refused their owner, mode or an attribute.
  [[nodiscard]] const Losses& refused() const { return refused_; }
  [[nodiscard]] bool refused_more() const { return refused_more_; }

 private:
  void take_line(const std::string& line);
  void take_error(const std::string& item, const std::string& message);
  void give_up(const std::string& message);

  Repository repository_;
  std::vector<Loss> runs_;  ///< the part and the folder of each command
  size_t runs_begun_ = 0;
  bool summed_up_ = false;  ///< the present command has come to its end
  bool named_any_ = false;  ///< of its files
  std::string unfinished_;
  std::string complaint_;
  std::string failure_;
  bool failed_by_damage_ = false;
  bool failed_by_link_ = false;
  bool refused_more_ = false;
  int64_t bytes_ = 0;
  int64_t total_ = 0;
  Losses damaged_;
  Losses refused_;
};

}  // namespace kith
