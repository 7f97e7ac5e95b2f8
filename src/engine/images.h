#pragma once

// The seam between the image controller and the engine. The controller has one command under way
// at a time. Each is answered by one event, unless it is cancelled.

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "state/image_pin.h"

namespace kith {

/// The `images` keys of the configuration.
struct ImageConfig {
  /// No image is fetched in the background that would take unused fetched images above this.
  /// Zero turns background fetches off.
  uint64_t standby_bytes = uint64_t{10'240} << 20;
  bool cleanup = true;
};

/// Answered by ImageList.
struct ListImages {};

/// Gets an image that no task needs yet, unless the engine has it. Answered by ImageFetched.
struct FetchImage {
  ImageRequest request;
  uint64_t room = 0;  ///< bytes
};

/// Ends the FetchImage under way, which then gets no answer.
struct CancelFetch {};

/// Removes a tag from ImagePin::fetched_tag, and the image if that was its last tag. Never forced.
/// Answered by ImageRemoved.
struct RemoveImage {
  std::string tag;
};

/// Answered by ContainerImage.
struct IdentifyImage {
  std::string container_id;
};

using ImageCommand = std::variant<ListImages, FetchImage, CancelFetch, RemoveImage, IdentifyImage>;

/// One tag that kith gave to an image when it fetched it.
struct FetchedImage {
  std::string tag;
  std::string id = {};
  std::vector<std::string> digests = {};  ///< without the repository
  uint64_t size = 0;
  bool used = false;    ///< by any container, running or not
  bool shared = false;  ///< the user has a tag on it too
};

struct ImageList {
  std::optional<std::vector<FetchedImage>> images;  ///< nothing: the engine did not answer
};

struct ImageFetched {
  enum class Outcome : uint8_t { kPresent, kFetched, kOverLimit, kFailed };
  Outcome outcome = Outcome::kFailed;
  uint64_t size = 0;  ///< of kOverLimit; zero if unknown
  std::string error = {};
};

struct ImageRemoved {
  bool removed = false;
};

struct ContainerImage {
  std::optional<ImageInfo> image;  ///< nothing: the engine did not tell
};

/// Sent unasked, from the first ListImages on.
struct ImagesChanged {
  enum class What : uint8_t { kTagAdded, kImageRemoved, kContainerRemoved };
  What what = What::kImageRemoved;
};

using ImageEvent =
    std::variant<ImageList, ImageFetched, ImageRemoved, ContainerImage, ImagesChanged>;

}  // namespace kith
