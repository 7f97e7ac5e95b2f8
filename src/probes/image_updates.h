#pragma once

// Which images the projects and services run, and whether a tag has moved in its registry. Pure.

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "probes/image_choice.h"
#include "projects/project.h"

namespace kith {

enum class UpdateState : uint8_t {
  kUnchecked,
  kCurrent,
  kNewer,    ///< the tag names another image in the registry
  kDigest,   ///< the name has a digest, so no tag can move it
  kBuild,    ///< no registry is known to have it
  kUnknown,  ///< the registry could not say
};
/// `unchecked`, `current`, `newer`, `digest`, `build`, `unknown`
[[nodiscard]] std::string_view to_string(UpdateState state);

struct UpdateVerdict {
  UpdateState state = UpdateState::kUnchecked;
  std::string error = {};  ///< of kUnknown
};

/// One image name of a service, or of a project of a protected host.
struct ImageUse {
  std::string project;  ///< empty for a service in no stack
  std::string service;  ///< empty on a protected host
  std::string image;
  /// Several if a pull has moved the tag, and a container still has the earlier image.
  std::vector<ImagePin> pins = {};
  NodeId host = {};                ///< that runs it, if any does
  std::string registry_auth = {};  ///< that the service stores
  UpdateVerdict verdict = {};      ///< kUnchecked: it depends on the registry
};

/// Of the projects, services and protected hosts with these names, or of all. Fails for a name that
/// is none of those.
[[nodiscard]] Result<std::vector<ImageUse>> images_in_use(const ClusterView& view,
                                                          std::span<const std::string> names);

/// The digests under which a registry may know one image.
struct KnownDigests {
  std::set<std::string> pulled = {};
  /// The containerd image store also gives a local build a digest.
  std::string unconfirmed = {};

  explicit KnownDigests(const ImagePin& pin);
  /// From a host that has the image.
  void add(const HostImage& copy);
  [[nodiscard]] bool empty() const { return pulled.empty() && unconfirmed.empty(); }
};

/// `tag` and `digest` are the registry's answers for the image's name and for `known.unconfirmed`.
/// Nothing: it takes the first of them that is missing.
[[nodiscard]] std::optional<UpdateVerdict> judge_image(const KnownDigests& known,
                                                       const RegistryAnswer* tag,
                                                       const RegistryAnswer* digest);
/// For two images under one name.
[[nodiscard]] UpdateVerdict combine(const UpdateVerdict& one, const UpdateVerdict& other);

}  // namespace kith
