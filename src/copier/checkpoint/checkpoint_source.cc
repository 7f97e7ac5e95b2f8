#include "copier/checkpoint/checkpoint_source.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "base/path_pattern.h"
#include "copier/checkpoint/checkpoint_view.h"
#include "copier/content.h"
#include "copier/parents.h"
#include "copier/sqlite_file.h"
#include "copier/tree/metadata.h"
#include "io/standby_marker.h"
#include "state/host_paths.h"

namespace kith::copier {

Result<std::string> find_source(CopyHost& host, DataTree& tree, const Expectation& expected) {
  const StorageItem& item = tree.item;
  const auto refuse = [&](const std::string& why) {
    return fail(ErrorCode::kInvalid, item.text() + why);
  };
  auto path = host.places.real_path(item);
  if (!path) return path;
  if (item.kind == StorageItem::Kind::kPath) {
    tree.parents = parents_of(item.name);
  } else if (const auto volume = host.engine.volume(item.name)) {
    path = volume->mountpoint;
    tree.labels = volume->labels;
  } else if (volume.error().code != ErrorCode::kNotFound) {
    return fail(volume.error());
  }
  if (expected.primary && host.ledger.find(item).value_or(Copy{}).role == CopyRole::kPrimary) {
    const auto content = open_content(host, item);
    if (!content) return fail(content.error());
    tree.file = !content->root.only.empty();
    tree.live = tree.live && !tree.file;
    return content->path;
  }
  if (is_standby_marker(*path)) return refuse(" is on another host. `kith volume ls` shows which");
  if (Status mounted = check_mounted(item, *path, expected.unmounted); !mounted)
    return fail(mounted.error());
  if (!expected.newer.empty() && host.places.check_unused(item, *path, Readers::kRefuse))
    return refuse(" was last used on " + expected.newer + ", so this host lacks its latest data");
  struct stat info {};
  if (stat(path->c_str(), &info) != 0) {
    if (errno != ENOENT) return errno_fault("examine", *path);
    return expected.exists ? gone(item) : Result<std::string>("");
  }
  if (expected.lost && !has_entries(*path)) return gone(item);
  tree.file = S_ISREG(info.st_mode);
  tree.live = tree.live && !tree.file;
  return tree.file || S_ISDIR(info.st_mode) ? *path : "";
}

std::function<bool(const std::string&)> omission_of(const DataTree& tree) {
  std::vector<PathPattern> patterns;
  for (const std::string& text : tree.excluded)
    if (auto pattern = PathPattern::parse(text)) patterns.push_back(std::move(*pattern));
  if (patterns.empty() || tree.file) return {};
  return [patterns = std::move(patterns)](const std::string& path) {
    return std::ranges::any_of(patterns, [&](const PathPattern& one) { return one.covers(path); });
  };
}

Result<SourceSurvey> survey_source(Root root, const BusyFiles& busy,
                                   const std::vector<std::string>& keys) {
  SourceSurvey out;
  // restic's layout, in which MinIO has a folder for each file.
  const auto is_repository = [&](int parent, const std::string& name) {
    return std::ranges::any_of(keys, [&](const std::string& key) {
      return faccessat(parent, (name + "/keys/" + key).c_str(), F_OK, 0) == 0;
    });
  };
  if (root.only.empty() && is_repository(root.fd.get(), "."))
    return SourceSurvey{.repositories = {""}};
  root.omits = [&out, excluded = std::move(root.omits)](const std::string& path) {
    return (excluded && excluded(path)) ||
           (!out.repositories.empty() && path.starts_with(out.repositories.back() + "/"));
  };
  const auto look_for_layers = [&](const Name& name) {
    if (out.has_layers || S_ISREG(name.info.st_mode)) return;
    out.has_layers =
        marks_layer(read_entry({name.parent, name.name.c_str()}, name.info).value_or(Entry{}));
  };
  if (const auto top = Finder(root).find(""); top && root.only.empty()) look_for_layers(**top);
  const Status walked = Finder(root).walk([&](const std::string& path, const Name& name) {
    look_for_layers(name);
    ++out.names;
    if (!S_ISDIR(name.info.st_mode))
      ++out.files;
    else if (is_repository(name.parent, name.name))
      out.repositories.push_back(path);
    if (!S_ISREG(name.info.st_mode)) return Status{};
    const int64_t bytes = data_bytes(name.info);
    const int64_t share = bytes / static_cast<int64_t>(std::max<nlink_t>(name.info.st_nlink, 1));
    out.bytes += share;
    if (!busy.must_copy(stamp_of(name.info), bytes)) return Status{};
    out.needed_bytes += share;
    if (bytes > out.largest_needed.first) out.largest_needed = {bytes, path};
    return Status{};
  });
  return walked ? Result<SourceSurvey>(std::move(out)) : fail(walked.error());
}

std::vector<std::string> databases_without_log(const std::vector<Engine::Container>& running,
                                               const DataTree& tree) {
  const auto omits = omission_of(tree);
  std::set<std::string> out;
  for (const Engine::Container& container : running)
    for (const StorageItem& mount : container.writes) {
      if (is_volume(mount) || !path_within(mount.name, tree.item.name) ||
          (omits && omits(mount.name.substr(tree.item.name.size()))))
        continue;
      if (std::ranges::count(container.writes, mount.name + "-wal", &StorageItem::name) == 0 &&
          is_sqlite_with_wal(mount.name))
        out.insert(mount.name);
    }
  return {out.begin(), out.end()};
}

}  // namespace kith::copier
