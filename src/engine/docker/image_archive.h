#pragma once

// What `docker save` writes, and what `docker load` answers.

#include <set>
#include <string>

#include "base/tar_end.h"
#include "io/http_client.h"

namespace kith {

/// Reads an engine's answer to `docker save` as it passes. With the containerd image store, a pull
/// skips a layer that is unpacked already. The export then succeeds, but lacks the image's layers.
class ImageArchive {
 public:
  static constexpr size_t kMaxMembers = 65'536;
  static constexpr size_t kMaxManifest = size_t{4} << 20;

  enum class State {
    kRefused,     ///< the answer is an error
    kUnfinished,  ///< so far; an engine that fails halfway appends its error instead of the end
    kPartial,     ///< it has ended without a file that its manifest.json lists
    kWhole,
  };

  explicit ImageArchive(int status = 200) : status_(status) {}
  void read(ByteView bytes);
  [[nodiscard]] State state() const;
  /// Why the image `name`, whose ID on `host` is `id`, has not come whole, and the fix.
  [[nodiscard]] std::string fault(const std::string& name, const std::string& id,
                                  const std::string& host) const;

 private:
  int status_;
  TarEnd tar_;
  std::set<std::string, std::less<>> members_;
  std::string text_;  ///< manifest.json, or the error
};

struct LoadedImage {
  std::string id = {};     ///< empty if the archive had tags
  std::string error = {};  ///< an image that Docker could not unpack has an ID too
};
[[nodiscard]] LoadedImage loaded_image(const Result<HttpResponse>& answer);

}  // namespace kith
