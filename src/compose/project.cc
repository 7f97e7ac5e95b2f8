#include "compose/project.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <map>
#include <span>

#include "compose/env_file.h"
#include "compose/merge.h"
#include "compose/parts.h"
#include "compose/scalars.h"
#include "compose/yaml.h"

namespace kith::compose {
namespace {

namespace fs = std::filesystem;
constexpr size_t kMaxExtends = 16;
constexpr size_t kMaxIncludeDepth = 16;
constexpr size_t kMaxStackName = 50;

// In Compose's order of preference.
constexpr std::array kFileNames = {"compose.yaml", "compose.yml", "docker-compose.yml",
                                   "docker-compose.yaml"};
constexpr std::array kOverrideNames = {"compose.override.yml", "compose.override.yaml",
                                       "docker-compose.override.yml",
                                       "docker-compose.override.yaml"};

/// As Compose makes a project's name of a folder's, or of `name:`.
std::string normalized_name(std::string_view from) {
  std::string out;
  for (const char c : from) {
    const char low = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    if (std::isalnum(static_cast<unsigned char>(low)) != 0 || low == '-' || low == '_') out += low;
  }
  return out.erase(0, out.find_first_not_of("-_"));
}

bool is_stack_name(const std::string& name) {
  const auto plain = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
  return !name.empty() && name.size() <= kMaxStackName && plain(name.front()) &&
         std::ranges::all_of(name, [&](char c) { return plain(c) || c == '-' || c == '_'; });
}

std::string folder_of(const std::string& path) {
  return fs::path(path).parent_path().string();
}

struct File {
  std::string path;  ///< absolute
  std::string name;  ///< for messages
};

/// The project, or one entry of `include`: files that share a folder and variables.
struct FileGroup {
  std::vector<File> files;  ///< the first, and its overrides
  std::string directory;
  std::shared_ptr<const Variables> variables;
};

class ProjectReader {
 public:
  ProjectReader(const StackInput& input, Faults& faults)
      : input_(input),
        faults_(faults),
        variables_(std::make_shared<Variables>(input.environment)) {}

  std::optional<Project> read() {
    FileGroup unit{{}, {}, variables_};
    // The working directory's `.env` is read first, because it may name the files.
    const bool own_env_files = read_named_env_files();
    if (!own_env_files && input_.files.empty()) read_dot_env(start(), *variables_);
    unit.files = find_files();
    if (faults_.any()) return std::nullopt;
    unit.directory =
        input_.project_directory.empty() ? folder_of(unit.files.front().path) : start();
    if (!own_env_files) read_dot_env(unit.directory, *variables_);
    Project project{project_name(unit), {}, variables_, unit.directory};
    variables_->set("COMPOSE_PROJECT_NAME", project.name);
    project.root = read_unit(unit);
    drop_resets(project.root);
    if (!faults_.any() && project.root.kind == Node::Kind::kNull)
      faults_.add({}, unit.files.front().name,
                  "holds no services; a Compose file begins with `services:`");
    if (!faults_.any() && !is_stack_name(project.name))
      faults_.add({}, "",
                  "\"" + project.name +
                      "\" is not a valid stack name. Give one of at most 50 letters, digits, - and "
                      "_ after the files: kith deploy -f compose.yaml NAME");
    return faults_.any() ? std::nullopt : std::optional(std::move(project));
  }

 private:
  [[nodiscard]] std::string from_here(const std::string& path) const {
    return resolved(path, input_.directory, *variables_);
  }
  [[nodiscard]] std::string start() const { return from_here(input_.project_directory); }
  [[nodiscard]] std::string setting(const std::string& name) const {
    const std::string* value = variables_->find(name);
    return value == nullptr ? "" : *value;
  }

  /// Each file is read once, because standard input cannot be read twice.
  const Result<std::string>& text_of(const std::string& path) {
    const auto found = texts_.find(path);
    return (found != texts_.end() ? found : texts_.emplace(path, input_.read(path)).first)->second;
  }

  // Variables

  void read_env_files(const std::vector<std::string>& paths, Variables& variables) {
    Values values;
    for (const std::string& path : paths) {
      const auto& text = text_of(path);
      if (!text) return faults_.add({}, path, "cannot be read: " + text.error().message);
      const auto warnings = parse_env_file(*text, variables, values);
      if (!warnings) return faults_.add({}, "", path + warnings.error().message);
      for (const std::string& warning : *warnings) faults_.warn({}, "", path + warning);
    }
    variables.add(values);
  }

