#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "engine/images.h"

namespace kith {

/// The pins of one service.
struct ServiceImages {
  std::optional<ImageRequest> current;
  std::optional<ImagePin> previous;  ///< of the spec that a rollback returns to
  bool operator==(const ServiceImages&) const = default;
};
using ImagesByService = std::map<std::string, ServiceImages>;

/// The images that kith fetched to this host, and which of them may go.
class ImageStock {
 public:
  /// How long an unneeded image stays if an update replaced it, and if not. The longer time lets
  /// `stack rm` and a new deploy work without a registry.
  static constexpr Duration kReplacedGrace = std::chrono::seconds(2);
  static constexpr Duration kGrace = std::chrono::minutes(10);
  static constexpr size_t kMaxReplaced = 4096;  ///< any more get the longer time

  /// An update has dropped this pin from its service.
  void replaced(const ImagePin& pin);
  /// Restore points need the images with these keys. True if that is news.
  bool keep(const std::set<std::string>& keys) { return std::exchange(kept_, keys) != keys; }
  void listed(std::vector<FetchedImage> images, const ImagesByService& services, Instant now);
  /// The engine did not remove that tag. It is left alone for a while.
  void refused(const std::string& tag, Instant now);

  /// A tag that no spec has needed for its grace time, and that no container uses; or empty.
  [[nodiscard]] std::string expired(Instant now) const;
  /// When the next grace time ends.
  [[nodiscard]] Instant next_expiry(Instant now) const;
  /// Bytes of the images that only kith's tags keep on this host. Shared layers count each time.
  [[nodiscard]] uint64_t unused_bytes() const;
  /// A tag to remove in order to free `bytes`; empty if removing all that may go would not do.
  [[nodiscard]] std::string evictable(uint64_t bytes, const std::vector<ImageRequest>& wanted,
                                      Instant now) const;
  [[nodiscard]] bool any_used() const;

 private:
  struct Entry {
    FetchedImage image;
    Instant expires = kNever;  ///< kNever while a spec needs it
    Instant refused_until = Instant::min();
    bool irreplaceable = false;  ///< a build that only a rollback needs
  };

  std::map<std::string, Entry> entries_;  ///< by tag
  std::set<std::string> kept_;
  std::set<std::string> replaced_;  ///< keys, since the last list
};

}  // namespace kith
