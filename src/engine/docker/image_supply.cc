#include "engine/docker/image_supply.h"

#include <utility>

#include "base/json.h"
#include "engine/docker/docker_task.h"
#include "io/http.h"

namespace kith {

ImageSupply::ImageSupply(ImageEngines& engines, ImageRequest request, Progress progress, Done done)
    : engines_(engines),
      deployed_(std::move(request.pin)),
      pin_(deployed_),
      registry_auth_(std::move(request.registry_auth)),
      progress_(std::move(progress)),
      done_(std::move(done)) {
  if (pin_.pending() || request.always)
    ask_registry();
  else
    search_here();
}

void ImageSupply::ask_registry() {
  const auto answered = [this](const Result<HttpResponse>& answer) {
    const Json known = parse_sorted(answer ? answer->body : "");
    pin_ = pin_to_digest(pin_.name, text(at(at(known, "Descriptor"), "digest")));
    if (pin_.pending()) return fall_back();
    search_here();
  };
  call_ = engines_.ask("GET", "/distribution/" + percent_encode(pin_.name) + "/json", answered,
                       registry_auth_,
                       deployed_.pending() ? engines_.patience.answer : kRegistryPatience);
}

// The last start may have fetched a newer image than the deployed one, and its data may need that.
void ImageSupply::fall_back() {
  pin_ = deployed_;
  const Json filters = {{"reference", Json::array({fetched_tag_pattern(pin_.name)})}};
  const auto listed = [this](const Result<HttpResponse>& answer) {
    const Json list = parse_sorted(answer ? answer->body : "");  // newest first
    if (!list.is_array() || list.empty()) return use_deployed();
    call_ = engines_.ask("GET", "/images/" + percent_encode(text(at(list[0], "Id"))) + "/json",
                         [this](const Result<HttpResponse>& image) { consider_fetched(image); });
  };
  call_ = engines_.ask("GET", "/images/json?filters=" + percent_encode(dump(filters)), listed);
}

void ImageSupply::consider_fetched(const Result<HttpResponse>& inspected) {
  const auto image = parse_image_info(inspected ? inspected->body : "");
  if (image && (pin_.pending() || image->tagged > pin_.resolved)) return finish(image->id);
  use_deployed();
}

void ImageSupply::use_deployed() {
  if (pin_.pending()) return finish(std::string());
  search_here();
}

void ImageSupply::search_here() {
  search_ = std::make_unique<ImageSearch>(
      engines_, pin_, std::vector<ImagePeer>{}, [this](const Result<ImageSearch::Found>& found) {
        if (found) return finish(found->reference);
        if (found.error().code != ErrorCode::kNotFound) return finish(fail(found.error()));
        to_pull_ = pin_.digest.empty() ? ImageName::parse(pin_.name).digest : pin_.digest;
        peers_ = engines_.peers_for(pin_.name);
        try_next_source();
      });
}

// A registry sends only the missing layers, so it comes first if it is known to have the image.
// Only a pull gives an image the digest that a name has.
void ImageSupply::try_next_source() {
  const bool in_registry = !pin_.built || pin_.name.ends_with("@" + to_pull_);
  if (!to_pull_.empty() && (in_registry || peers_.empty())) return pull();
  if (!peers_.empty()) return search_peers();
  if (!deployed_.pending() && !pin_.same_image(deployed_)) return fall_back();
  if (!pin_.built)
    return finish(fail(pull_error_ + (copy_error_.empty() ? "" : "; ") + copy_error_));
  if (!copy_error_.empty()) return finish(fail(copy_error_));
  finish(fail("no reachable host has the build of " + pin_.name + " that was deployed (" +
              pin_.key +
              "). Start a host that has it, or build or pull the image and run `docker service "
              "update --force` on that host"));
}

void ImageSupply::pull() {
  // Without the tag, which the containerd image store would keep as part of the image's name.
  const std::string by_digest =
      ImageName::parse(pin_.name).repository + "@" + std::exchange(to_pull_, {});
  progress_("pulling " + pin_.name, true);
  pull_ = std::make_unique<ImagePull>(
      engines_.client, engines_.prefix, by_digest, registry_auth_, engines_.patience.silence,
      [this](const std::string& how_far, bool layer_done) {
        progress_("pulling " + pin_.name + ", " + how_far, layer_done);
      },
      [this, by_digest](const Status& pulled) {
        if (pulled && pin_.digest.empty()) return check_pulled(by_digest);
        if (pulled)
          return tag(by_digest, pin_.name.substr(0, pin_.name.find('@')) + "@" + pin_.digest);
        pull_error_ = pulled.error().message;
        try_next_source();
      });
}

// The pin may be of another platform than the one that a pull picks.
void ImageSupply::check_pulled(const std::string& reference) {
  call_ = engines_.ask("GET", "/images/" + percent_encode(reference) + "/json",
                       [this](const Result<HttpResponse>& answer) {
                         const auto image = parse_image_info(answer ? answer->body : "");
                         if (!image || !pin_.matches(*image)) return try_next_source();
                         tag(image->id, pin_.fetched_tag());
                       });
}

void ImageSupply::search_peers() {
  search_ = std::make_unique<ImageSearch>(
      engines_, pin_, peers_, [this](const Result<ImageSearch::Found>& found) {
        if (!found) {
          peers_.clear();
          return try_next_source();
        }
        const ImagePeer peer = peers_[found->peer];
        peers_.erase(peers_.begin(), peers_.begin() + static_cast<ptrdiff_t>(found->peer) + 1);
        copy_from(peer, found->image.id);
      });
}

// An archive of an ID carries no tags, so loading it moves none of this host's.
void ImageSupply::copy_from(const ImagePeer& peer, const std::string& id) {
  copy_ = std::make_unique<ImageFetch>(
      engines_.loop, engines_.client, engines_.prefix, id, std::vector{peer}, engines_.patience,
      [this](const std::string& from, uint32_t percent) {
        progress_(
            "fetching " + pin_.name + " from node " + from + ", " + std::to_string(percent) + "%",
            false);
      },
      [this, id](const Result<std::string>& from) {
        if (from) return tag(copy_->local_name(), pin_.fetched_tag());
        copy_error_ = from.error().message;
        // Only the containerd store exports a part, and its ID is the registry's digest.
        if (copy_->partial() && pin_.digest.empty() && pull_error_.empty()) to_pull_ = id;
        try_next_source();
      });
}

void ImageSupply::tag(const std::string& source, std::string reference) {
  const auto [repository, name] = image_parts(pin_.fetched_tag());
  const bool needed = reference == pin_.fetched_tag();
  call_ = engines_.ask(
      "POST",
      "/images/" + percent_encode(source) + "/tag?repo=" + percent_encode(repository) +
          "&tag=" + percent_encode(name),
      [this, needed, reference = std::move(reference)](const Result<HttpResponse>& answer) {
        if (!needed || (answer && answer->status / 100 == 2)) return finish(reference);
        finish(fail("cannot tag " + reference + ": " +
                    (answer ? engine_words(*answer) : answer.error().message)));
      });
}

void ImageSupply::finish(const Result<std::string>& reference) {
  const Done done = std::move(done_);
  done(reference);
}

}  // namespace kith