  /// A folder of that name is no fault: it is often a Python environment.
  void read_dot_env(const std::string& folder, Variables& variables) {
    const std::string path = (fs::path(folder) / ".env").string();
    const auto& text = text_of(path);
    if (text || (text.error().code != ErrorCode::kNotFound && text.error().code != kIsFolder))
      read_env_files({path}, variables);
  }

  /// True if no `.env` is to be read.
  bool read_named_env_files() {
    std::vector<std::string> paths = input_.env_files;
    if (paths.empty()) paths = split_list(setting("COMPOSE_ENV_FILES"), ',');
    for (std::string& path : paths) path = from_here(path);
    const std::string disabled = setting("COMPOSE_DISABLE_ENV_FILE");
    read_env_files(paths, *variables_);
    return !paths.empty() || disabled == "1" || normalized_name(disabled) == "true";
  }

  // Files

  std::vector<File> find_files() {
    std::vector<std::string> names = input_.files;
    const std::string separator = setting("COMPOSE_PATH_SEPARATOR") + ":";
    if (names.empty()) names = split_list(setting("COMPOSE_FILE"), separator.front());
    if (names.empty()) return default_files();
    std::vector<File> files;
    for (const std::string& name : names)
      files.push_back({from_here(name), name == "-" ? "stdin" : name});
    return files;
  }

  std::vector<File> default_files() {
    for (fs::path folder = start();; folder = folder.parent_path()) {
      std::vector<File> files;
      add_first_of(kFileNames, folder, files);
      if (!files.empty()) {
        add_first_of(kOverrideNames, folder, files);
        return files;
      }
      if (folder == folder.parent_path()) break;
    }
    faults_.add({}, "kith", "no compose.yaml is here or in a folder above; name a file with -f");
    return {};
  }

  void add_first_of(std::span<const char* const> names, const fs::path& folder,
                    std::vector<File>& files) {
    const size_t before = files.size();
    for (const char* name : names) {
      const std::string path = (folder / name).string();
      if (const auto& text = text_of(path); !text && text.error().code == ErrorCode::kNotFound)
        continue;
      if (files.size() == before)
        files.push_back(file_at(path));
      else
        faults_.warn({}, file_at(path).name, "is not read, because there is " + files.back().name);
    }
  }

  [[nodiscard]] File file_at(const std::string& path) const {
    return {path, fs::path(path).lexically_proximate(input_.directory).string()};
  }

  std::vector<Node> documents(const File& file, const FileGroup& unit, Budget& budget,
                              Faults& faults) {
    auto source = std::make_shared<const Source>(Source{file.name, unit.directory, unit.variables});
    const auto& text = text_of(file.path);
    if (text) return read_yaml(*text, source, budget, faults);
    faults.add({source, 0}, "", "cannot be read: " + text.error().message);
    return {};
  }

  // The name

  /// The files may use the name as a variable, so they are read once for the name alone.
  std::string project_name(const FileGroup& unit) {
    if (!input_.name.empty()) return input_.name;
    if (std::string name = setting("COMPOSE_PROJECT_NAME"); !name.empty()) return name;
    std::string written;
    Budget budget;
    Faults ignored;
    for (const File& file : unit.files)
      for (const Node& document : documents(file, unit, budget, ignored))
        if (const Node* name = document.find("name"); name != nullptr && !name->text.empty())
          written = name->text;
    const std::string name = normalized_name(written);
    if (name.empty()) return normalized_name(fs::path(unit.directory).filename().string());
    // kith 0.1.0 kept capital letters. Another name would give that stack new, empty volumes.
    return name != written && input_.stack_exists && input_.stack_exists(written) ? written : name;
  }

  // Override files and `include`

  Node read_unit(const FileGroup& unit) {
    Node root;
    for (const File& file : unit.files) {
      open_files_.push_back(file.path);
      for (Node& document : documents(file, unit, budget_, faults_)) {
        if (!faults_.any()) include_all(document, unit);
        if (!faults_.any()) extend_all(document, unit);
        merge(root, document, "");
      }
      open_files_.pop_back();
      if (faults_.any()) break;
    }
    return root;
  }

  /// The including file overrides what it includes.
  void include_all(Node& document, const FileGroup& unit) {
    const Node* found = document.find("include");
    if (found == nullptr) return;
    const Node entries = *found;
    document.erase("include");
    for (const Field& entry : Field(&entries, entries.place, "include", faults_).list()) {
      const FileGroup included = unit_of(entry, unit);
      if (faults_.any()) return;
      Node theirs = read_unit(included);
      if (faults_.any()) return;
      theirs.erase("name");
      merge(theirs, document, "");
      theirs.place = document.place;
      document = std::move(theirs);
    }
  }

