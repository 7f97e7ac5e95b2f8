#include "engine/docker/image_archive.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "engine/docker/docker_task.h"
#include "engine/docker/image_pull.h"
#include "state/image_pin.h"

namespace kith {

void ImageArchive::read(ByteView bytes) {
  const auto keep = [this](std::string_view more) {
    if (text_.size() < kMaxManifest) text_ += more;
  };
  if (status_ != 200) return keep(as_text(bytes));
  tar_.read(bytes, [&](std::string_view name, std::string_view block) {
    if (block.empty() && members_.size() < kMaxMembers) members_.emplace(name);
    if (name == "manifest.json") keep(block);
  });
}

ImageArchive::State ImageArchive::state() const {
  if (status_ != 200) return State::kRefused;
  if (!tar_.reached()) return State::kUnfinished;
  const Json images = parse_sorted(text_.substr(0, text_.find('\0')));
  const auto has = [&](const Json& file) { return members_.contains(text(file)); };
  const auto has_files = [&](const Json& image) {
    const Json& layers = at(image, "Layers");
    return has(at(image, "Config")) && std::all_of(layers.begin(), layers.end(), has);
  };
  return images.is_array() && !images.empty() &&
                 std::all_of(images.begin(), images.end(), has_files)
             ? State::kWhole
             : State::kPartial;
}

std::string ImageArchive::fault(const std::string& name, const std::string& id,
                                const std::string& host) const {
  const std::string docker = "Docker on " + host;
  if (state() == State::kPartial)
    return docker +
           " has not kept all of its layers. Download them there, with Docker's buildx plugin: " +
           layer_download_command(name, id) + ". If no registry has the image, build it again";
  // A pull downloads no layer that Docker believes to have.
  if (status_ == 200)
    return docker +
           " cannot export it: the archive ends early, as when a layer is damaged. Remove it "
           "there, with "
           "the other images that have that layer, and pull or build it again";
  HttpResponse refusal;
  refusal.status = status_;
  refusal.body = text_;
  return docker + " cannot export it: " + engine_words(refusal) +
         ". Pull or build it again there, for that host's own platform";
}

// A load fails with status 200, and in words within the answer.
LoadedImage loaded_image(const Result<HttpResponse>& answer) {
  constexpr std::string_view kLoaded = "Loaded image ID: ";
  if (!answer) return {.error = answer.error().message};
  if (answer->status != 200) return {.error = engine_words(*answer)};
  LoadedImage out;
  for (std::string_view rest = answer->body; !rest.empty() && out.error.empty();) {
    const size_t end = std::min(rest.find('\n'), rest.size());
    const Json line = parse_sorted(rest.substr(0, end));
    const std::string said = one_line(text(at(line, "stream")));
    if (said.starts_with(kLoaded) && out.id.empty()) out.id = said.substr(kLoaded.size());
    out.error = said.starts_with("Error unpacking") ? said : one_line(progress_error(line));
    rest.remove_prefix(std::min(end + 1, rest.size()));
  }
  return out;
}

}  // namespace kith
