#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "io/log_frames.h"

namespace kith {

/// How far each task's words were passed on: what broke off is read again with nothing lost and
/// nothing twice. Stamps are the engine's, RFC 3339 with nine digits, and so sort as text; of one
/// output they never go back, but the two outputs of a task overtake each other.
class LogProgress {
 public:
  /// Outputs kept in mind; those beyond may be said twice after a break.
  static constexpr size_t kMaxPlaces = 16384;

  /// False: these words were passed on before their source broke off.
  [[nodiscard]] bool take(const std::string& task, LogOutput output, std::string_view stamp);

  /// The source of `tasks` is read again. The stamp of the last words of each that has spoken, of
  /// either output.
  [[nodiscard]] std::map<std::string, std::string> again(const std::set<std::string>& tasks);

  /// Only `tasks` matter any more.
  void keep(const std::set<std::string>& tasks);

 private:
  struct Place {
    std::string stamp;   ///< of the last words
    uint32_t said = 0;   ///< pieces with that stamp: a long line comes in several
    uint32_t known = 0;  ///< of those, what the source is still to say again
    bool again = false;
  };
  std::map<std::pair<std::string, LogOutput>, Place> places_;
};

}  // namespace kith
