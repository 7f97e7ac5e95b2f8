#include "protected_host/parent_entries.h"

#include <algorithm>

#include "failover/storage_groups.h"
#include "state/host_paths.h"
#include "state/parent_rest.h"

namespace kith::protected_host {
namespace {

bool holds_one_of(const std::string& folder, const ParentContents::Paths& paths) {
  return std::ranges::any_of(
      paths, [&](const std::string& path) { return path != folder && path_within(path, folder); });
}

}  // namespace

ParentEntries parent_entries(Step& step, const Surroundings& around, const ParentContents& contents,
                             const std::string& folder,
                             const std::set<std::string>& hosts_entries) {
  ParentContents::Paths spared = hosts_entries;
  for (const auto* some : {&contents.coming, &contents.hosts, &contents.skipped})
    spared.insert(some->begin(), some->end());
  const auto is_taken = [&](const std::string& path) {
    const auto holds_it = [&](const std::string& one) { return path_within(path, one); };
    return contents.claimed.contains(path) ||
           is_left_out(around.unit, {StorageItem::Kind::kPath, path}) ||
           (!contents.listed.contains(path) && std::ranges::any_of(spared, holds_it));
  };
  ParentEntries out;
  for (std::vector<std::string> open = {folder}; !open.empty();) {
    const PathFacts& found = step.path(open.back(), PathQuestion::Detail::kEntries);
    open.pop_back();
    for (const std::string& path : found.entries) {
      const StorageItem entry{StorageItem::Kind::kPath, path};
      if (is_taken(path)) continue;
      // What a container mounts stays whole, unless it would become an item around another.
      const bool holds = holds_one_of(path, contents.listed) ||
                         (!contents.written.contains(path) &&
                          (holds_one_of(path, contents.claimed) ||
                           holds_one_of(path, contents.written) || holds_one_of(path, spared)));
      holds && !covers(around.checked, entry) ? open.push_back(path) : out.own.push_back(entry);
    }
    for (const auto& [link, text] : found.link_texts)
      if (!is_taken(link) && !contents.listed.contains(link)) out.links[link] = text;
  }
  return out;
}

std::set<std::string> hosts_entries(Step& step, const HostUnit& unit, const std::string& project,
                                    const std::set<StorageItem>& served) {
  std::vector<std::string> folders;
  const UnitProject& listed = unit.projects.at(project);
  // The copier knows which names it has found beside a rest.
  for (const auto& [parent, writes] : listed.parents)
    if (listed.superseded.contains(parent) ||
        may_be_entry(unit, {StorageItem::Kind::kPath, parent}))
      folders.push_back(parent);
  if (folders.empty()) return {};
  ParentContents::Paths copied;
  for (const StorageItem& item : unit.items()) copied.insert(item.name);
  ParentContents::Paths out;
  for (size_t i = 0; i < folders.size(); ++i) {
    const PathFacts& found = step.path(folders[i], PathQuestion::Detail::kLinks);
    for (const auto& [link, text] : found.link_texts) out.insert(link);
    for (const std::string& path : found.entries)
      if (holds_one_of(path, copied))
        folders.push_back(path);
      else if (!copied.contains(path) && !served.contains({StorageItem::Kind::kPath, path}))
        out.insert(path);
  }
  return out;
}

}  // namespace kith::protected_host
