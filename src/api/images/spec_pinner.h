#pragma once

#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "api/error.h"
#include "probes/image_resolver.h"

namespace kith {

/// Gives the specs that clients post their image pin. It resolves the tag for a create, a deploy
/// and a forced update. Any other update keeps the service's pin.
class SpecPinner {
 public:
  /// Docker's client looks up the digest just before it posts the spec.
  static constexpr Duration kLookupMemory = std::chrono::seconds(15);
  static constexpr size_t kMaxLookups = 1024;

  using Done = std::function<void(Answer<std::string> spec_json)>;

  SpecPinner(Loop& loop, Cluster& cluster) : resolver_(loop, cluster) {}

  /// A client asked for the digest of `image`. For a local build it gets none, and this lookup is
  /// the only sign that its next update is `docker stack deploy` or `service update --image`.
  void looked_up(const std::string& image);
  /// `spec_json` is valid and has its registry credentials. `before`: the service that it updates.
  /// `maybe_image`: the client would send `--image` with an unchanged name as an unchanged spec.
  /// May call `done` before it returns.
  void pin(std::string spec_json, std::optional<ServiceDoc> before, bool maybe_image, Done done);

 private:
  [[nodiscard]] bool take_lookup(const std::string& image);

  ImageResolver resolver_;
  std::map<std::string, Instant> lookups_;  ///< by tag
};

}  // namespace kith
