#include "snapshots/restore_paths.h"

#include <algorithm>
#include <cctype>

#include "base/listed.h"
#include "base/suggest.h"
#include "state/host_paths.h"
#include "state/in_place.h"
#include "state/parent_rest.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr std::string_view kFilesFolder = "/files";
constexpr std::string_view kSingleFile = "/file";

/// Another name for a path, and the path.
using PathAliases = std::multimap<std::string, std::string>;

FileBundle project_files_in(const RestoreSource& source) {
  for (const auto& [key, secret] : source.definitions.data)
    if (const auto bundle = bundle_in(secret); bundle && key == bundle_key(bundle->project))
      return *bundle;
  return {};
}

std::string stored_top(const DataTree& tree) {
  return tree.stored.empty() ? "/" + snapshot_path(tree.item) : tree.stored;
}

/// The volumes, folders and files that the snapshot has of the project.
std::set<std::string> top_paths(const RestoreSource& source) {
  std::set<std::string> out;
  for (const PartContents& part : source.parts)
    for (const DataTree& tree : part.user_trees()) out.insert(tree.item.name);
  for (const auto& [path, file] : project_files_in(source).files)
    if (file.kind == ProjectFile::Kind::kFile) out.insert(path);
  return out;
}

/// Without `.` and `..`. Empty if a relative path leaves its beginning.
std::string tidy_path(const std::string& path) {
  if (path.starts_with('/')) return clean_path(path);
  const std::string inner = clean_path("/top/" + path);
  return inner.starts_with("/top/") && clean_path("/other/" + path).starts_with("/other/")
             ? inner.substr(5)
             : "";
}

PathAliases container_paths(const RestoreSource& source, const std::string& project) {
  PathAliases out;
  const auto add = [&](const std::string& service, const std::string& target, std::string path) {
    const std::string inside = clean_path(target);
    out.emplace(inside, path);
    out.emplace(service + ":" + inside, path);
    if (service.starts_with(project + "_"))
      out.emplace(service.substr(project.size() + 1) + ":" + inside, std::move(path));
  };
  for (const auto& [name, service] : source.definitions.services)
    for (const MountSpec& mount : service.spec.mounts)
      if (!mount.source.empty()) add(name, mount.target, tidy_path(mount.source));
  for (const PartContents& part : source.parts)
    for (const SlotVolume& volume : part.anonymous) add(volume.service, volume.target, volume.name);
  return out;
}

/// `db` for the volume `shop_db`, and `data` and `shop/data` for `/srv/shop/data`.
PathAliases short_names(const std::set<std::string>& tops) {
  PathAliases out;
  for (const std::string& top : tops) {
    const char mark = top.starts_with('/') ? '/' : '_';
    for (size_t at = top.find(mark); at != std::string::npos; at = top.find(mark, at + 1))
      out.emplace(top.substr(at + 1), top);
  }
  return out;
}

/// By the longest alias that `typed` begins with.
std::set<std::string> expand_alias(const PathAliases& aliases, const std::string& typed) {
  std::set<std::string> out;
  size_t longest = 1;
  for (const auto& [alias, path] : aliases) {
    if (alias.size() < longest || !path_within(typed, alias)) continue;
    if (std::exchange(longest, alias.size()) < alias.size()) out.clear();
    out.insert(path + typed.substr(alias.size()));
  }
  return out;
}

/// From the folder of each project that is protected in place, and whose data the source has.
std::set<std::string> in_project_folders(const RestoreSource& source, const std::string& typed) {
  std::set<std::string> out;
  if (typed.empty() || typed.starts_with('/')) return out;
  for (const auto& [service_name, service] : source.definitions.services)
    for (const HostUnit& unit = unit_or_empty(service.spec);
         const auto& [name, project] : unit.projects)
      if (!project.folder.empty() && source.has_project(unit, name))
        out.insert(project.folder + "/" + typed);
  return out;
}

/// Gives each path that lies in the rest of a parent folder its name in that.
std::set<std::string> in_rests(const std::set<std::string>& paths,
                               const std::set<std::string>& tops) {
  std::set<std::string> out;
  for (const std::string& path : paths) {
    const std::string* best = nullptr;
    for (const std::string& top : tops)
      if (path_within(path, on_disk(top)) && (!best || on_disk(*best).size() < on_disk(top).size()))
        best = &top;
    const bool in_rest = best != nullptr && on_disk(*best) != *best && on_disk(path) == path;
    out.insert(in_rest ? name_in({StorageItem::Kind::kPath, *best}, path) : path);
  }
  return out;
}

std::string lowered_name(std::string text) {
  for (char& c : text) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return text;
}

}  // namespace

