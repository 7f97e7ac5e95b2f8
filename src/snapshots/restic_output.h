#pragma once

#include <deque>
#include <string>
#include <string_view>

#include "snapshots/setting.h"

namespace kith {

/// Reads what restic prints: its results, its progress and its complaints.
class ResticOutput {
 public:
  static constexpr size_t kMaxComplaints = 4;  ///< the first and the last ones are kept
  static constexpr size_t kMaxComplaint = 400;
  static constexpr size_t kMaxErrorLine = size_t{64} * 1024;

  /// `trailer` and the exit status are the last line of standard error. Standard output may end
  /// with them too.
  ResticOutput(Repository repository, std::string trailer)
      : repository_(std::move(repository)), trailer_(std::move(trailer)) {}

  /// False if it only repeats the last status.
  bool take_output(std::string_view piece);
  void take_errors(std::string_view piece);

  /// All of standard output has come, and the status is 0.
  [[nodiscard]] bool succeeded() const { return succeeded_; }
  [[nodiscard]] size_t size() const { return output_.size(); }
  [[nodiscard]] int64_t bytes() const { return bytes_; }
  [[nodiscard]] int64_t total() const { return total_; }
  /// How often restic has said that it will repeat a request.
  [[nodiscard]] uint32_t retries() const { return retries_; }
  /// `what`, followed by restic's complaints without secrets.
  [[nodiscard]] Error error(ErrorCode code, std::string what) const;
  /// At the end of both streams. See ResticRun::Done.
  [[nodiscard]] Result<std::string> finish();

 private:
  void complain(std::string line);

  Repository repository_;
  std::string trailer_;
  std::string output_;  ///< without status lines
  size_t line_ = 0;     ///< where its unfinished line begins
  std::string status_;
  std::string error_line_;
  std::deque<std::string> complaints_;
  std::string exit_status_;
  int64_t bytes_ = 0;
  int64_t total_ = 0;
  uint32_t retries_ = 0;
  bool succeeded_ = false;
};

}  // namespace kith
