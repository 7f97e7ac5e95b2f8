#include "probes/image_choice.h"

#include <algorithm>

namespace kith {
namespace {

/// Whether a tag on another host than the pin's origin was set after the pin. A copy that has been
/// lying there must not change the service's version, in either direction.
bool is_newer(const HostImage& image, const ImagePin& running, bool has_origin) {
  if (std::max(image.info.tagged, image.info.created) > running.resolved) return true;
  // `docker pull` and `docker load` leave no time in the classic image store.
  return (image.pin.digest.empty() || !has_origin) && running.created != WallTime{} &&
         image.info.created > running.created;
}

bool has_digest(const ImageInfo& image, const std::string& digest) {
  return std::ranges::any_of(image.digests,
                             [&](const std::string& one) { return one.ends_with("@" + digest); });
}

}  // namespace

std::optional<ImagePin> choose_local(const LocalEvidence& evidence) {
  const auto& [running, own, origin, has_origin] = evidence;
  if (!running) return own ? std::optional(own->pin) : std::nullopt;
  const auto moved = [&pin = *running](const std::optional<HostImage>& tag) {
    return tag && !pin.matches(tag->info);
  };
  if (own && moved(own) && is_newer(*own, *running, has_origin)) return own->pin;
  if (origin && moved(origin)) return origin->pin;
  ImagePin kept = *running;
  for (const auto& same : {origin, own})
    if (same && !moved(same) && kept.built && !same->pin.digest.empty()) {  // pushed since
      kept.digest = same->pin.digest;
      kept.built = same->pin.built;
    }
  return kept;
}

ImagePin choose_with_registry(const std::string& name, const std::optional<ImagePin>& running,
                              const std::optional<HostImage>& own,
                              const std::optional<ImagePin>& local, const RegistryAnswer& registry,
                              bool always) {
  ImagePin pushed = pin_to_digest(name, registry.digest);
  const bool answered = !pushed.pending();
  const bool own_is_pushed = answered && own && has_digest(own->info, registry.digest);
  if (own_is_pushed) {
    pushed = own->pin;
    pushed.digest = registry.digest;
    pushed.built = false;
  }
  if (!local) return pushed;
  ImagePin chosen = *local;
  const bool kept = running && chosen.same_image(*running);
  if (answered && chosen.same_image(pushed)) {
    chosen.digest = registry.digest;
    chosen.built = chosen.held = false;
    return chosen;
  }
  if (always) return answered ? pushed : running.value_or(pushed);
  if (chosen.built) {
    // With the containerd image store it may yet turn out to be a pulled image.
    if (!kept && !chosen.digest.empty()) chosen.held = true;
    return chosen;
  }
  const bool follows = running && !running->held && (kept || !running->built);
  if (follows && answered && (kept || !running->same_image(pushed))) return pushed;
  if (!kept) chosen.held = true;
  return chosen;
}

}  // namespace kith
