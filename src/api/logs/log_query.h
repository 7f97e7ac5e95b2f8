#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "api/error.h"
#include "base/instant.h"
#include "io/http_server.h"

namespace kith {

/// Where an engine's or a node's part of a log is read.
struct LogPlace {
  bool late = false;                             ///< it began after its reader, who wants all of it
  std::optional<WallTime> begun = {};            ///< when it was read before; none: never
  std::map<std::string, std::string> last = {};  ///< stamps of the last words passed on, by task
  std::string held = {};                         ///< the first stamp of what was not
};

/// Whose logs, and how much of them: the query of Docker's log endpoints.
struct LogQuery {
  static constexpr size_t kShortId = 12;

  std::string service;  ///< its id; or
  std::string task;     ///< of one task, its id
  bool follow = false;
  bool timestamps = false;
  bool details = false;
  bool tty = false;  ///< the service has a terminal: its client wants no frames
  std::string since;
  std::map<std::string, std::string> from;  ///< instead of `since`, by the task's short id
  std::string tail;
  std::string rest;  ///< all else that engines and nodes are asked alike, as `&key=value`

  /// 400 if neither output is wanted, as the engine has it, and on a `tail` that is no number.
  [[nodiscard]] static Answer<LogQuery> parse(const HttpRequestHead& request);
  /// What the one who has these tasks is asked. One that was read before goes on from the last
  /// words of each task, or from where it began to be read.
  [[nodiscard]] std::string asked(bool stamped, const std::set<std::string>& tasks,
                                  const LogPlace& place) const;
};

/// What engines take for a time.
[[nodiscard]] std::string seconds_text(WallTime at);

}  // namespace kith
