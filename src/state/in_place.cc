#include "state/in_place.h"

#include <algorithm>
#include <array>
#include <cassert>
#include <cctype>
#include <functional>
#include <numeric>

#include "base/defects.h"
#include "state/host_paths.h"
#include "state/in_place_json.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

constexpr std::string_view kUnitPrefix = "host-";

/// `host-nas.blog`
std::string definition_name(const StorageItem& item) {
  return item.name.substr(item.name.rfind('/') + 1);
}

/// The smallest groups that keep each project's definition with the items that it writes. The items
/// that go with no project are the first group.
std::vector<UnitPart> divide(const HostUnit& unit, const std::vector<StorageItem>& items) {
  std::vector<size_t> group_of(items.size());
  std::map<std::string, size_t> definitions;
  size_t number = 0;
  for (const auto& [name, project] : unit.projects) {
    const StorageItem definition = unit.definition(name);
    if (!std::ranges::binary_search(items, definition)) continue;
    std::vector<StorageItem> own = {definition};
    for (const StorageItem& item : project.items)
      if (project.waits_for(item) || defective(Defect::kReaderSharesFate)) own.push_back(item);
    ++number;
    for (size_t i = 0; i < items.size(); ++i) {
      if (std::ranges::none_of(own, [&](const auto& one) { return lies_in(one, items[i]); }))
        continue;
      if (const size_t other = group_of[i]; other != 0)
        std::ranges::replace(group_of, other, number);
      group_of[i] = number;
      if (items[i] == definition) definitions[name] = i;
    }
  }
  std::vector<UnitPart> out(number + 1);
  for (size_t i = 0; i < items.size(); ++i) out[group_of[i]].items.push_back(items[i]);
  for (const auto& [name, i] : definitions) out[group_of[i]].projects.insert(name);
  std::erase_if(out, [](const UnitPart& group) { return group.items.empty(); });
  return out;
}

}  // namespace

KITH_JSON_ENUM(Ailment, kUnhealthy)
KITH_JSON(UnitProject, folder, containers, ports, sites, items, files, images, writes_share, runs,
          starting, trouble, not_up, read_only, links, parents, awaits_health, spared, superseded,
          unproven, failures)
KITH_JSON(Taking, host, after, on_copy)
KITH_JSON(HostUnit, name, origin, all, stay, chosen, skipped, excluded, accepted, projects, behind,
          shares, joining, task, restore, anchored, return_after, unchecked, taking, unfit,
          behind_on, removed, deleted, behind_data, home, by_writers, has_rests, sync)
KITH_JSON(Clearance, serial, peers, items)

std::string_view to_string(Ailment ailment) {
  constexpr std::array<std::string_view, 3> kAilments = {"stopped", "restarting", "unhealthy"};
  return kAilments.at(static_cast<size_t>(ailment));
}

ImagePin UnitImage::pin() const {
  return {.name = name, .key = key, .id = id, .built = true, .size = size};
}

ImagePin UnitImage::lasting_pin() const {
  ImagePin out = pin();
  out.digest = digest;
  out.built = digest.empty();
  return out;
}

std::vector<ImagePin> unit_pins(const HostUnit& unit) {
  std::vector<ImagePin> out;
  for (const auto& [name, project] : unit.projects)
    for (const UnitImage& image : project.images)
      if (std::ranges::count(out, image.key, &ImagePin::key) == 0)
        out.push_back(image.lasting_pin());
  return out;
}

std::vector<StorageItem> user_items(std::vector<StorageItem> items) {
  std::erase_if(items, is_definition);
  return items;
}

std::vector<StorageItem> project_definitions(std::vector<StorageItem> items) {
  std::erase_if(items, [](const auto& item) { return !is_definition(item) || is_anchor(item); });
  return items;
}

std::string project_defined_by(const StorageItem& definition) {
  return definition.name.substr(definition.name.find('.') + 1);
}

std::vector<std::string> projects_defined_in(const std::vector<StorageItem>& items) {
  std::vector<std::string> out;
  for (const StorageItem& one : project_definitions(items)) out.push_back(project_defined_by(one));
  return out;
}

bool lies_in(const StorageItem& inner, const StorageItem& outer) {
  return inner.kind == outer.kind && path_within(inner.name, outer.name);
}

std::vector<StorageItem> outermost(const std::set<StorageItem>& items) {
  std::vector<StorageItem> out;
  // Names with a common beginning are neighbours, but `/a-b` comes between `/a` and `/a/c`.
  std::vector<const StorageItem*> beginnings;
  for (const StorageItem& item : items) {
    while (!beginnings.empty() && !item.name.starts_with(beginnings.back()->name))
      beginnings.pop_back();
    if (std::ranges::any_of(beginnings, [&](const auto* one) { return lies_in(item, *one); }))
      continue;
    beginnings.push_back(&item);
    out.push_back(item);
  }
  return out;
}

bool UnitProject::waits_for(const StorageItem& item) const {
  // Its folder has its Compose file and its configuration.
  return !read_only.contains(item) || (!folder.empty() && path_within(item.name, folder));
}

bool UnitProject::has_data_in(const StorageItem& outer) const {
  return std::ranges::any_of(items, [&](const StorageItem& item) { return lies_in(item, outer); });
}

bool UnitProject::writes_in(const StorageItem& outer) const {
  return std::ranges::any_of(items,
                             [&](auto& own) { return lies_in(own, outer) && waits_for(own); });
}

bool UnitProject::writes(const StorageItem& item) const {
  return std::ranges::any_of(items,
                             [&](auto& own) { return lies_in(item, own) && waits_for(own); });
}

