#include "copier/project/file_sync.h"

#include <algorithm>
#include <set>

#include "base/listed.h"
#include "copier/access.h"
#include "copier/parents.h"
#include "copier/project/file_io.h"
#include "copier/tree/files.h"
#include "state/copies_json.h"
#include "state/storable_text.h"

namespace kith::copier {
namespace {

/// Above this, paths that the project no longer has are forgotten.
constexpr size_t kMaxSeenFiles = 4 * kMaxProjectFiles;
constexpr size_t kMaxFileTrouble = 500;

/// Digests of the version that was last in place. They differ where a file system refuses owners.
struct SeenFile {
  uint64_t published = 0;
  uint64_t found = 0;
  bool writing = false;  ///< a write in place has begun since
  bool operator==(const SeenFile&) const = default;
};
KITH_JSON(SeenFile, published, found, writing)

struct FileMemory {
  std::map<std::string, SeenFile> files;
  std::map<std::string, std::string> mounts;  ///< the mount point that each root was under
  uint64_t forced = 0;
  bool primary = false;   ///< as in FileOrder
  bool acls = false;      ///< the digests cover ACLs
  ParentFolders guarded;  ///< the bundle's parents that the files in place were last closed for
  ParentFolders own;      ///< this host's, without changes that are still to be published
  bool operator==(const FileMemory&) const = default;
};
KITH_JSON(FileMemory, files, mounts, forced, primary, acls, guarded, own)

enum class Standing : uint8_t {
  kCurrent,
  kEdited,    ///< from the cluster's version
  kOutdated,  ///< missing, or as kith last saw it
  kDeleted,   ///< on the primary, whose owner may be about to put something else there
  kConflict,  ///< edited from another version, or never kith's
};

class FileSync {
 public:
  /// Without a readable memory every other file is a conflict, so nothing is overwritten.
  FileSync(const std::string& folder, const NodeId& self, const FileBundle& bundle)
      : self_(self),
        bundle_(bundle),
        roots_(bundle.roots()),
        memory_path_(folder + "/files-" + bundle.project + ".json"),
        memory_(from_json_text<FileMemory>(read_file(memory_path_).value_or(""), "")
                    .value_or(FileMemory{})),
        stored_(memory_),
        joined_(!memory_.files.empty() || bundle.authored_by(self)) {
    for (const std::string& root : roots_)
      if (const Status read = look_at(root); !read) failed(root, read.error());
    reconcile_acls();
    for (const FileTree* tree : {&std::as_const(local_), &bundle_.files})
      for (const auto& [path, file] : *tree)
        if (!faults_.contains(root_of(path))) standings_[path] = judge(path);
    for (const auto& [path, standing] : standings_)
      if (standing == Standing::kConflict && !known(root_of(path))) foreign_.insert(root_of(path));
  }

  [[nodiscard]] FileCheck check() const {
    FileCheck out;
    for (const auto& [path, standing] : standings_) {
      if (standing == Standing::kEdited) out.edited.push_back(path);
      if (standing >= Standing::kOutdated) out.behind.push_back(path);
      if (standing == Standing::kConflict) out.foreign.push_back(path);
      // The command that asks suggests `chmod o-rwx` for the parent. `sync` reports the rest.
      if (const auto open = standing == Standing::kOutdated ? exposure(path) : std::nullopt;
          open && !open->folder.empty() && (open->users() & S_IRWXO) != 0)
        out.exposed.push_back(path);
    }
    std::set<std::string> faults;
    for (const auto& [root, fault] : faults_) {
      faults.insert(fault);
      if (!has_entries(root)) out.behind.push_back(root);
    }
    for (const std::string& path : bundle_.data) {
      const auto real = trusted_path(path);
      if (const Status possible = real ? check_parents(path, bundle_.parents) : fail(real.error());
          !possible)
        faults.insert(possible.error().message);
    }
    out.faults = {faults.begin(), faults.end()};
    return out;
  }

