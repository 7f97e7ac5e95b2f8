#include "probes/elsewhere.h"

#include <algorithm>

#include "base/json.h"
#include "cluster/host_calls.h"
#include "state/copies_json.h"

namespace kith {

KITH_JSON(CopySource, item, host, seed, generation)
KITH_JSON(Elsewhere, sources, differences, images)

void Elsewhere::add_images(const std::string& list) {
  const Json all = Json::parse(list, nullptr, false);
  if (!all.is_array()) return;
  // That host may be purged at the same time.
  const auto is_users = [](const std::string& tag) {
    return key_of_fetched_tag(tag).empty() && !tag.starts_with('<');
  };
  for (const Json& image : all)
    if (std::ranges::any_of(texts_at(image, "RepoTags"), is_users))
      images.insert(text_at(image, "Id"));
}

std::string Elsewhere::why_needed(const StorageItem& item, const Copy& own) const {
  CopySources of_item;
  for (const CopySource& source : sources)
    if (source.item == item) of_item.emplace(item, source);
  return why_copy_is_needed(of_item, differences, item, own);
}

std::string to_json(const Elsewhere& found) {
  return json_text(found);
}

Result<Elsewhere> elsewhere_from_json(std::string_view json) {
  return from_json_text<Elsewhere>(json, "what other hosts have");
}

}  // namespace kith