bool UnitProject::uses(const StorageItem& item) const {
  const auto is_mounted_above = [&](const auto& parent) {
    return parent.first != folder && path_within(item.name, parent.first);
  };
  return std::ranges::any_of(items, [&](const StorageItem& own) { return overlap(own, item); }) ||
         std::ranges::any_of(parents, is_mounted_above);
}

StorageItem HostUnit::definition(const std::string& project) const {
  return {StorageItem::Kind::kPath, kDefinitionsLink + ("/" + name) + "." + project};
}

std::vector<StorageItem> HostUnit::items() const {
  std::set<StorageItem> named;
  if (anchored) named.insert(anchor());
  for (const auto& [key, project] : projects) {
    named.insert(definition(key));
    for (const auto* own : {&project.items, &project.files})
      for (const StorageItem& item : *own) named.insert(rest_around(item).value_or(item));
  }
  return outermost(named);
}

std::vector<StorageItem> HostUnit::checked_items() const {
  std::vector<StorageItem> out = items();
  std::erase_if(out, [&](const StorageItem& item) { return unchecked.contains(item); });
  return out;
}

std::vector<UnitPart> HostUnit::parts() const {
  std::vector<StorageItem> copied = items();
  const bool has_anchor = std::erase_if(copied, is_anchor) != 0;
  std::vector<UnitPart> out;
  for (UnitPart& part : divide(*this, copied))
    if (part.projects.empty())
      for (const StorageItem& item : part.items) out.push_back({{item}});
    else
      out.push_back(std::move(part));
  // Each item has exactly one fate.
  assert(std::accumulate(out.begin(), out.end(), size_t{0}, [](size_t sum, const UnitPart& part) {
           return sum + part.items.size();
         }) == copied.size());
  for (const auto& [key, project] : projects) {
    if (project.read_only.empty() && project.parents.empty()) continue;
    const auto is_used = std::bind_front(&UnitProject::uses, &project);
    for (UnitPart& part : out)
      if (!part.projects.contains(key) && std::ranges::any_of(part.items, is_used))
        part.readers.insert(key);
  }
  if (has_anchor) out.push_back({{anchor()}});
  return out;
}

std::vector<StorageItem> HostUnit::read_only() const {
  std::vector<StorageItem> out = items();
  std::erase_if(out, [&](const StorageItem& item) {
    if (item.kind != StorageItem::Kind::kPath) return true;
    bool read = false;
    for (const auto& [key, project] : projects)
      for (const StorageItem& own : project.items) {
        if (!lies_in(own, item)) continue;
        if (!project.read_only.contains(own)) return true;
        read = true;
      }
    return !read;
  });
  return out;
}

void keep_outer_items(const HostUnit& before, HostUnit& next) {
  const std::vector<StorageItem> items = next.items();
  for (const StorageItem& outer : before.checked_items()) {
    const auto is_left_out = [&](const std::string& name) { return path_within(name, outer.name); };
    if (std::ranges::any_of(items, std::bind_front(lies_in, outer)) ||
        before.joining.contains(outer) || std::ranges::any_of(next.excluded, is_left_out))
      continue;
    const auto writer = std::ranges::find_if(next.projects, [&](const auto& one) {
      const auto earlier = before.projects.find(one.first);
      return earlier != before.projects.end() && !earlier->second.items.contains(outer) &&
             earlier->second.writes_in(outer) && one.second.writes_in(outer);
    });
    if (writer != next.projects.end()) writer->second.files.insert(outer);
  }
}

std::string unit_name_of(std::string_view host) {
  constexpr size_t kMost = 40;
  std::string out(kUnitPrefix);
  for (const char c : host.substr(0, kMost))
    out += std::isalnum(static_cast<unsigned char>(c)) != 0 ? c : '-';
  return out;
}

bool is_unit_project_name(std::string_view name) {
  constexpr size_t kMost = 128;
  return !name.empty() && name.size() <= kMost && std::ranges::all_of(name, [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '_' || c == '-' || c == '.';
  });
}

bool is_site_name(std::string_view name) {
  return is_unit_project_name(name) && std::isalnum(static_cast<unsigned char>(name.front())) != 0;
}

std::string to_json(const HostUnit& unit) {
  return json_text(unit);
}

std::optional<HostUnit> host_unit_in(const std::map<std::string, std::string>& labels) {
  const auto label = labels.find(kInPlaceLabel);
  if (label == labels.end()) return std::nullopt;
  auto unit = from_json_text<HostUnit>(label->second, "a protected host");
  if (!unit || !unit->name.starts_with(kUnitPrefix) ||
      unit_name_of(unit->name.substr(kUnitPrefix.size())) != unit->name ||
      !std::ranges::all_of(unit->projects,
                           [](const auto& one) { return is_unit_project_name(one.first); }))
    return std::nullopt;
  return std::move(*unit);
}

UnitFiles UnitFiles::of(const StorageItem& definition) {
  const std::string name = definition_name(definition);
  return UnitFiles(name.substr(0, name.find('.')));
}

std::string UnitFiles::clearance(const StorageItem& definition) const {
  return top + "/cleared." + definition_name(definition);
}

bool Clearance::allows(const std::optional<NodeId>& peer, const std::vector<StorageItem>& carried,
                       bool fresh) const {
  if (fresh && !defective(Defect::kFreshContainerIgnored)) return false;
  return (!peer || peers.contains(*peer)) &&
         std::ranges::all_of(items, [&](const StorageItem& item) {
           return std::ranges::any_of(carried, [&](const auto& one) { return lies_in(item, one); });
         });
}

std::string to_json(const Clearance& clearance) {
  return json_text(clearance);
}

Result<Clearance> clearance_from_json(std::string_view json) {
  return from_json_text<Clearance>(json, "a definition's clearance");
}

}  // namespace kith