  FileReport sync(bool runs, bool primary) {
    const bool forced = bundle_.forced != 0 && bundle_.forced != memory_.forced &&
                        (joined_ || bundle_.forced == bundle_.version);
    // It may be another project's folder, which even an added `.env` would change.
    if (!joined_ && !forced && !foreign_.empty()) return report(false);
    if (forced && bundle_.forced == bundle_.version) foreign_.clear();
    // A new primary first gets what it lost as a standby.
    if (std::exchange(memory_.primary, primary) && primary && !forced) note_deletions();
    for (const std::string& root : roots_)
      if (const auto open = runs || forced ? std::nullopt : exposure(root))
        faults_.try_emplace(
            root, "other users could read " + root + " there. Run `" + open->command(root) +
                      (open->folder.empty() ? "` where it is in use and deploy it" : "` there") +
                      ", or accept that with `kith deploy --force`");
    std::vector<std::string> due;
    for (const auto& [path, standing] : standings_) {
      if (foreign_.contains(root_of(path)) || faults_.contains(root_of(path))) continue;
      const bool yields = standing == Standing::kConflict && (forced || (runs && mounted(path)));
      // Deletions first, and a folder's after those in it.
      if (yields || standing == Standing::kOutdated)
        due.insert(file_at(bundle_.files, path).absent() ? due.begin() : due.end(), path);
      else if (standing < Standing::kOutdated)
        note_base(path);
    }
    for (const std::string& path : due)
      if (const Status written = update(path, forced); !written)
        failed(root_of(path), written.error());
    if (faults_.empty()) memory_.forced = bundle_.forced;
    follow_parents(forced);
    const ParentFolders changed = changed_parents();
    for (const std::string& root : roots_)
      if (!faults_.contains(root) && !foreign_.contains(root)) {
        memory_.files.try_emplace(root);
        memory_.mounts[root] = mount_above(resolved(root).value_or(root));
      }
    if (const Status saved = save(); !saved)
      for (const std::string& root : roots_) failed(root, saved.error());
    joined_ = !memory_.files.empty();
    FileReport out = report(runs);
    out.parents = changed;
    return out;
  }

 private:
  [[nodiscard]] const std::string& root_of(const std::string& path) const {
    return *root_above(roots_, path);
  }
  [[nodiscard]] bool mounted(const std::string& path) const {
    return root_above(bundle_.mounted, path) != nullptr;
  }
  [[nodiscard]] bool is_source(const std::string& path) const {
    return std::ranges::count(bundle_.mounted, path) != 0;
  }
  [[nodiscard]] SeenFile seen(const std::string& path) const {
    return memory_.files.contains(path) ? memory_.files.at(path) : SeenFile{};
  }
  /// What is there belongs to the project.
  [[nodiscard]] bool known(const std::string& root) const {
    return memory_.files.contains(root) || file_at(bundle_.files, root).author == self_;
  }
  void failed(const std::string& root, const Error& error) {
    faults_.try_emplace(root, error.message);
  }

  Status look_at(const std::string& root) {
    auto tree = read_root(root);
    if (!tree && tree.error().code == ErrorCode::kTooLarge && mounted(root))
      return fail(tree.error().message +
                  ". Run `kith deploy` where the project runs to copy it as data");
    if (!tree) return fail(tree.error());
    // Docker makes a folder for a source that is missing.
    if (tree->size() == 1 && tree->at(root).kind == ProjectFile::Kind::kFolder &&
        file_at(bundle_.files, root).kind != ProjectFile::Kind::kFolder)
      tree->clear();
    if (!tree->empty()) return local_.merge(*tree), Status{};
    if (const auto disk = memory_.mounts.find(root);
        disk != memory_.mounts.end() && !disk->second.empty() && is_bare(disk->second))
      return fail(disk->second + " is no longer mounted there. Mount it, or create a folder in it");
    return check_parents(root, bundle_.parents);
  }

  /// A bundle of 0.3.0 says nothing of ACLs, so each host's stay. They are no edit afterwards.
  void reconcile_acls() {
    for (auto& [path, file] : local_) {
      if (file.acl.empty()) continue;
      ProjectFile plain = file;
      plain.acl.clear();
      const auto digest = [&, &full = file](bool acls) { return (acls ? full : plain).digest(); };
      if (seen(path).found == digest(memory_.acls))
        memory_.files[path].found = digest(bundle_.acls);
      if (!bundle_.acls) own_acls_[path] = std::exchange(file.acl, {});
    }
    memory_.acls = bundle_.acls;
  }

