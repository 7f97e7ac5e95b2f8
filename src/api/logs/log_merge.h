#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/logs/log_progress.h"
#include "api/logs/log_query.h"
#include "base/instant.h"
#include "io/log_frames.h"

namespace kith {

/// One stream of what the tasks of many sources say, in the form that its reader wants. What is
/// read again after a break is in it once.
///
/// A client that asks for details looks each task up on this node, and ends at one that is not
/// found: what tasks say whose records are still on their way is held.
class LogMerge {
 public:
  /// What stands in a stamp's place: the words are to be shown as they are.
  static constexpr std::string_view kNoStamp = "-";

  struct Words {
    std::string task;
    LogOutput output;
    std::string text;  ///< `STAMP WORDS`
  };
  /// Of one source, in the order in which they were said.
  using Held = std::vector<Words>;

  /// `for_node`: another node reads, in frames of `TASK STAMP WORDS`.
  LogMerge(const LogQuery& query, bool for_node);

  /// The tasks that a client finds on this node; how far others were read is forgotten.
  void know(std::set<std::string> tasks);

  /// From this host: `text` is `STAMP WORDS`.
  void pass_on(const std::string& task, LogOutput output, std::string_view text);
  /// From another node: `line` is `TASK STAMP WORDS`. Goes to `held` if the task may still become
  /// known.
  void pass_on_or_hold(LogOutput output, std::string_view line, Held& held);
  /// A word of kith's own, at the place of what the task would have said.
  void say(const std::string& task, const std::string& node_id, const std::string& words,
           WallTime now);

  /// Passes on what has become known since, and forgets what was given up.
  void release(Held& held);
  /// Of these tasks nothing is said any more, unless they become known.
  void give_up(const Held& held);
  /// Empty: they bear none.
  [[nodiscard]] static std::string first_stamp(const Held& held);

  /// As LogProgress has it.
  [[nodiscard]] std::map<std::string, std::string> again(const std::set<std::string>& tasks) {
    return progress_.again(tasks);
  }

  /// All that was passed on since it was asked last.
  [[nodiscard]] std::string ready();

 private:
  [[nodiscard]] bool shows(const std::string& task) const;

  std::string service_;
  bool timestamps_;
  bool details_;
  bool raw_;
  bool for_node_;
  LogProgress progress_;
  std::set<std::string> known_;
  std::set<std::string> given_up_;
  std::string ready_;
};

}  // namespace kith
