#include "copier/restore/linked_trees.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <fstream>

#include "base/path_pattern.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/metadata.h"
#include "copier/tree/root.h"
#include "state/data_jobs.h"

namespace kith::copier {
namespace {

Status change_name(int top, const std::string& path,
                   const std::function<Status(int folder, const std::string& name)>& change) {
  const auto [above, name] = split_path(path);
  const Fd folder = open_beneath(top, above);
  struct stat info {};
  if (!folder || fstat(folder.get(), &info) != 0) return errno_fault("open", "/" + above);
  if (Status changed = at_path(path, change(folder.get(), name)); !changed) return changed;
  const std::array times = {info.st_atim, info.st_mtim};
  return futimens(folder.get(), times.data()) == 0 ? Status{}
                                                   : errno_fault("set the time of", "/" + above);
}

Status copy_folder_metadata(int from, int to) {
  struct stat info {};
  const auto entry =
      fstat(from, &info) == 0 ? read_entry({from}, info) : errno_fault("examine", "a folder");
  return entry ? write_metadata({to}, *entry) : fail(entry.error());
}

/// A folder is made anew, with links to all that is in it.
Status link_all(int from, const std::string& source, int to, const std::string& name) {
  const Fd old = open_folder(from, source);
  if (!old) {
    if (linkat(from, source.c_str(), to, name.c_str(), 0) == 0) return {};
    const auto refused = errno_fault("link", source);
    const Fd file = open_file_beneath(from, source);
    return file ? copy_file(file.get(), to, name) : refused;
  }
  const Fd made = mkdirat(to, name.c_str(), 0700) == 0 ? open_folder(to, name) : Fd();
  if (!made) return errno_fault("create", name);
  const Status linked = each_name(old.get(), [&](const char* inner) {
    return is_work_folder(inner) ? Status{} : link_all(old.get(), inner, made.get(), inner);
  });
  return linked ? copy_folder_metadata(old.get(), made.get()) : linked;
}

bool lies_in_any(std::string path, const std::set<std::string>& paths) {
  while (!path.empty() && !paths.contains(path)) path = split_path(path).first;
  return !path.empty();
}

/// False if the disk has no room for that.
Result<bool> replace_by_copy(int folder, const std::string& name) {
  const std::string draft = std::string(kRestoreFolder) + "-copy";
  const Fd file = open_file(folder, name);
  struct stat info {};
  if (!file || fstat(file.get(), &info) != 0) return errno_fault("open", name);
  unlinkat(folder, draft.c_str(), 0);
  if (usable_bytes(folder) < data_bytes(info)) return false;
  Status done = copy_file(file.get(), folder, draft);
  if (done && fsync(open_file(folder, draft).get()) != 0) done = errno_fault("sync", name);
  if (done && renameat(folder, draft.c_str(), folder, name.c_str()) != 0)
    done = errno_fault("replace", name);
  if (done) return true;
  unlinkat(folder, draft.c_str(), 0);
  return done.error().code == ErrorCode::kTooLarge ? Result<bool>(false) : fail(done.error());
}

bool has_inode(int top, const std::string& path, const struct stat& file) {
  struct stat info {};
  return stat_beneath(top, path, info) && info.st_ino == file.st_ino && info.st_dev == file.st_dev;
}

Status link_open_file(int file, int to, const std::string& path) {
  const std::string draft = std::string(kRestoreFolder) + "-link";
  // The rename would do nothing, and leave the draft.
  if (struct stat info{}; fstat(file, &info) == 0 && has_inode(to, path, info)) return {};
  return change_name(to, path, [&](int folder, const std::string& name) -> Status {
    unlinkat(folder, draft.c_str(), 0);
    if (Status linked = link_file(file, folder, draft); !linked) return linked;
    return renameat(folder, draft.c_str(), folder, name.c_str()) == 0 ? Status{}
                                                                      : errno_fault("link", name);
  });
}

/// In content and metadata. False if either cannot be read.
bool are_equal(int one, int other) {
  struct stat left {};
  struct stat right {};
  if (fstat(one, &left) != 0 || fstat(other, &right) != 0 || !S_ISREG(left.st_mode)) return false;
  if (left.st_ino == right.st_ino && left.st_dev == right.st_dev) return true;
  const auto entry = read_entry({one}, left);
  if (!entry || *entry != read_entry({other}, right).value_or(Entry{})) return false;
  Bytes ours(kMaxOpData);
  Bytes theirs(kMaxOpData);
  for (uint64_t at = 0; at < entry->size; at += ours.size())
    if (!read_at(one, ours, at) || !read_at(other, theirs, at) || ours != theirs) return false;
  return true;
}

/// Takes out of `from` what `to` has too, and moves over what it lacks. Other versions stay.
Status merge_into(int from, int to, const std::string& name) {
  if (is_work_folder(name)) return remove_tree(from, name);
  if (renameat2(from, name.c_str(), to, name.c_str(), RENAME_NOREPLACE) == 0) return {};
  if (const Fd old = open_folder(from, name), fresh = open_folder(to, name); old && fresh) {
    const Status merged = each_name(
        old.get(), [&](const char* inner) { return merge_into(old.get(), fresh.get(), inner); });
    unlinkat(from, name.c_str(), AT_REMOVEDIR);
    return merged;
  }
  struct stat info {};
  const bool same = stat_beneath(from, name, info) &&
                    (has_inode(to, name, info) || are_equal(open_file_beneath(from, name).get(),
                                                            open_file_beneath(to, name).get()));
  return same ? remove_tree(from, name) : Status{};
}

/// Finds a file again under whichever name it still has: open_by_handle_at(2).
class FileHandle {
 public:
  /// Empty if the file system has no handles.
  static std::string text_of(const Name& name) {
    FileHandle out;
    int mount = 0;
    out.head()->handle_bytes = MAX_HANDLE_SZ;
    if (name_to_handle_at(name.parent, name.name.c_str(), out.head(), &mount, 0) != 0) return {};
    return to_hex(ByteView(out.bytes_).first(sizeof(file_handle) + out.head()->handle_bytes));
  }

