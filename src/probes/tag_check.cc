#include "probes/tag_check.h"

#include <algorithm>
#include <utility>

namespace kith {

TagCheck::TagCheck(Loop& loop, Cluster& cluster, std::vector<NodeEntry> hosts,
                   std::vector<ImageUse*> uses, std::string login, Answers& answers,
                   std::function<void()> done)
    : hosts_(std::move(hosts)),
      uses_(std::move(uses)),
      logins_{std::move(login)},
      done_(std::move(done)),
      lookups_(loop, cluster, uses_.front()->image),
      answers_(answers) {
  // The engine of a host that runs the image knows its registry's address and certificate.
  std::ranges::stable_partition(hosts_, [&](const NodeEntry& node) {
    return std::ranges::count(uses_, node.view.id, &ImageUse::host) != 0;
  });
  for (const ImageUse* use : uses_) {
    if (!use->registry_auth.empty() && std::ranges::count(logins_, use->registry_auth) == 0)
      logins_.push_back(use->registry_auth);
    for (const ImagePin& pin : use->pins) {
      const auto [known, is_new] = images_.try_emplace(pin.key, pin);
      known->second.pulled.merge(KnownDigests(pin).pulled);
      if (!is_new) continue;
      const auto keep = [this, key = pin.key](const std::optional<HostImage>& copy) {
        if (copy) images_.at(key).add(*copy);
        if (--inspections_ == 0) judge();
      };
      // A copy that came from another host has no digest.
      const std::string reference =
          pin.id.empty() ? ImageName::parse(pin.name).repository + "@" + pin.digest : pin.id;
      inspections_ += hosts_.size();
      for (const NodeEntry& node : hosts_) lookups_.inspect(node, reference, keep);
    }
  }
}

const RegistryAnswer* TagCheck::answer_for(const std::string& reference) const {
  const auto at = answers_.find(reference);
  return at == answers_.end() ? nullptr : &at->second;
}

void TagCheck::ask_registry(const std::string& reference) {
  lookups_.ask_registry(hosts_.front(), reference, logins_.back(),
                        [this, reference](RegistryAnswer answer) {
                          if (answer.digest.empty() && !answer.silent && logins_.size() > 1)
                            logins_.pop_back();
                          else
                            answers_[reference] = std::move(answer);
                          judge();
                        });
}

void TagCheck::judge() {
  const std::string& tag = uses_.front()->image;
  std::map<std::string, UpdateVerdict> verdicts;
  for (const auto& [key, known] : images_) {
    const std::string digest = ImageName::parse(tag).repository + "@" + known.unconfirmed;
    const auto verdict = judge_image(known, answer_for(tag), answer_for(digest));
    if (!verdict) return ask_registry(answer_for(tag) == nullptr ? tag : digest);
    verdicts[key] = *verdict;
  }
  for (ImageUse* use : uses_)
    for (const ImagePin& pin : use->pins)
      use->verdict = combine(use->verdict, verdicts.at(pin.key));
  std::exchange(done_, {})();
}

}  // namespace kith
