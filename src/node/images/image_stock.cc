#include "node/images/image_stock.h"

#include <algorithm>
#include <utility>

namespace kith {
namespace {

bool is_pinned_by(const FetchedImage& image, const ImagePin& pin) {
  return !pin.pending() &&
         (key_of_fetched_tag(image.tag) == pin.key || image.id == pin.id ||
          (!pin.digest.empty() && std::ranges::count(image.digests, pin.digest) != 0));
}

}  // namespace

void ImageStock::replaced(const ImagePin& pin) {
  if (replaced_.size() < kMaxReplaced) replaced_.insert(pin.key);
}

void ImageStock::listed(std::vector<FetchedImage> images, const ImagesByService& services,
                        Instant now) {
  std::map<std::string, Entry> before = std::exchange(entries_, {});
  for (FetchedImage& image : images) {
    Entry& entry = entries_[image.tag] = std::move(before[image.tag]);
    entry.image = std::move(image);
    entry.irreplaceable = false;
    bool needed = kept_.contains(key_of_fetched_tag(entry.image.tag));
    for (const auto& [name, pins] : services) {
      const bool for_rollback = pins.previous && is_pinned_by(entry.image, *pins.previous);
      if (for_rollback && pins.previous->built) entry.irreplaceable = true;
      if (for_rollback || (pins.current && is_pinned_by(entry.image, pins.current->pin)))
        needed = true;
    }
    const bool was_replaced = replaced_.contains(key_of_fetched_tag(entry.image.tag));
    entry.expires =
        needed ? kNever : std::min(entry.expires, now + (was_replaced ? kReplacedGrace : kGrace));
  }
  replaced_.clear();
}

void ImageStock::refused(const std::string& tag, Instant now) {
  if (const auto at = entries_.find(tag); at != entries_.end())
    at->second.refused_until = now + kGrace;
}

std::string ImageStock::expired(Instant now) const {
  for (const auto& [tag, entry] : entries_)
    if (entry.expires <= now && !entry.image.used && entry.refused_until <= now) return tag;
  return {};
}

Instant ImageStock::next_expiry(Instant now) const {
  Instant next = kNever;
  for (const auto& [tag, entry] : entries_)
    if (entry.expires > now) next = std::min(next, entry.expires);
  return next;
}

uint64_t ImageStock::unused_bytes() const {
  std::set<std::string> counted;
  uint64_t sum = 0;
  for (const auto& [tag, entry] : entries_)
    if (!entry.image.used && !entry.image.shared && counted.insert(entry.image.id).second)
      sum += entry.image.size;
  return sum;
}

std::string ImageStock::evictable(uint64_t bytes, const std::vector<ImageRequest>& wanted,
                                  Instant now) const {
  std::set<std::string> counted;
  uint64_t sum = 0;
  const Entry* first = nullptr;
  for (const auto& [tag, entry] : entries_) {
    const FetchedImage& image = entry.image;
    const auto wants = [&](const ImageRequest& one) { return is_pinned_by(image, one.pin); };
    if (image.used || image.shared || entry.irreplaceable || now < entry.refused_until ||
        std::ranges::any_of(wanted, wants))
      continue;
    if (counted.insert(image.id).second) sum += image.size;
    if (first == nullptr || entry.expires < first->expires) first = &entry;
  }
  return first != nullptr && sum >= bytes ? first->image.tag : std::string();
}

bool ImageStock::any_used() const {
  return std::ranges::any_of(entries_, [](const auto& item) { return item.second.image.used; });
}

}  // namespace kith