  /// Why creating this root would show it to users who cannot reach it on its source.
  [[nodiscard]] std::optional<Opening> exposure(const std::string& path) const {
    if (!is_new_root(path)) return std::nullopt;
    const std::vector<Opening> all = lasting_openings(path, bundle_.parents, access_to(path));
    return all.empty() ? std::nullopt : std::optional(all.front());
  }
  [[nodiscard]] bool is_new_root(const std::string& path) const {
    return path == root_of(path) && !local_.contains(path) && seen(path).published == 0;
  }
  [[nodiscard]] ParentFolder access_to(const std::string& path) const {
    const ProjectFile& file = file_at(bundle_.files, path);
    const ParentFolder own{file.mode, file.uid, file.gid, false, file.acl};
    return file.kind == ProjectFile::Kind::kFolder ? own : as_folder(own);
  }

  /// The source's private folders that only the root itself can stand in for.
  [[nodiscard]] std::vector<ParentFolder> left_to(const std::string& root) const {
    std::vector<ParentFolder> out;
    for (const Opening& opening : openings(root, bundle_.parents, access_to(root)))
      if (opening.folder.empty()) out.push_back(opening.original);
    return out;
  }

  /// Closes the folders that would show a new root to other users. Returns `left_to`, unless the
  /// user has left the root open.
  [[nodiscard]] std::vector<ParentFolder> keep_private(const std::string& root) const {
    if (is_new_root(root))
      for (const Opening& opening : openings(root, bundle_.parents, access_to(root)))
        close_opening(root, opening);
    std::vector<ParentFolder> out = left_to(root);
    if (const Fd top = local_.contains(root) ? open_project_root(root) : Fd())
      std::erase_if(out,
                    [&](const auto& one) { return strangers_in(access_of(top.get()), one) != 0; });
    return out;
  }

  void close_root(const std::string& root, const std::vector<ParentFolder>& originals,
                  bool logs) const {
    const Fd top = open_project_root(root);
    const bool closed = shut_out_strangers(top.get(), originals, true, access_to(root));
    if (!closed || logs) log_closing(root, root, access_to(root), closed ? 0 : errno);
  }

  /// Closes the files in place once the primary has published other parent folders.
  void follow_parents(bool forced) {
    // Without a record, the primary's own folders are the originals.
    const bool accepted =
        forced || (memory_.guarded.empty() && (memory_.primary || bundle_.forced != 0));
    if (accepted) memory_.guarded = bundle_.parents;
    if (memory_.guarded == bundle_.parents) return;
    // The others may have been opened on purpose since.
    ParentFolders renewed = bundle_.parents;
    for (const auto& [name, folder] : memory_.guarded)
      if (renewed.contains(name) && renewed.at(name) == folder) renewed.erase(name);
    std::vector<std::string> copies;
    for (const std::string& root : roots_) copies.push_back(resolved(root).value_or(root));
    for (const std::string& root : roots_) {
      if (!local_.contains(root) || foreign_.contains(root) ||
          openings(root, renewed, access_to(root)).empty())
        continue;
      close_copies(root, bundle_.parents, copies);
      const std::vector<ParentFolder> left = left_to(root);
      if (left.empty()) continue;
      const bool unedited = file_now(root).digest() == seen(root).found;
      close_root(root, left, true);
      if (unedited) memory_.files[root].found = file_now(root).digest();
    }
    if (faults_.empty()) memory_.guarded = bundle_.parents;
  }

  /// Those that a user has changed while this host was the primary. One that was more open than the
  /// bundle's may have been closed by kith.
  [[nodiscard]] ParentFolders changed_parents() {
    ParentFolders now;
    for (const std::string& root : roots_)
      if (has_entries(root) || local_.contains(root)) now.merge(parents_of(root));
    ParentFolders out;
    for (auto& [name, folder] : now) {
      const ParentFolder open{ACCESSPERMS};
      const ParentFolder& listed = bundle_.parents.contains(name) ? bundle_.parents.at(name) : open;
      folder.mount = listed.mount;
      const auto last = memory_.own.find(name);
      const bool changed = last == memory_.own.end()
                               ? (!memory_.own.empty() || bundle_.authored_by(self_)) &&
                                     strangers_in(listed, folder) != 0
                               : last->second != folder && strangers_in(last->second, listed) == 0;
      if (!memory_.primary || !changed || folder == listed) continue;
      out[name] = std::exchange(folder, last == memory_.own.end() ? listed : last->second);
    }
    memory_.own = std::move(now);
    return out;
  }

