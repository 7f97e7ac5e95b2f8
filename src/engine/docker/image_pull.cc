#include "engine/docker/image_pull.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr uint32_t kDownloaded = 50;  // percent of a layer's way; the rest is unpacking
constexpr uint32_t kUnpacked = 100;

/// `progressDetail`: how far, of `whole` percent.
uint32_t share(const Json& line, uint32_t whole) {
  const auto number = [&](const char* key) {
    const Json& value = at(at(line, "progressDetail"), key);
    return value.is_number() ? value.get<double>() : 0.0;
  };
  const double current = number("current");
  const double total = number("total");
  if (!(current > 0 && total > 0)) return 0;
  return static_cast<uint32_t>(std::min(1.0, current / total) * whole);
}

}  // namespace

ImagePull::ImagePull(HttpClient engine, const std::string& prefix, std::string image,
                     const std::string& registry_auth, Duration silence, Progress progress,
                     Done done)
    : image_(std::move(image)), progress_(std::move(progress)), done_(std::move(done)) {
  const auto [name, tag] = image_parts(image_);
  HttpRequest request;
  request.method = "POST";
  request.target = prefix + "/images/create?fromImage=" + percent_encode(name) +
                   (tag.empty() ? "" : "&tag=" + percent_encode(tag));
  request.headers.add("Host", "docker");
  if (!registry_auth.empty()) request.headers.add("X-Registry-Auth", registry_auth);
  HttpLimits limits;
  limits.timeout = limits.silence = silence;
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [this](const HttpResponseHead& head) { status_ = head.status; };
  callbacks.on_data = [this](ByteView data) { read(data); };
  callbacks.on_end = [this](const Status& status) { end(status); };
  call_ = engine.stream(std::move(request), limits, std::move(callbacks));
}

void ImagePull::read(ByteView data) {
  line_ += as_text(data);
  size_t from = 0;
  for (size_t stop = 0; (stop = line_.find('\n', from)) != std::string::npos; from = stop + 1)
    read_line(std::string_view(line_).substr(from, stop - from));
  line_.erase(0, from);
  if (line_.size() > kMaxLine) line_.clear();  // no progress, then
}

// An error comes as a line of progress too, after an answer of 200.
void ImagePull::read_line(std::string_view line) {
  const Json json = parse_sorted(line);
  if (!json.is_object()) return;
  for (const std::string& words : {progress_error(json), text(at(json, "message"))})
    if (!words.empty()) error_ = one_line(words);
  const std::string id = text(at(json, "id"));
  const std::string status = text(at(json, "status"));
  if (status == "Pulling fs layer" || status == "Already exists") layers_.try_emplace(id, 0);
  const auto layer = layers_.find(id);
  if (layer == layers_.end()) return;
  uint32_t percent = 0;
  if (status == "Downloading") percent = share(json, kDownloaded);
  if (status == "Verifying Checksum" || status == "Download complete") percent = kDownloaded;
  if (status == "Extracting") percent = kDownloaded + share(json, kUnpacked - kDownloaded);
  if (status == "Pull complete" || status == "Already exists") percent = kUnpacked;
  if (percent <= layer->second) return;
  layer->second = percent;
  size_t sum = 0;
  size_t complete = 0;
  for (const auto& [name, of_layer] : layers_) {
    sum += of_layer;
    complete += of_layer == kUnpacked ? 1 : 0;
  }
  progress_(std::to_string(complete) + " of " + std::to_string(layers_.size()) + " layers, " +
                std::to_string(sum / layers_.size()) + "%",
            percent == kUnpacked);
}

void ImagePull::end(const Status& status) {
  read_line(line_);
  if (!status && error_.empty()) error_ = "pull of " + image_ + ": " + status.error().message;
  if (status_ != 200 && error_.empty())
    error_ = "pull of " + image_ + ": HTTP " + std::to_string(status_);
  const Done done = std::move(done_);
  done(error_.empty() ? Status{} : Status{fail(error_)});
}

std::string progress_error(const Json& line) {
  if (std::string deprecated = text(at(line, "error")); !deprecated.empty()) return deprecated;
  return text(at(at(line, "errorDetail"), "message"));
}

}  // namespace kith