  /// `disk`: any folder of its file system.
  static Fd open(int disk, const std::string& text) {
    FileHandle in;
    const Bytes bytes = from_hex(text).value_or(Bytes());
    std::copy_n(bytes.begin(), std::min(bytes.size(), in.bytes_.size()), in.bytes_.begin());
    return Fd(open_by_handle_at(disk, in.head(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  }

 private:
  file_handle* head() { return reinterpret_cast<file_handle*>(bytes_.data()); }

  alignas(file_handle) std::array<uint8_t, sizeof(file_handle) + MAX_HANDLE_SZ> bytes_{};
};

/// An entry of `links` is `+INODE:HANDLE PATH` if the path is in `shared`, and else begins with
/// `-`.
Status list_kept(const Swap& swap, const Root& kept, const std::set<std::string>& lost,
                 const std::string& shared, const std::string& links) {
  const auto present = swap.compared_ns != 0 ? open_root(swap.place) : Fd();
  if (!present) return fail(present.error());
  const Fd snapshot = open_folder(AT_FDCWD, swap.download());
  TextList in_use(shared);
  TextList linked(links);
  Status done = Finder(kept).walk([&](const std::string& path, const Name& name) {
    if (!S_ISREG(name.info.st_mode) || name.info.st_nlink == 1) return Status{};
    // An undo can also put a file in use that the snapshot has in another version.
    const bool reused = has_inode(present->get(), path, name.info) && !lies_in_any(path, lost) &&
                        (!swap.undoes || has_inode(snapshot.get(), path, name.info));
    if (reused) in_use.add(path);
    if (!reused || name.info.st_nlink > (swap.undoes ? 3 : 2))
      linked.add((reused ? "+" : "-") + std::to_string(name.info.st_ino) + ":" +
                 FileHandle::text_of(name) + " " + path);
    return Status{};
  });
  if (done) done = linked.commit();
  return done ? in_use.commit() : done;
}

}  // namespace

TextList::TextList(std::string path)
    : path_(std::move(path)), draft_(fopen((path_ + ".new").c_str(), "we"), fclose) {}

void TextList::add(const std::string& text) {
  if (draft_) (void)fwrite(text.c_str(), 1, text.size() + 1, draft_.get());
}

Status TextList::commit() {
  FILE* file = draft_.get();
  if (file == nullptr || fflush(file) != 0 || ferror(file) != 0 || fsync(fileno(file)) != 0)
    return errno_fault("write", path_);
  return move_folder(path_ + ".new", path_);
}

Status each_text(const std::string& path, const std::function<Status(const std::string&)>& each,
                 char end) {
  std::ifstream file(path, std::ios::binary);
  if (!file) return errno_fault("read", path);
  for (std::string text; std::getline(file, text, end);)
    if (Status done = each(text); !done) return done;
  return file.bad() ? errno_fault("read", path) : Status{};
}

bool stat_beneath(int top, const std::string& path, struct stat& info) {
  const auto [above, name] = split_path(path);
  const Fd folder = open_beneath(top, above);
  return folder && fstatat(folder.get(), name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0;
}

Status remove_beneath(int top, const std::string& path) {
  if (struct stat info{}; !stat_beneath(top, path, info) && vanished()) return {};
  return change_name(top, path,
                     [](int folder, const std::string& name) { return remove_tree(folder, name); });
}

Status link_beneath(int from, const std::string& source, int to, const std::string& path) {
  const Fd file = open_file_beneath(from, source);
  return file ? link_open_file(file.get(), to, path) : errno_fault("open", "/" + source);
}

Status link_present(const Swap& swap, const std::set<std::string>& lost) {
  const auto stage = open_root(swap.tree());
  if (!stage) return fail(stage.error());
  const auto present = open_tree(swap.place);
  if (!present || present->only.empty() == swap.file) return {};
  for (const std::string& path : lost) {
    const std::string source = swap.file ? present->only : path;
    struct stat info {};
    if (stat_beneath(stage->get(), path, info) || !stat_beneath(present->fd.get(), source, info))
      continue;
    const Fd above = open_beneath(present->fd.get(), split_path(source).first);
    if (Status linked = change_name(stage->get(), path,
                                    [&](int folder, const std::string& name) {
                                      return link_all(above.get(), split_path(source).second,
                                                      folder, name);
                                    });
        !linked)
      return linked;
  }
  return {};
}

Status link_excluded(const Swap& swap, const std::string& list) {
  std::vector<PathPattern> patterns;
  for (const std::string& text : swap.excluded)
    if (const auto pattern = PathPattern::parse(text)) patterns.push_back(*pattern);
  const Fd stage = open_folder(AT_FDCWD, swap.tree());
  TextList linked(list);
  // It enters only the folders that both trees have.
  const std::function<Status(const std::string&)> search = [&](const std::string& above) {
    const Fd from = open_beneath(open_folder(AT_FDCWD, swap.place).get(), above);
    if (!from || !open_beneath(stage.get(), above)) return Status{};
    return each_name(from.get(), [&](const char* name) -> Status {
      const std::string path = join_path(above, name);
      if (is_work_folder(name) || swap.spares(path)) return {};
      if (std::ranges::none_of(patterns, [&](const PathPattern& one) { return one.covers(path); }))
        return open_folder(from.get(), name) ? search(path) : Status{};
      linked.add(path);
      return change_name(stage.get(), path, [&](int folder, const std::string& last) {
        const Status removed = remove_tree(folder, last);
        return removed ? link_all(from.get(), last, folder, last) : removed;
      });
    });
  };
  const Status done = search(swap.at);
  return done ? linked.commit() : done;
}

Status unlink_excluded(const Swap& swap, const std::string& list) {
  const Fd kept = open_folder(AT_FDCWD, swap.aside);
  const Fd present = open_folder(AT_FDCWD, swap.place);
  if (!kept) return {};
  return each_text(list, [&](const std::string& path) -> Status {
    if (struct stat info{}; !stat_beneath(kept.get(), path, info) && vanished()) return {};
    const Fd to = open_beneath(present.get(), split_path(path).first);
    return change_name(kept.get(), path, [&](int from, const std::string& name) {
      return merge_into(from, to.get(), name);
    });
  });
}

Status separate_kept(const Swap& swap, const std::set<std::string>& lost, const std::string& shared,
                     const std::string& links) {
  const auto kept = open_tree(swap.aside);
  if (!kept) return kept.error().code == ErrorCode::kNotFound ? Status{} : fail(kept.error());
  if (!name_exists(shared))
    if (Status listed = list_kept(swap, *kept, lost, shared, links); !listed) return listed;
  const int top = kept->fd.get();
  const Status removed =
      each_text(shared, [&](const std::string& path) { return remove_beneath(top, path); });
  return removed && syncfs(top) != 0 ? errno_fault("sync", swap.aside) : removed;
}

Status copy_linked_files(const std::string& kept) {
  struct stat info {};
  if (lstat(kept.c_str(), &info) != 0) return vanished() ? Status{} : errno_fault("examine", kept);
  if (!S_ISDIR(info.st_mode)) {
    if (!S_ISREG(info.st_mode) || info.st_nlink == 1) return {};
    const auto above = open_root(parent_of(kept));
    const auto copied =
        above ? replace_by_copy(above->get(), split_path(kept).second) : fail(above.error());
    return copied ? sync_folder(parent_of(kept)) : fail(copied.error());
  }
  const auto root = open_tree(kept);
  if (!root) return fail(root.error());
  struct Linked {
    nlink_t links = 0;
    std::vector<std::string> names = {};
  };
  std::map<ino_t, Linked> files;
  Status done = Finder(*root).walk([&](const std::string& path, const Name& name) {
    if (!S_ISREG(name.info.st_mode) || name.info.st_nlink == 1) return Status{};
    Linked& file = files[name.info.st_ino];
    file.links = name.info.st_nlink;
    file.names.push_back(path);
    if (file.names.size() == file.links) files.erase(name.info.st_ino);
    return Status{};
  });
  const int top = root->fd.get();
  for (const auto& [inode, file] : files) {
    bool copied = false;
    if (done)
      done = change_name(top, file.names.front(), [&](int folder, const std::string& name) {
        const auto outcome = replace_by_copy(folder, name);
        copied = outcome.value_or(false);
        return outcome ? Status{} : fail(outcome.error());
      });
    for (size_t i = 1; done && copied && i < file.names.size(); ++i)
      done = link_beneath(top, file.names.front(), top, file.names[i]);
  }
  return done && !files.empty() && syncfs(top) != 0 ? errno_fault("sync", kept) : done;
}

Status rebuild_replaced(const Swap& swap, const std::string& shared) {
  const bool whole = !swap.returns.empty() && !swap.file;
  Status done = remove_tree(swap.tree());
  if (done && whole) done = link_all(AT_FDCWD, swap.returns, AT_FDCWD, swap.tree());
  const auto tree = done ? private_folder(swap.tree()) : fail(done.error());
  if (!tree) return fail(tree.error());
  if (swap.removes()) return {};
  if (swap.file) return link_all(AT_FDCWD, swap.returns, tree->get(), kSingleName);
  if (!whole) {
    const auto present = open_root(swap.place);
    return present ? copy_folder_metadata(present->get(), tree->get()) : fail(present.error());
  }
  if (!name_exists(swap.download())) return {};
  const auto snapshot = open_root(swap.download());
  if (!snapshot) return fail(snapshot.error());
  return each_text(shared, [&](const std::string& path) {
    return link_beneath(snapshot->get(), path, tree->get(), path);
  });
}

Status rejoin_links(const Swap& swap, const std::string& links) {
  if (!name_exists(links)) return {};
  struct Linked {
    bool reused = false;  ///< the first name then has the snapshot's version
    std::vector<std::string> names = {};
  };
  std::map<std::string, Linked> files;
  const Fd tree = open_folder(AT_FDCWD, swap.tree());
  Status done = each_text(links, [&](const std::string& text) {
    const size_t space = text.find(' ');
    Linked& file = files[text.substr(1, space - 1)];
    file.names.push_back(text.substr(space + 1));
    if (text.starts_with('+') && !std::exchange(file.reused, true))
      std::swap(file.names.front(), file.names.back());
    return Status{};
  });
  for (const auto& [key, file] : files) {
    const std::string& path = file.names.front();
    const Fd first = open_file_beneath(tree.get(), path);
    const Fd original = FileHandle::open(tree.get(), key.substr(key.find(':') + 1));
    if (done && are_equal(original.get(), first.get()))
      done = link_open_file(original.get(), tree.get(), path);
    // A name that there was no room to copy has had the services' writes.
    struct stat written {};
    const bool repairs = file.reused && fstat(original.get(), &written) == 0;
    for (const std::string& other : std::span(file.names).subspan(1))
      if (done && ((repairs && has_inode(tree.get(), other, written)) ||
                   are_equal(first.get(), open_file_beneath(tree.get(), other).get())))
        done = link_beneath(tree.get(), path, tree.get(), other);
  }
  return done;
}

}  // namespace kith::copier