  /// Of the roots that were in place and are gone, unless another host has deployed them since.
  void note_deletions() {
    std::set<std::string> renewed;
    for (const auto& [path, file] : bundle_.files)
      if (seen(path).published != file.digest() && file.author != self_)
        renewed.insert(root_of(path));
    for (auto& [path, standing] : standings_)
      if (const std::string& root = root_of(path);
          standing == Standing::kOutdated && !local_.contains(root) && seen(root).published != 0 &&
          !renewed.contains(root))
        standing = Standing::kDeleted;
  }

  [[nodiscard]] Standing judge(const std::string& path) const {
    using enum Standing;
    const ProjectFile& wanted = file_at(bundle_.files, path);
    const ProjectFile& local = file_at(local_, path);
    const SeenFile last = seen(path);
    if (local.digest() == wanted.digest()) return kCurrent;
    // Nobody means to deploy the loss of a mount's source, or of the whole project.
    const bool lost = local_.empty() || (mounted(path) && !local_.contains(root_of(path)));
    if (last.writing || lost) return kOutdated;
    if (known(root_of(path)) && last.published == wanted.digest())
      return local.digest() == last.found ? kCurrent : kEdited;
    // It was edited again before this host heard of its own version.
    if (wanted.author == self_) return kEdited;
    if (local.absent()) return kOutdated;
    // It was published, and this host failed before it could note that.
    if (known(root_of(path)) && std::ranges::count(wanted.history, local.digest()) != 0)
      return kOutdated;
    return local.digest() == last.found || local.same_content(wanted) ? kOutdated : kConflict;
  }

  /// The file is the cluster's version, or an edit of it.
  void note_base(const std::string& path) {
    const uint64_t wanted = file_at(bundle_.files, path).digest();
    if (seen(path).published == wanted && !seen(path).writing) return;
    // Otherwise a power cut could bring the old content back, which would look like an edit.
    sync_project_file(path, file_at(local_, path));
    memory_.files[path] = {wanted, wanted};
  }

  /// Whether the cluster's version descends from all that is in this host's.
  [[nodiscard]] bool superseded(const std::string& path) const {
    const ProjectFile& wanted = file_at(bundle_.files, path);
    const ProjectFile& local = file_at(local_, path);
    // It may be the only copy of a password, and is deleted only because another host lacks it.
    if (wanted.absent() && !mounted(path)) return local.content.empty();
    return local.content.empty() || local.same_content(wanted) ||
           (local.digest() == seen(path).found &&
            std::ranges::count(wanted.history, seen(path).published) != 0);
  }

  /// Without following a link below the root.
  [[nodiscard]] ProjectFile file_now(const std::string& path) const {
    ProjectFile file = file_at(read_root(root_of(path)).value_or(FileTree{}), path);
    if (!bundle_.acls) file.acl.clear();
    return file;
  }

  Status update(const std::string& path, bool forced) {
    const std::string& root = root_of(path);
    const ProjectFile& wanted = file_at(bundle_.files, path);
    const ProjectFile& local = file_at(local_, path);
    if (path == root)
      if (Status made = make_parents(root, bundle_.parents); !made) return made;
    ProjectFile closed = wanted;
    const std::vector<ParentFolder> originals = path == root && !forced && !wanted.absent()
                                                    ? keep_private(root)
                                                    : std::vector<ParentFolder>{};
    if (!originals.empty()) closed.mode &= ~(S_IRWXG | S_IRWXO);
    const auto with_own_acl = [&](ProjectFile file) {
      if (own_acls_.contains(path) && file.kind == local.kind) file.acl = own_acls_.at(path);
      return file;
    };
    if (!superseded(path))
      if (Status kept = keep_project_file(root, path, with_own_acl(local)); !kept) return kept;
    const bool in_place = is_source(path) && local.kind == ProjectFile::Kind::kFile;
    if (in_place) {
      memory_.files[path].writing = true;
      if (Status saved = save(); !saved) return saved;
    }
    // The writes before this one took time.
    if (!local.absent() && file_now(path).digest() != local.digest()) {
      memory_.files[path].writing = false;
      return fail(path + " is being edited there");
    }
    if (Status written = write_project_file(root, path, with_own_acl(closed),
                                            in_place ? Inode::kSame : Inode::kNew);
        !written)
      return written;
    if (!originals.empty()) close_root(root, originals, local.absent());
    const ProjectFile found = file_now(path);
    memory_.files[path] = {wanted.digest(), (found.same_content(wanted) ? found : wanted).digest()};
    standings_[path] = Standing::kCurrent;
    return {};
  }

