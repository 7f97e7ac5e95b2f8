#include "engine/docker/volume_links.h"

#include <algorithm>
#include <utility>

#include "base/json.h"
#include "engine/docker/docker_task.h"

namespace kith {
namespace {

std::string link_name(const std::string& key) {
  return key + ".link";
}

std::string link_path(const std::string& key) {
  return "/volumes/" + percent_encode(link_name(key));
}

/// Empty unless the answer describes a link.
std::string linked_name(const HttpResponse& answer) {
  return text(at(at(parse_sorted(answer.body), "Labels"), kVolumeLinkLabel));
}

}  // namespace

VolumeLinks::VolumeLinks(Loop& loop, EngineRequest request, Duration retry)
    : request_(std::move(request)), retry_(retry), timer_(loop, [this] { save_next(); }) {}

void VolumeLinks::set(const VolumeOwner& owner, const AnonymousVolume& volume) {
  if (volume.name == volume.key && !links_.contains(volume.key)) return;
  links_[volume.key] = {owner, volume, false};
  if (!saving_) save_next();
}

bool VolumeLinks::unsaved(const VolumeOwner& owner) const {
  return std::ranges::any_of(
      links_, [&](const auto& item) { return !item.second.saved && item.second.owner == owner; });
}

bool VolumeLinks::forget(const RemoveVolumes& removal) {
  for (const auto& [key, link] : links_)
    if (!link.saved && link.owner.covered_by(removal)) return false;
  std::erase_if(links_, [&](const auto& item) { return item.second.owner.covered_by(removal); });
  return true;
}

HttpCall VolumeLinks::resolve(const std::string& key,
                              std::function<void(const Result<std::string>&)> done) const {
  return request_("GET", link_path(key), "",
                  [this, key, finish = std::move(done)](const Result<HttpResponse>& answer) {
                    if (const auto known = links_.find(key); known != links_.end())
                      return finish(known->second.volume.name);
                    if (answer && answer->status == 404) return finish(key);
                    if (const std::string name = answer ? linked_name(*answer) : ""; !name.empty())
                      return finish(name);
                    finish(fail("cannot inspect volume " + link_name(key) + ": " +
                                (answer ? engine_words(*answer) : answer.error().message)));
                  });
}

void VolumeLinks::save_next() {
  const auto next =
      std::ranges::find_if(links_, [](const auto& item) { return !item.second.saved; });
  saving_ = next != links_.end();
  if (!saving_) return;
  const Link& link = next->second;
  Json labels = volume_labels(link.owner, link.volume.target);
  labels[kVolumeLinkLabel] = link.volume.name;
  const Json body = {{"Name", link_name(next->first)}, {"Driver", "local"}, {"Labels", labels}};
  call_ = request_(
      "POST", "/volumes/create", dump(body),
      [this, key = next->first](const Result<HttpResponse>& answer) { on_created(key, answer); });
}

// If the volume exists, the engine answers with its old labels.
void VolumeLinks::on_created(const std::string& key, const Result<HttpResponse>& answer) {
  if (!answer || answer->status != 201) return timer_.start(retry_);
  Link& link = links_.at(key);
  link.saved = linked_name(*answer) == link.volume.name;
  if (link.saved) return save_next();
  call_ = request_("DELETE", link_path(key), "",
                   [this](const Result<HttpResponse>&) { timer_.start(retry_); });
}

}  // namespace kith
