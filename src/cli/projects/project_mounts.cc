#include "cli/projects/project_mounts.h"

#include <algorithm>
#include <array>

#include "base/json.h"
#include "copier/parents.h"
#include "copier/project/file_io.h"
#include "copier/tree/files.h"
#include "state/host_paths.h"

namespace kith {
namespace {

// Of one new mount. All new mounts together leave half of a project's limits for growth.
constexpr size_t kMaxConfigBytes = 100'000;
constexpr size_t kMaxConfigFiles = 64;

/// Not `.json`, `.xml` or `.txt`, in which applications also keep their state.
constexpr auto kConfigEndings = std::to_array<std::string_view>(
    {".cfg", ".cnf", ".conf", ".config", ".env", ".hcl", ".ini", ".php", ".properties", ".sh",
     ".sql", ".template", ".toml", ".yaml", ".yml", "/Caddyfile", "/Corefile"});

/// Compose reads these wherever it finds them.
constexpr auto kDefaultFiles = std::to_array<std::string_view>(
    {"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml",
     "compose.override.yaml", "compose.override.yml", "docker-compose.override.yaml",
     "docker-compose.override.yml"});

struct BindUse {
  bool written = false;
  bool only_deployed = true;  ///< the Compose file no longer has it
  bool copied = false;        ///< by the label io.kith.volume-binds
};
using BindUses = std::map<std::string, BindUse>;

void add_bind_uses(const Json& spec, bool deployed, BindUses& uses) {
  const std::string copied = text_of(&field(spec, {"Labels", "io.kith.volume-binds"})) + ",";
  for (const Json& mount : field(spec, {"TaskTemplate", "ContainerSpec", "Mounts"})) {
    const std::string source =
        text_at(mount, "Type") == "bind"
            ? text_at(mount, "Source")
            : text_of(&field(mount, {"VolumeOptions", "DriverConfig", "Options", "device"}));
    const std::string path = clean_path(source);
    if (!source.starts_with('/') || source.starts_with("//") || path.empty()) continue;
    BindUse& use = uses[path];
    use.written = use.written || field(mount, {"ReadOnly"}) != true;
    use.only_deployed = use.only_deployed && deployed;
    for (const std::string& name : {path, text_at(mount, "Target")})
      use.copied = use.copied || copied.find(copier::split_path(name).second + ",") != copied.npos;
  }
}

bool looks_like_configuration(const std::string& path, bool written, const FileTree& tree) {
  const size_t bytes = content_bytes(tree);
  if (tree.empty() || bytes > kMaxConfigBytes || tree.size() > kMaxConfigFiles) return false;
  const bool text = bytes != 0 && std::ranges::none_of(tree, [](const auto& one) {
                      return one.second.text().find('\0') != std::string::npos;
                    });
  if (tree.at(path).kind == ProjectFile::Kind::kFolder) {
    const auto folder = copier::open_root(path);
    return text && !written && folder &&
           copier::file_system_of(folder->get()) != copier::FileSystem::kNetwork;
  }
  const auto ends_it = [&](std::string_view ending) { return path.ends_with(ending); };
  return !written || (text && std::ranges::any_of(kConfigEndings, ends_it));
}

class Gatherer {
 public:
  Gatherer(const compose::Stack& stack, const Protection& setting, const FileBundle& before,
           const Json& deployed)
      : stack_(stack), before_(before), coverage_{.excluded = setting.excluded}, out_{stack.name} {
    for (const compose::StackService& service : stack.services)
      add_bind_uses(service.spec, false, binds_);
    for (const Json& service : deployed) {
      const Json& spec = field(service, {"Spec"});
      add_bind_uses(spec, true,
                    field(spec, {"Labels", kStackNameLabel}) == stack.name ? binds_ : others_);
    }
    for (BindUses* uses : {&binds_, &others_})
      std::erase_if(*uses, [&](const auto& one) {
        return coverage_.role_of(one.first, one.second.written) != MountRole::kData;
      });
    for (const std::string& name : setting.excluded)
      if (!clean_path(name).empty())
        out_.excluded.push_back(name.starts_with('/') ? clean_path(name) : name);
  }

  Result<FileBundle> run() {
    for (const std::string& path : stack_.read_files)
      if (const auto tree = copier::read_root(clean_path(path))) count(*tree);
    std::map<std::string, FileTree> configuration;
    for (const bool known : {true, false})
      for (const auto& [path, use] : binds_) {
        if (known != (std::ranges::count(before_.mounted, path) != 0)) continue;
        if (auto tree = known ? known_mount(path, use) : new_mount(path, use))
          count(configuration[path] = std::move(*tree));
        else
          out_.data.push_back(path);
      }
    // A folder comes before the paths in it.
    for (auto& [path, tree] : configuration) {
      const auto inside = [&, &folder = path](const std::string& other) {
        return path_within(other, folder);
      };
      const bool data = is_copied(path) || std::ranges::any_of(out_.data, inside) ||
                        std::ranges::any_of(out_.excluded, inside);
      (data ? out_.data : out_.mounted).push_back(path);
      if (!data) out_.files.merge(tree);
    }
    std::ranges::sort(out_.data);
    if (Status read = add_read_files(); !read) return fail(read.error());
    add_parents();
    out_.acls = true;
    if (Status fits = check_bundle(out_); !fits) return fail(fits.error());
    return std::move(out_);
  }