Result<std::string> resolve_path(const RestoreSource& source, const std::string& project,
                                 const std::string& typed, const std::string& cwd, bool or_above) {
  if (typed.size() > kMaxRestorePath || typed.find('\0') != std::string::npos)
    return fail(ErrorCode::kInvalid, "a path can have " + std::to_string(kMaxRestorePath) +
                                         " bytes, none of which is NUL");
  const std::set<std::string> tops = top_paths(source);
  const std::string plain = tidy_path(typed);
  const std::string here = typed.starts_with('/') ? plain : clean_path(cwd + "/" + typed);
  const PathAliases shorts = short_names(tops);
  for (std::set<std::string> meant :
       {std::set{plain}, std::set{here}, expand_alias(container_paths(source, project), plain),
        expand_alias(shorts, plain), in_project_folders(source, plain)}) {
    meant = in_rests(meant, tops);
    std::erase_if(meant, [&](const std::string& path) {
      return std::ranges::none_of(tops, [&](const auto& top) { return path_within(path, top); });
    });
    if (meant.size() == 1) return *meant.begin();
    if (!meant.empty())
      return fail(ErrorCode::kInvalid,
                  typed + " may mean " + listed({meant.begin(), meant.end()}) + ". Name one");
  }
  std::vector<std::string> inside;
  std::ranges::copy_if(tops, std::back_inserter(inside),
                       [&](const std::string& top) { return top.starts_with(here + "/"); });
  if (!inside.empty() && or_above) return here;
  if (!inside.empty())
    return fail(ErrorCode::kInvalid, typed + " is not in the snapshot as a whole, which has " +
                                         listed(inside) + ". Name one of those");
  std::vector<std::string> names(tops.begin(), tops.end());
  for (const auto& [alias, path] : shorts) names.push_back(alias);
  std::string near;
  for (const std::string& path : {plain, here})
    for (size_t end = 0; near.empty() && end < path.size();) {
      end = std::min(path.find('/', end + 1), path.size());
      if (const std::string top = nearest(path.substr(0, end), names); !top.empty())
        near = top + path.substr(end);
    }
  return fail(ErrorCode::kNotFound,
              typed + " is outside the project's data. " +
                  (near.empty() ? "" : "Did you mean " + near + "? ") + "The snapshot has " +
                  (tops.empty() ? "no files" : listed({tops.begin(), tops.end()})));
}

RestoreSource only_path(RestoreSource source, const std::string& path) {
  bool found = false;
  for (PartContents& part : source.parts) {
    part.trees = part.user_trees();
    std::erase_if(part.trees, [&](const DataTree& tree) {
      return tidy_path(path) != path ||
             !(tree.file ? path == tree.item.name : path_within(path, tree.item.name));
    });
    for (DataTree& tree : part.trees) {
      tree.below = path.substr(std::min(path.size(), tree.item.name.size() + 1));
      found = true;
    }
  }
  const FileBundle bundle = project_files_in(source);
  if (const auto file = bundle.files.find(path);
      !found && file != bundle.files.end() && file->second.kind == ProjectFile::Kind::kFile)
    source.parts.front().trees.push_back({.item = {StorageItem::Kind::kPath, path},
                                          .file = true,
                                          .files = 1,
                                          .bytes = static_cast<int64_t>(file->second.text().size()),
                                          .parents = bundle.parents,
                                          .stored = std::string(kFilesFolder) + path});
  return source;
}

bool is_project_file(const DataTree& tree) {
  return path_within(tree.stored, kFilesFolder);
}

std::string location_of(const DataTree& tree) {
  if (tree.file && !is_project_file(tree)) return stored_top(tree).append(kSingleFile);
  return stored_top(tree) + (tree.below.empty() ? "" : "/" + tree.below);
}

std::string path_at(const RestoreSource& source, size_t part, const std::string& location) {
  const PartContents& contents = source.parts.at(part);
  for (const DataTree& tree : contents.trees) {
    const std::string top = stored_top(tree);
    if (is_definition(tree.item) || !path_within(location, top)) continue;
    if (tree.file) return location == location_of(tree) ? tree.item.name : "";
    const auto slot = std::ranges::find(contents.anonymous, tree.item.name, &SlotVolume::name);
    const bool named = slot != contents.anonymous.end() && slot->slot <= 1;
    return (named ? slot->service + ":" + slot->target : on_disk(tree.item.name)) +
           location.substr(top.size());
  }
  return path_within(location, kFilesFolder) ? location.substr(kFilesFolder.size()) : "";
}

std::string plain_path_at(const std::string& location) {
  for (const std::string_view top : {"/volumes/", "/folders", "/files", "/"})
    if (location.starts_with(top)) return location.substr(top.size());
  return location;
}

std::string literal_pattern(std::string_view location) {
  std::string out;
  for (const char c : location) {
    if (std::string_view("\\[]*?").find(c) != std::string_view::npos) out += '\\';
    out += c;
  }
  return out;
}

bool is_exact_name(std::string_view printed) {
  return printed.find("\uFFFD") == std::string_view::npos;
}

void NearPaths::add(const std::string& location) {
  if (path_within(missing_, location)) {
    folder_ = location;
    names_.clear();
  } else if (location.rfind('/') == folder_.size() && location.starts_with(folder_) &&
             names_.size() < kMaxNames) {
    names_.push_back(location.substr(folder_.size() + 1));
  }
}

std::vector<std::string> NearPaths::best() const {
  constexpr size_t kMost = 3;
  constexpr size_t kLeastStem = 3;
  const std::string rest = missing_.substr(std::min(missing_.size(), folder_.size() + 1));
  const std::string wanted = rest.substr(0, rest.find('/'));
  const std::string stem = lowered_name(wanted.substr(0, wanted.find('.', 1)));
  const std::string slip = nearest(wanted, names_);
  std::vector<std::string> out;
  if (!slip.empty()) out.push_back(folder_ + "/" + slip);
  for (const std::string& name : names_)
    if (out.size() < kMost && name != slip && stem.size() >= kLeastStem &&
        lowered_name(name).find(stem) != std::string::npos)
      out.push_back(folder_ + "/" + name);
  return out;
}

}  // namespace kith