  FileGroup unit_of(const Field& entry, const FileGroup& outer) {
    const bool map = entry.is(Node::Kind::kMap);
    if (map) entry.only({"path", "project_directory", "env_file"});
    const auto resolve = [&](const std::string& path) {
      return resolved(path, outer.directory, *outer.variables);
    };
    FileGroup unit;
    for (const std::string& name : (map ? entry["path"] : entry).texts()) {
      unit.files.push_back(file_at(resolve(name)));
      check_included(entry, name, unit.files.back());
    }
    if (unit.files.empty()) entry.refuse("names no file; add `path: ...`");
    if (faults_.any()) return unit;
    const auto directory = entry["project_directory"].text();
    unit.directory = directory ? resolve(*directory) : folder_of(unit.files.front().path);
    auto variables = std::make_shared<Variables>(*outer.variables);
    std::vector<std::string> env_files = entry["env_file"].texts();
    for (std::string& path : env_files) path = resolve(path);
    if (env_files.empty()) read_dot_env(unit.directory, *variables);
    read_env_files(env_files, *variables);
    unit.variables = std::move(variables);
    return unit;
  }

  void check_included(const Field& entry, const std::string& name, const File& file) {
    if (is_remote(name))
      entry.refuse("\"" + name + "\" is not a local file; download it, and include the copy");
    else if (std::ranges::find(open_files_, file.path) != open_files_.end())
      entry.refuse(file.name + " includes itself; remove this entry");
    else if (open_files_.size() > kMaxIncludeDepth)
      entry.refuse("files are included more than " + std::to_string(kMaxIncludeDepth) + " deep");
    else if (const auto& text = text_of(file.path); !text)
      entry.refuse(file.path + " cannot be read: " + text.error().message);
  }

  // `extends`

  void extend_all(Node& document, const FileGroup& unit) {
    Node* services = document.find("services");
    if (services == nullptr || services->kind != Node::Kind::kMap) return;
    const Node before = *services;
    for (Member& service : services->members)
      if (!faults_.any()) service.value = extended(service.key, before, unit, kMaxExtends);
  }

  /// The service, merged over all that it extends.
  Node extended(const std::string& key, const Node& services, const FileGroup& unit, size_t left) {
    Node own = *services.find(key);
    const Node* extends = own.find("extends");
    if (extends == nullptr) return own;
    const Field at(extends, extends->place, "services." + key + ".extends", faults_);
    const bool map = at.is(Node::Kind::kMap);
    if (map) at.only({"service", "file"});
    const std::string name = (map ? at["service"] : at).text_or("");
    if (left == 0) {
      at.refuse("services extend each other without an end, or more than " +
                std::to_string(kMaxExtends) + " deep");
      return own;
    }
    const Node* others = at["file"].present() ? services_in(at["file"], unit) : &services;
    if (faults_.any()) return own;
    if (others == nullptr || others->find(name) == nullptr) {
      if (others == &services)
        refuse_undeclared(at, name, "services", keys_in(services));
      else
        at.refuse(absolute(at["file"].text_or(""), at) + " has no service \"" + name + "\"");
      return own;
    }
    Node base = extended(name, *others, unit, left - 1);
    own.erase("extends");
    make_dependencies_optional(base);
    merge(base, own, "services.*");
    base.place = own.place;
    return base;
  }

  /// Null if the file has none.
  const Node* services_in(const Field& file, const FileGroup& unit) {
    const std::string path = absolute(file.text_or(""), file);
    const auto [at, fresh] = extended_files_.try_emplace({path, unit.variables});
    if (fresh)
      for (const Node& document :
           documents(file_at(path), {{}, folder_of(path), unit.variables}, budget_, faults_))
        merge(at->second, document, "");
    return at->second.find("services");
  }

  static std::vector<std::string> keys_in(const Node& map) {
    std::vector<std::string> keys;
    for (const Member& member : map.members) keys.push_back(member.key);
    return keys;
  }

  const StackInput& input_;
  Faults& faults_;
  std::shared_ptr<Variables> variables_;
  Budget budget_;
  std::map<std::string, Result<std::string>> texts_;
  std::map<std::pair<std::string, std::shared_ptr<const Variables>>, Node> extended_files_;
  std::vector<std::string> open_files_;  ///< each includes the next
};

}  // namespace

std::optional<Project> read_project(const StackInput& input, Faults& faults) {
  return ProjectReader(input, faults).read();
}

}  // namespace kith::compose
