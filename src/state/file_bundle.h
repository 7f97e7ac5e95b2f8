#pragma once

// A protected project's files, as the cluster keeps them: src/copier/project/README.md.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/result.h"

namespace kith {

struct DataDoc;

// Of one project. Encoded, they must fit a secret.
constexpr size_t kMaxProjectBytes = 256'000;
constexpr size_t kMaxProjectFiles = 256;

/// A folder above a project file or a copy, on the host that those come from.
struct ParentFolder {
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  bool mount = false;    ///< it is a mount point
  std::string acl = {};  ///< as in ProjectFile
  /// Of a private folder: the user IDs in each group that it names, on its host. See
  /// `copier::with_members`.
  std::map<uint32_t, std::vector<uint32_t>> members = {};
  bool operator==(const ParentFolder&) const = default;
};
/// By path. `PATH/..` stands for the private folders that links hide above PATH.
using ParentFolders = std::map<std::string, ParentFolder>;

struct ProjectFile {
  enum class Kind : uint8_t { kAbsent, kFile, kFolder, kLink };
  Kind kind = Kind::kAbsent;
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  std::string content = {};            ///< in base64; of a link, its target
  NodeId author = {};                  ///< that published this version
  std::vector<uint64_t> history = {};  ///< digests of the versions before, the newest first
  std::string acl = {};                ///< its ACLs as extended attributes, in base64
  bool operator==(const ProjectFile&) const = default;

  [[nodiscard]] bool absent() const { return kind == Kind::kAbsent; }
  /// Of kind, mode, owner, ACLs and content; 0 if it is absent. It reveals a guessed password.
  [[nodiscard]] uint64_t digest() const;
  [[nodiscard]] bool same_content(const ProjectFile& other) const {
    return kind == other.kind && content == other.content;
  }
  /// The decoded content.
  [[nodiscard]] std::string text() const;
};
/// By absolute path.
using FileTree = std::map<std::string, ProjectFile>;

/// An absent one if the tree has no such path.
[[nodiscard]] const ProjectFile& file_at(const FileTree& tree, const std::string& path);
[[nodiscard]] size_t content_bytes(const FileTree& tree);
/// The outermost of `roots` that is `path` or holds it; null if there is none.
[[nodiscard]] const std::string* root_above(const std::vector<std::string>& roots,
                                            std::string_view path);

struct FileBundle {
  std::string project;
  uint64_t version = 0;                    ///< random; 0: it is not published
  uint64_t forced = 0;                     ///< the last version that `--force` published
  std::vector<std::string> read = {};      ///< the files that only `kith deploy` reads
  std::vector<std::string> mounted = {};   ///< the bind sources that are configuration
  std::vector<std::string> data = {};      ///< the other bind sources, so that they stay data
  std::vector<std::string> excluded = {};  ///< where no standby marker may stay
  ParentFolders parents = {};
  FileTree files = {};
  bool acls = false;  ///< `files` have their ACLs. 0.3.0 drops those, and this.
  bool operator==(const FileBundle&) const = default;

  /// `read` and `mounted`, without those that lie in a mounted folder.
  [[nodiscard]] std::vector<std::string> roots() const;
  [[nodiscard]] bool authored_by(const NodeId& node) const;
};

/// What a host has of a project's files.
struct ProjectFilesState {
  uint64_t version = 0;      ///< that the rest is about
  bool joined = false;       ///< it has had the files, and follows them from then on
  bool runs = false;         ///< see FileOrder
  bool ready = false;        ///< no mounted file is missing, outdated or foreign
  std::string trouble = {};  ///< why its mounted files differ from the cluster's, with the fix
  std::string note = {};     ///< the same of the other files
  bool missing = false;      ///< files were deleted on the primary, and stay so
  bool operator==(const ProjectFilesState&) const = default;
};

/// Tells a copier to keep the files in place.
struct FileOrder {
  FileBundle bundle;
  bool runs = false;     ///< this host runs the project, or is about to
  bool primary = false;  ///< also while the project is stopped
  bool operator==(const FileOrder&) const = default;
};

struct FileReport {
  ProjectFilesState state;
  FileTree edits = {};         ///< of mounted files where the project runs, to be published
  ParentFolders parents = {};  ///< those that have changed on the primary, to be published
  bool operator==(const FileReport&) const = default;
};

/// How a host's files compare with a bundle.
struct FileCheck {
  uint64_t id = 0;                        ///< of the question
  std::vector<std::string> edited = {};   ///< from the bundle's version
  std::vector<std::string> behind = {};   ///< neither the bundle's version nor an edit of it
  std::vector<std::string> foreign = {};  ///< those of them that kith may not overwrite
  std::vector<std::string> faults = {};   ///< why files or copies cannot be put there
  std::vector<std::string> exposed = {};  ///< private on their source, and would not be there
};

/// Fails for a path that is not plain and absolute, and with kTooLarge above a limit.
[[nodiscard]] Status check_bundle(const FileBundle& bundle);
/// `next` with the authors, histories and deletions that lead to it from `before`.
[[nodiscard]] FileBundle revise(const FileBundle& before, FileBundle next, const NodeId& author);

[[nodiscard]] std::string to_json(const FileBundle& bundle);
[[nodiscard]] std::string to_json(const FileCheck& check);
[[nodiscard]] Result<FileCheck> file_check_from_json(std::string_view json);
/// It has passed `check_bundle`.
[[nodiscard]] Result<FileBundle> bundle_from_json(std::string_view json);

/// Before the project's name: the secret that holds its bundle.
constexpr std::string_view kBundlePrefix = "kith-files-";
constexpr const char* kBundleLabel = "io.kith.project-files";
[[nodiscard]] std::string bundle_key(std::string_view project);
[[nodiscard]] Result<FileBundle> bundle_in(const DataDoc& secret);

}  // namespace kith
