#include "cluster/elsewhere.h"

#include <algorithm>

#include "base/json_path.h"
#include "cluster/host_calls.h"
#include "state/copies_json.h"
#include "state/in_place.h"

namespace kith {

KITH_JSON(Elsewhere::Source, item, host, seed, generation, has_data, bytes, modified)
KITH_JSON(Elsewhere, sources, images)

void Elsewhere::add_copies(const NodeId& self,
                           const std::map<NodeId, std::shared_ptr<const CopiesDoc>>& records,
                           const StorageSurvey& answers) {
  for (const auto& [node, doc] : records) {
    if (node == self || !answers.contains(node)) continue;
    for (const auto& [item, facts] : answers.at(node).items) {
      const PublishedCopy* record = doc->find(item);
      if (record == nullptr || record->copy.role != CopyRole::kPrimary) continue;
      sources.push_back({item, doc->name, record->copy.lineage.seed, record->copy.rank.generation,
                         facts.presence == Presence::kData || facts.presence == Presence::kFile,
                         facts.partial ? -1 : facts.bytes, facts.modified});
    }
  }
}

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

std::string Elsewhere::why_needed(const StorageItem& item, const Copy& own, int64_t bytes,
                                  WallTime written) const {
  std::string why = "no other host has confirmed that it has this data";
  for (const Source& source : sources) {
    if (source.item != item) continue;
    const bool measured = source.bytes >= 0;
    // A definition is deleted when the protection ends, and Docker then has the containers.
    if (source.seed != own.lineage.seed || source.generation != own.rank.generation)
      why = "the data on " + source.host + " has another history";
    else if (is_definition(item) || (bytes == 0 && written.ms == 0))
      return {};
    else if (!source.has_data)
      why = source.host + " no longer has this data";
    else if (measured && source.modified.ms / 1000 < written.ms / 1000)
      why = "it has newer files than " + source.host;
    else if (measured && source.bytes < bytes / 2)
      why = "it is much larger than the data on " + source.host;
    else
      return {};
  }
  return why;
}

std::string to_json(const Elsewhere& found) {
  return json_text(found);
}

Result<Elsewhere> elsewhere_from_json(std::string_view json) {
  return from_json_text<Elsewhere>(json, "what other hosts have");
}

}  // namespace kith
