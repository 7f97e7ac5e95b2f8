#pragma once

// Which image a service version runs. See src/node/images/README.md.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/instant.h"

namespace kith {

/// The field of a stored spec that holds its pin, beside Docker's fields. No answer shows it.
constexpr std::string_view kImagePinField = "KithImage";

/// `repository[:tag][@digest]`, with the repository as engines print it: `nginx`, not
/// `docker.io/library/nginx`.
struct ImageName {
  std::string repository;
  std::string tag;     ///< `latest` if the name has none
  std::string digest;  ///< empty if the name has none

  [[nodiscard]] static ImageName parse(std::string_view text);
  [[nodiscard]] std::string tagged() const { return repository + ":" + tag; }
};

/// An engine's inspection of an image.
struct ImageInfo {
  std::string id;
  /// A hash of the layers and of what a container inherits. Unlike the ID, it is equal in every
  /// image store, and for builds that differ only in their time.
  std::string content;
  std::vector<std::string> tags;
  std::vector<std::string> digests;  ///< `repository@digest`
  bool pulled = false;               ///< the engine says so; most engines do not say
  uint64_t size = 0;
  WallTime created;
  WallTime tagged;                   ///< zero if unknown
  std::vector<std::string> volumes;  ///< the paths of its VOLUME instructions
  /// `content` as 0.5.0 has it, which differs for a port that the image names without a protocol.
  std::string former_content = {};
};
/// Nothing unless `json` is an object with an ID.
[[nodiscard]] std::optional<ImageInfo> parse_image_info(std::string_view json);

/// The image that a name meant when it was resolved. Empty fields are unknown.
struct ImagePin {
  std::string name;  ///< as in the spec
  /// Identifies the image in task templates and in the tags of fetched images. Empty: the name is
  /// not resolved yet, and the first task that runs decides.
  std::string key = {};
  std::string digest = {};
  std::string id = {};
  std::string content = {};
  /// No registry is known to have it. The pin then applies only to hosts of `platform`.
  bool built = false;
  std::string platform = {};  ///< of the host that had it, such as `linux/x86_64`
  uint64_t size = 0;
  WallTime created = {};
  WallTime resolved = {};
  NodeId node = {};  ///< the host whose own tag named it
  /// The registry's tag was not known to name this image, so later deploys do not follow that tag.
  bool held = false;
  /// Added to a version that already ran. It is no part of the task template.
  bool adopted = false;

  [[nodiscard]] bool pending() const { return key.empty(); }
  [[nodiscard]] bool applies_to(std::string_view host_platform) const {
    return !built || platform == host_platform;
  }
  [[nodiscard]] bool matches(const ImageInfo& image) const;
  [[nodiscard]] bool same_image(const ImagePin& other) const;
  /// The names under which an engine may have the image, the most readable first.
  [[nodiscard]] std::vector<std::string> references() const;
  /// `repository:tag-kith-<key>`: the tag that a host gives the image when it fetches it. kith
  /// removes only such tags, so the engine keeps an image for as long as the user has a tag on it.
  [[nodiscard]] std::string fetched_tag() const;

  bool operator==(const ImagePin&) const = default;
};

[[nodiscard]] inline std::string platform_text(const std::string& os, const std::string& machine) {
  return os + "/" + machine;
}

/// The key in a tag made by ImagePin::fetched_tag; empty for any other tag.
[[nodiscard]] std::string key_of_fetched_tag(std::string_view tag);
/// Matches the fetched tags of `name`, as a `reference` filter of the engine's image list.
[[nodiscard]] std::string fetched_tag_pattern(const std::string& name);

[[nodiscard]] ImagePin pin_to_digest(const std::string& name, const std::string& digest);
/// Pins `name` to an image that the host `node` has.
[[nodiscard]] ImagePin pin_to_image(const std::string& name, const ImageInfo& image,
                                    const NodeId& node, std::string platform);

[[nodiscard]] std::string to_json(const ImagePin& pin);
/// Nothing if a field is malformed.
[[nodiscard]] std::optional<ImagePin> image_pin_from_json(std::string_view json);

/// The digest in the spec's image name, or else its stored pin. Nothing: the spec runs by its tag.
[[nodiscard]] std::optional<ImagePin> image_pin_of(std::string_view spec_json);
/// The spec with this pin stored in it, or with none.
[[nodiscard]] std::string with_image_pin(std::string spec_json, const std::optional<ImagePin>& pin);

/// What a host needs to get the image of a spec.
struct ImageRequest {
  ImagePin pin;
  std::string registry_auth = {};
  bool always = false;  ///< the label io.kith.pull: the registry's tag decides at every start
  bool operator==(const ImageRequest&) const = default;
};
[[nodiscard]] std::optional<ImageRequest> image_request_of(std::string_view spec_json);

// For messages, in backquotes.
[[nodiscard]] std::string pull_command(const std::string& name, const std::string& digest);
/// It also downloads the layers that a pull skips because they are unpacked already.
[[nodiscard]] std::string layer_download_command(const std::string& name,
                                                 const std::string& digest);

}  // namespace kith