 private:
  void count(const FileTree& tree) { bytes_ += content_bytes(tree), files_ += tree.size(); }
  [[nodiscard]] bool fits(const FileTree& tree, size_t share) const {
    return bytes_ + content_bytes(tree) <= kMaxProjectBytes / share &&
           files_ + tree.size() <= kMaxProjectFiles / share;
  }

  [[nodiscard]] bool is_copied(const std::string& path) const {
    return root_above(out_.data, path) != nullptr;
  }

  [[nodiscard]] FileTree published(const std::string& root) const {
    FileTree tree = before_.files;
    std::erase_if(tree, [&](const auto& one) {
      return !path_within(one.first, root) || one.second.absent();
    });
    return tree;
  }

  /// Nothing: it has become data.
  [[nodiscard]] std::optional<FileTree> known_mount(const std::string& path,
                                                    const BindUse& use) const {
    const auto tree = copier::read_root(path);
    const bool folder = file_at(before_.files, path).kind == ProjectFile::Kind::kFolder;
    if ((folder && use.written) ||
        (tree ? !fits(*tree, 1) : tree.error().code == ErrorCode::kTooLarge))
      return std::nullopt;
    // This user may not read it, or this host has lost it.
    const bool lacks =
        !tree || tree->empty() ||
        (tree->size() == 1 && !folder && tree->at(path).kind == ProjectFile::Kind::kFolder);
    return lacks ? published(path) : *tree;
  }

  /// Nothing: it is data.
  [[nodiscard]] std::optional<FileTree> new_mount(const std::string& path,
                                                  const BindUse& use) const {
    const auto written_by_others = [&](const auto& other) {
      return other.second.written &&
             (path_within(path, other.first) || path_within(other.first, path));
    };
    if (use.copied || std::ranges::count(before_.data, path) != 0 ||
        (use.only_deployed && before_.version != 0) ||
        std::ranges::any_of(others_, written_by_others))
      return std::nullopt;
    auto tree = copier::read_root(path);
    if (tree && fits(*tree, 2) && looks_like_configuration(path, use.written, *tree) &&
        check_bundle({.project = out_.project, .mounted = {path}, .files = *tree}))
      return std::move(*tree);
    return std::nullopt;
  }

  /// The files that would change a deploy on a host that has them. The bundle lists their absence.
  [[nodiscard]] std::set<std::string> implied_files(const std::set<std::string>& used) const {
    std::set<std::string> out;
    for (const std::string_view name : kDefaultFiles)
      out.insert(copier::join_path(stack_.directory, name));
    if (std::ranges::find_first_of(out, used) == out.end()) out.clear();
    out.insert(clean_path(stack_.directory + "/.env"));
    return out;
  }

  /// Those of earlier deploys stay, or a host would keep a `compose.override.yaml` that is deleted.
  Status add_read_files() {
    std::set<std::string> used;
    for (const std::string& path : stack_.read_files) used.insert(clean_path(path));
    std::set<std::string> paths = used;
    paths.insert(before_.read.begin(), before_.read.end());
    const std::set<std::string> implied = implied_files(used);
    paths.insert(implied.begin(), implied.end());
    for (const std::string& path : paths) {
      if (is_copied(path) || coverage_.role_of(path, false) != MountRole::kData) continue;
      auto tree = copier::read_root(path);
      if (!tree && used.contains(path))
        return fail(tree.error().message +
                    ". Copy it to the other hosts yourself, and run `kith protect --exclude " +
                    path + "`");
      if (!before_.files.contains(path) && !(tree && tree->empty() ? implied : used).contains(path))
        continue;
      out_.read.push_back(path);
      out_.files.merge(tree ? std::move(*tree) : published(path));
    }
    return {};
  }

  /// As on the host that first had each. The primary publishes later changes by itself.
  void add_parents() {
    for (const auto* paths : {&out_.read, &out_.mounted, &out_.data})
      for (const std::string& path : *paths) {
        out_.parents.merge(copier::parents_of(path));
        for (const auto& [folder, like] : before_.parents)
          if (path_within(path, folder) || folder == path + "/..") out_.parents[folder] = like;
      }
  }

  const compose::Stack& stack_;
  const FileBundle& before_;
  const Coverage coverage_;
  BindUses binds_;
  BindUses others_;  ///< of other stacks
  FileBundle out_;
  size_t bytes_ = 0;
  size_t files_ = 0;
};

}  // namespace

Result<FileBundle> gather_files(const compose::Stack& stack, const Protection& setting,
                                const FileBundle& before, const Json& deployed) {
  return Gatherer(stack, setting, before, deployed).run();
}

}  // namespace kith
