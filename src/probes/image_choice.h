#pragma once

// Which image a deploy means by a tag. Pure; src/node/images/README.md explains the rules.

#include <optional>
#include <string>
#include <vector>

#include "state/image_pin.h"

namespace kith {

/// An image that some host has.
struct HostImage {
  ImagePin pin;
  ImageInfo info;
};

struct RegistryAnswer {
  std::string digest;          ///< empty: the registry did not give one
  std::string platforms = {};  ///< the `Platforms` of the engine's answer, as JSON
  std::string error = {};
  bool silent = false;               ///< it did not answer in time
  bool needs_login = false;          ///< it accepts the user's credentials, but not the service's
  std::optional<Duration> age = {};  ///< of an answer from HubAnswers
  int status = 0;                    ///< of the engine's answer, if it gave one
};

struct LocalEvidence {
  std::optional<ImagePin> running;  ///< of the service, if its tag is unchanged
  std::optional<HostImage> own;     ///< the tag on the deploying host
  std::optional<HostImage> origin;  ///< the tag on the host that `running` came from
  bool has_origin = false;          ///< that host is on the roster, reachable or not
};

/// The image that the hosts alone would choose, if any.
[[nodiscard]] std::optional<ImagePin> choose_local(const LocalEvidence& evidence);

/// The final choice between `local`, from choose_local, and the registry's tag.
[[nodiscard]] ImagePin choose_with_registry(const std::string& name,
                                            const std::optional<ImagePin>& running,
                                            const std::optional<HostImage>& own,
                                            const std::optional<ImagePin>& local,
                                            const RegistryAnswer& registry, bool always);

}  // namespace kith
