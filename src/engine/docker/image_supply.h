#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "engine/docker/image_pull.h"
#include "engine/docker/image_search.h"

namespace kith {

/// Makes sure that this host's engine has one pinned image. An image that it fetches, from the
/// registry or from another host, gets the tag ImagePin::fetched_tag. No other tag is set or moved.
/// Destroying it cancels the work.
class ImageSupply {
 public:
  /// How long a start with `always` waits for the registry before it does without.
  static constexpr Duration kRegistryPatience = std::chrono::seconds(5);

  using Progress = std::function<void(const std::string& message, bool at_once)>;
  /// The name to create containers from. It is empty if the pin is pending, the registry does not
  /// answer and nothing was fetched before; the task then runs by its tag.
  using Done = std::function<void(const Result<std::string>& reference)>;

  /// Callbacks are never called from inside the constructor, and `done` may destroy the supply.
  ImageSupply(ImageEngines& engines, ImageRequest request, Progress progress, Done done);
  ImageSupply(const ImageSupply&) = delete;
  ImageSupply& operator=(const ImageSupply&) = delete;

 private:
  void ask_registry();
  void fall_back();
  void consider_fetched(const Result<HttpResponse>& inspected);
  void use_deployed();
  void search_here();
  void try_next_source();
  void pull();
  void check_pulled(const std::string& reference);
  void search_peers();
  void copy_from(const ImagePeer& peer, const std::string& id);
  void tag(const std::string& source, std::string reference);
  void finish(const Result<std::string>& reference);

  ImageEngines& engines_;
  ImagePin deployed_;
  ImagePin pin_;  ///< `deployed_`, or what the registry's tag names now
  std::string registry_auth_;
  Progress progress_;
  Done done_;
  std::string to_pull_;           ///< a digest, until the registry has been asked for it
  std::vector<ImagePeer> peers_;  ///< still to be asked
  std::string pull_error_;
  std::string copy_error_;
  HttpCall call_;
  std::unique_ptr<ImageSearch> search_;
  std::unique_ptr<ImagePull> pull_;
  std::unique_ptr<ImageFetch> copy_;
};

}  // namespace kith
