#include "engine/docker/image_fetch.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {
namespace {

ImageFacts image_facts(const std::string& body) {
  const Json json = parse_sorted(body);
  ImageFacts out;
  if (!json.is_object()) return out;
  out.id = text_at(json, "Id");
  const Json& digests = at(json, "RepoDigests");
  out.name = digests.empty() ? out.id : text(digests.front());
  if (const auto size = json.find("Size"); size != json.end() && size->is_number_unsigned())
    out.size = size->get<uint64_t>();
  const std::string made = text_at(json, "Created");
  const auto layers = json.find("RootFS");
  if (!made.empty() && !made.starts_with("0001") && layers != json.end() && layers->is_object() &&
      layers->contains("Layers")) {
    out.content =
        made + text_at(json, "Os") + text_at(json, "Architecture") + (*layers)["Layers"].dump();
    // Some builds have the same time always. From API 1.52, Docker leaves out empty fields.
    const Json config = json.value("Config", Json::object());
    for (const char* key : {"Env", "Cmd", "Entrypoint", "WorkingDir", "User"})
      if (config.is_object() && config.contains(key) && !config[key].empty() && config[key] != "")
        out.content += key + config[key].dump();
  }
  return out;
}

}  // namespace

std::pair<std::string, std::string> image_parts(const std::string& image) {
  if (image.find('@') != std::string::npos) return {image, ""};
  const size_t slash = image.rfind('/');
  const size_t colon = image.find(':', slash == std::string::npos ? 0 : slash);
  if (colon == std::string::npos) return {image, "latest"};
  return {image.substr(0, colon), image.substr(colon + 1)};
}

ImageFetch::ImageFetch(Loop& loop, HttpClient engine, std::string prefix, std::string image,
                       std::vector<ImagePeer> peers, const Patience& patience, Progress progress,
                       Done done)
    : loop_(loop),
      engine_(std::move(engine)),
      prefix_(std::move(prefix)),
      image_(std::move(image)),
      peers_(std::move(peers)),
      patience_(patience),
      progress_(std::move(progress)),
      done_(std::move(done)) {
  // Without a tag an archive would hold all that bear the name.
  if (const auto [name, tag] = image_parts(image_); !tag.empty()) image_ = name + ":" + tag;
  if (peers_.size() > kMaxAsked) peers_.resize(kMaxAsked);
  if (peers_.empty())
    peers_.push_back({"", []() -> Result<ByteStream> { return fail(ErrorCode::kNotFound, ""); }});
  ask_next();
}

HttpClient ImageFetch::peer_client() const {
  return HttpClient(loop_, "node " + peer(), peers_[next_ - 1].reach);
}

void ImageFetch::ask_next() {
  if (next_ == peers_.size()) {
    const Done done = std::move(done_);
    return done(fault_.empty() ? fail(ErrorCode::kNotFound, "no other host has " + image_)
                               : fail(ErrorCode::kUnavailable, fault_));
  }
  ++next_;
  HttpLimits limits;
  limits.timeout = patience_.answer;
  call_ = peer_client().request(
      {"GET", "/images/" + percent_encode(image_) + "/json", {{"Host", "docker"}}, {}}, limits,
      [this](const Result<HttpResponse>& answer) {
        if (answer && answer->status == 200) return asked(*answer);
        ask_next();
      });
}

void ImageFetch::asked(const HttpResponse& answer) {
  has_ = image_facts(answer.body);
  local_name_ = image_;
  if (has_.id.empty()) return ask_next();
  look_here([this](const ImageFacts& here) {
    // An ID alone may be all that this engine has of it.
    if (here.content.empty() || !here.same(has_)) return transfer();
    const Done done = std::move(done_);
    done(peer());
  });
}

/// What this host's engine has under that name.
void ImageFetch::look_here(std::function<void(const ImageFacts&)> then) {
  HttpLimits limits;
  limits.timeout = patience_.answer;
  call_ = engine_.request(
      {"GET",
       prefix_ + "/images/" + percent_encode(local_name_) + "/json",
       {{"Host", "docker"}},
       {}},
      limits, [then = std::move(then)](const Result<HttpResponse>& answer) {
        then(answer && answer->status == 200 ? image_facts(answer->body) : ImageFacts{});
      });
}

void ImageFetch::transfer() {
  received_ = 0;
  contents_ = ImageArchive();
  progress_(peer(), 0);
  HttpLimits limits;
  limits.timeout = limits.silence = patience_.silence;
  load_ = engine_.upload(
      {"POST", prefix_ + "/images/load?quiet=1", {{"Content-Type", "application/x-tar"}}, {}},
      limits, [this] { archive_.resume(); },
      [this](const Result<HttpResponse>& loaded_as) { loaded(loaded_as); });
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [this](const HttpResponseHead& head) {
    contents_ = ImageArchive(head.status);
  };
  callbacks.on_data = [this](ByteView bytes) { piece(bytes); };
  callbacks.on_end = [this](const Status& status) { archive_ended(status); };
  archive_ = peer_client().stream(
      {"GET", "/images/get?names=" + percent_encode(image_), {{"Host", "docker"}}, {}}, limits,
      std::move(callbacks));
}

void ImageFetch::piece(ByteView bytes) {
  received_ += bytes.size();
  if (received_ > has_.size * kMaxTimes + kMaxOver)
    return next_after("it sends more than the " + std::to_string(has_.size) + " bytes it has");
  contents_.read(bytes);
  if (contents_.state() == ImageArchive::State::kRefused) return;
  // Before this engine sees the end, at which it would list the image.
  if (partial()) return not_exported();
  if (!load_.write(bytes)) archive_.pause();
  const uint64_t percent = has_.size == 0 ? 0 : std::min<uint64_t>(99, received_ * 100 / has_.size);
  progress_(peer(), static_cast<uint32_t>(percent));
}

void ImageFetch::archive_ended(const Status& status) {
  if (!status) return next_after(status.error().message);
  if (contents_.state() != ImageArchive::State::kWhole) return not_exported();
  load_.end();
}

void ImageFetch::loaded(const Result<HttpResponse>& answer) {
  archive_.cancel();
  const LoadedImage image = loaded_image(answer);
  if (!image.id.empty()) local_name_ = image.id;
  if (image.error.empty()) return verify();
  if (image.id != image_) return next_after(image.error);
  // It is not unpacked, but the next search would find it by that ID.
  call_ = engine_.request({"DELETE", prefix_ + "/images/" + image.id, {{"Host", "docker"}}, {}},
                          {.timeout = patience_.answer},
                          [this, image](const Result<HttpResponse>&) { next_after(image.error); });
}

void ImageFetch::verify() {
  look_here([this](const ImageFacts& here) {
    if (!here.same(has_))
      return next_after("the received image is not the " + has_.id + " that it has");
    const Done done = std::move(done_);
    done(peer());
  });
}

void ImageFetch::not_exported() {
  give_up_on_peer(contents_.fault(has_.name, has_.id, peer()));
}

void ImageFetch::next_after(const std::string& fault) {
  give_up_on_peer(image_ + " from node " + peer() + ": " + fault);
}

/// This one has it, but it does not get here.
void ImageFetch::give_up_on_peer(std::string fault) {
  fault_ = std::move(fault);
  archive_.cancel();
  load_.cancel();
  ask_next();
}

}  // namespace kith
