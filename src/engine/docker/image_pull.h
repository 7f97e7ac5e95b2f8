#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "base/json_fwd.h"
#include "io/http_client.h"

namespace kith {

/// One pull from a registry. Destroying it cancels the pull.
class ImagePull {
 public:
  static constexpr size_t kMaxLine = size_t{64} * 1024;

  /// `how_far`: such as `3 of 7 layers, 52%`. `layer_done`: a layer has just been completed.
  using Progress = std::function<void(const std::string& how_far, bool layer_done)>;
  /// An error has the engine's or the registry's words.
  using Done = std::function<void(const Status&)>;

  /// `prefix`: of the engine's paths, such as `/v1.41`. There is no total timeout, only `silence`.
  /// Callbacks are never called from inside the constructor, and `done` may destroy the pull.
  ImagePull(HttpClient engine, const std::string& prefix, std::string image,
            const std::string& registry_auth, Duration silence, Progress progress, Done done);
  ImagePull(const ImagePull&) = delete;
  ImagePull& operator=(const ImagePull&) = delete;

 private:
  void read(ByteView data);
  void read_line(std::string_view line);
  void end(const Status& status);

  std::string image_;
  Progress progress_;
  Done done_;
  int status_ = 0;
  std::string line_;
  std::string error_;
  std::map<std::string, uint32_t> layers_;  ///< percent done
  HttpCall call_;
};

/// The error in one line of a pull's or load's progress; empty if the line reports none.
[[nodiscard]] std::string progress_error(const Json& line);

}  // namespace kith
