#include "engine/docker/volume_remover.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "base/json.h"
#include "engine/docker/container_spec.h"

namespace kith {

VolumeRemover::VolumeRemover(Loop& loop, EngineRequest request, Ready ready, Duration poll)
    : request_(std::move(request)),
      ready_(std::move(ready)),
      poll_(poll),
      timer_(loop, [this] { start_next(); }) {}

void VolumeRemover::add(const RemoveVolumes& removal) {
  cancel(removal.service_id);
  if (waiting_.size() < kMaxWaiting) waiting_[removal.service_id] = removal;
  if (!timer_.active()) timer_.start(poll_);
}

void VolumeRemover::cancel(const std::string& service_id) {
  waiting_.erase(service_id);
  if (active_ != service_id) return;
  call_.cancel();
  names_.clear();
  remove_next();
}

void VolumeRemover::start_next() {
  if (!active_.empty() || waiting_.empty()) return;
  const auto next =
      std::ranges::find_if(waiting_, [&](const auto& item) { return ready_(item.second); });
  if (next == waiting_.end()) return timer_.start(poll_);
  active_ = next->first;
  const Json filters = {{"label", Json::array({std::string(kServiceIdLabel) + "=" + active_})}};
  call_ = request_("GET", "/volumes?filters=" + percent_encode(dump(filters)), "",
                   [this, removal = std::move(next->second)](const Result<HttpResponse>& answer) {
                     if (answer && answer->status == 200) on_listed(removal, answer->body);
                     remove_next();
                   });
  waiting_.erase(next);
}

void VolumeRemover::on_listed(const RemoveVolumes& removal, const std::string& body) {
  const Json list = parse_sorted(body);
  for (const Json& volume : at(list, "Volumes")) {
    const Json& labels = at(volume, "Labels");
    VolumeOwner owner;
    owner.service_id = text(at(labels, kServiceIdLabel));
    const std::string slot = text(at(labels, kVolumeSlotLabel));
    const auto parsed = std::from_chars(slot.data(), slot.data() + slot.size(), owner.slot);
    if (parsed.ec != std::errc{} || !owner.covered_by(removal)) continue;
    for (const std::string& name : {text(at(labels, kVolumeLinkLabel)), text(at(volume, "Name"))})
      if (!name.empty() && !removal.spared.contains(name)) names_.push_back(name);
  }
}

void VolumeRemover::remove_next() {
  if (names_.empty()) {
    active_.clear();
    return start_next();
  }
  call_ = request_("DELETE", "/volumes/" + percent_encode(names_.front()), "",
                   [this](const Result<HttpResponse>&) { remove_next(); });
  names_.pop_front();
}

}  // namespace kith
