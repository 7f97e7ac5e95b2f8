#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "probes/image_choice.h"

namespace kith {

/// Docker Hub's last answers. Docker looks up a tag by downloading its manifest, which Docker Hub
/// counts as a pull, so a periodic `kith diff` would use up the limit that failovers need.
class HubAnswers {
 public:
  static constexpr Duration kKept = std::chrono::hours(6);  ///< the period of that limit
  static constexpr size_t kMaxAnswers = 1024;               ///< any more are not kept

  /// Ignores failures and other registries.
  void keep(const std::string& reference, const std::string& auth, const RegistryAnswer& answer,
            Instant now);
  /// With its `age`.
  [[nodiscard]] std::optional<RegistryAnswer> find(const std::string& reference,
                                                   const std::string& auth, Instant now) const;

 private:
  struct Entry {
    RegistryAnswer answer;
    Instant asked;
  };
  std::map<std::pair<std::string, uint64_t>, Entry> answers_;  ///< by reference and hash of `auth`
};

}  // namespace kith