  Status save() {
    if (memory_.files.size() > kMaxSeenFiles) {
      const auto gone = [&](const auto& one) {
        return !bundle_.files.contains(one.first) && std::ranges::count(roots_, one.first) == 0;
      };
      std::erase_if(memory_.files, gone);
      std::erase_if(memory_.mounts, gone);
    }
    if (memory_ == stored_) return {};
    Status saved = replace_file(memory_path_, json_text(memory_));
    if (saved) stored_ = memory_;
    return saved;
  }

  [[nodiscard]] std::vector<std::string> paths(Standing standing, bool of_mounts) const {
    std::vector<std::string> out;
    for (const auto& [path, own] : standings_)
      if (own == standing && (!joined_ || mounted(path) == of_mounts)) out.push_back(path);
    return out;
  }

  /// Empty if nothing keeps the mounted files, or the others, from being updated.
  [[nodiscard]] std::string hindrance(bool of_mounts) const {
    for (const auto& [root, fault] : faults_)
      if (mounted(root) == of_mounts) return fault;
    if (const std::string gone = listed(paths(Standing::kDeleted, true));
        of_mounts && !gone.empty())
      return "it no longer has " + gone +
             ". Put that back, or run `kith deploy --force` in the project's folder on any host to "
             "get the cluster's version";
    const std::string names = listed(paths(Standing::kConflict, of_mounts));
    if (names.empty()) return {};
    const auto concerned = [&](const std::string& root) {
      return !joined_ || mounted(root) == of_mounts;
    };
    if (std::ranges::any_of(foreign_, concerned))
      return "it has other content in " + names + ". Move that away";
    return "an outdated version of " + names +
           " was edited there. `kith deploy` there shows the difference";
  }

  [[nodiscard]] Result<FileTree> edits() const {
    FileTree out;
    FileBundle next = bundle_;
    for (const std::string& path : paths(Standing::kEdited, true))
      sync_project_file(path, next.files[path] = out[path] = file_at(local_, path));
    if (const Status fits = out.empty() ? Status{} : check_bundle(revise(bundle_, next, self_));
        !fits)
      return fail(fits.error().message + ". Run `kith deploy` there to copy it as data");
    return out;
  }

  [[nodiscard]] FileReport report(bool runs) const {
    FileReport out{{.version = bundle_.version, .joined = joined_, .runs = runs}};
    out.state.ready = std::ranges::all_of(bundle_.files, [&](const auto& one) {
      const auto& [path, file] = one;
      if (!mounted(path)) return true;
      if (foreign_.contains(root_of(path))) return false;
      if (standings_.contains(path)) return joined_ && standings_.at(path) < Standing::kOutdated;
      // It cannot be read, as after it has outgrown the limits.
      return seen(path).published == file.digest() && has_entries(root_of(path));
    });
    std::string trouble = bundle_.mounted.empty() ? "" : hindrance(true);
    const std::string edited = listed(paths(Standing::kEdited, true));
    if (const auto found = edits())
      out.edits = *found;
    else
      trouble = found.error().message;
    if (trouble.empty() && !runs && !edited.empty())
      trouble =
          "an edit of " + edited + " there is not deployed. Run `kith deploy` there, or undo it";
    if (const std::string note = hindrance(false); note != trouble)
      out.state.note = storable_text(note, kMaxFileTrouble);
    out.state.missing = !paths(Standing::kDeleted, true).empty();
    out.state.trouble = storable_text(trouble, kMaxFileTrouble);
    return out;
  }

  const NodeId& self_;
  const FileBundle& bundle_;
  const std::vector<std::string> roots_;
  const std::string memory_path_;
  FileMemory memory_;
  FileMemory stored_;
  bool joined_;
  FileTree local_;
  std::map<std::string, std::string> own_acls_;  ///< left out of `local_`, if the bundle has none
  std::map<std::string, Standing> standings_;    ///< of the paths whose roots could be read
  std::map<std::string, std::string> faults_;    ///< by root
  std::set<std::string> foreign_;                ///< roots that hold something of this host's own
};

}  // namespace

FileReport sync_files(const std::string& folder, const NodeId& self, const FileOrder& order) {
  return FileSync(folder, self, order.bundle).sync(order.runs, order.runs || order.primary);
}

FileCheck check_files(const std::string& folder, const NodeId& self, const FileBundle& bundle) {
  return FileSync(folder, self, bundle).check();
}

}  // namespace kith::copier
