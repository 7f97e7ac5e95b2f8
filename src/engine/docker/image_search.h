#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "engine/docker/image_fetch.h"
#include "io/http_client.h"
#include "state/image_pin.h"

namespace kith {

/// How the classes that handle images reach engines. Its owner outlives them.
struct ImageEngines {
  Loop& loop;
  HttpClient client;   ///< this host's engine
  std::string prefix;  ///< of its paths, such as `/v1.41`
  ImageFetch::Patience patience;
  /// The other hosts of this platform, in the order in which they are asked for that image.
  std::function<std::vector<ImagePeer>(const std::string& image)> peers = {};

  /// A request without a body to this host's engine.
  [[nodiscard]] HttpCall ask(std::string method, const std::string& path,
                             std::function<void(Result<HttpResponse>)> done,
                             const std::string& registry_auth = {},
                             std::optional<Duration> timeout = {});
  [[nodiscard]] std::vector<ImagePeer> peers_for(const std::string& image) const;
};

/// Looks for a pinned image under each name that it may have. On this host, it counts only if a
/// container can be made from it. Destroying it cancels the search.
class ImageSearch {
 public:
  struct Found {
    std::string reference;
    ImageInfo image;
    size_t peer = 0;
  };
  /// kNotFound: no engine has it. Another error: this host's engine did not answer.
  using Done = std::function<void(const Result<Found>&)>;

  /// Searches `peers` in order, or this host if there are none. `done` is never called from inside
  /// the constructor, and may destroy the search.
  ImageSearch(ImageEngines& engines, ImagePin pin, std::vector<ImagePeer> peers, Done done);
  ImageSearch(const ImageSearch&) = delete;
  ImageSearch& operator=(const ImageSearch&) = delete;

 private:
  void ask();
  void answered(const Result<HttpResponse>& answer);
  void confirm(Found found);
  void missed(const Result<HttpResponse>& answer);
  void finish(const Result<Found>& outcome);

  ImageEngines& engines_;
  ImagePin pin_;
  std::vector<std::string> references_;
  std::vector<ImagePeer> peers_;
  Done done_;
  size_t peer_ = 0;
  size_t reference_ = 0;
  HttpCall call_;
};

}  // namespace kith
