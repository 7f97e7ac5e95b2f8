#include "engine/docker/image_search.h"

#include <utility>

#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {

HttpCall ImageEngines::ask(std::string method, const std::string& path,
                           std::function<void(Result<HttpResponse>)> done,
                           const std::string& registry_auth, std::optional<Duration> timeout) {
  HttpRequest request{std::move(method), prefix + path, {{"Host", "docker"}}, {}};
  if (!registry_auth.empty()) request.headers.add("X-Registry-Auth", registry_auth);
  return client.request(std::move(request), {.timeout = timeout.value_or(patience.answer)},
                        std::move(done));
}

std::vector<ImagePeer> ImageEngines::peers_for(const std::string& image) const {
  std::vector<ImagePeer> out = peers ? peers(image) : std::vector<ImagePeer>{};
  if (out.size() > ImageFetch::kMaxAsked) out.resize(ImageFetch::kMaxAsked);
  return out;
}

ImageSearch::ImageSearch(ImageEngines& engines, ImagePin pin, std::vector<ImagePeer> peers,
                         Done done)
    : engines_(engines),
      pin_(std::move(pin)),
      references_(pin_.references()),
      peers_(std::move(peers)),
      done_(std::move(done)) {
  ask();
}

void ImageSearch::ask() {
  const std::string path = "/images/" + percent_encode(references_[reference_]) + "/json";
  const auto then = [this](const Result<HttpResponse>& answer) { answered(answer); };
  if (peers_.empty()) {
    call_ = engines_.ask("GET", path, then);
    return;
  }
  HttpClient peer(engines_.loop, "node " + peers_[peer_].name, peers_[peer_].reach);
  call_ = peer.request({"GET", path, {{"Host", "docker"}}, {}},
                       {.timeout = engines_.patience.answer}, then);
}

void ImageSearch::answered(const Result<HttpResponse>& answer) {
  if (answer && answer->status == 200) {
    if (auto image = parse_image_info(answer->body); image && pin_.matches(*image))
      return confirm(Found{references_[reference_], std::move(*image), peer_});
  }
  missed(answer);
}

// The containerd store shows no layers if it has only the image's index, but also for some images
// that run. The history needs the same files as a new container.
void ImageSearch::confirm(Found found) {
  if (!peers_.empty() || !found.image.content.empty()) return finish(found);
  const std::string path = "/images/" + found.image.id + "/history";
  call_ = engines_.ask("GET", path,
                       [this, found = std::move(found)](const Result<HttpResponse>& answer) {
                         answer && answer->status == 200 ? finish(found) : missed(answer);
                       });
}

void ImageSearch::missed(const Result<HttpResponse>& answer) {
  const bool broken = !answer || answer->status >= 500;
  if (broken && peers_.empty())
    return finish(fail(answer ? engine_words(*answer) : answer.error().message));
  if (!broken && ++reference_ < references_.size()) return ask();
  reference_ = 0;
  if (++peer_ < peers_.size()) return ask();
  finish(fail(ErrorCode::kNotFound, "no host has " + pin_.name));
}

void ImageSearch::finish(const Result<Found>& outcome) {
  const Done done = std::move(done_);
  done(outcome);
}

}  // namespace kith
