#include "copier/restore/swap.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <set>

#include "base/escape.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/metadata.h"
#include "copier/tree/root.h"
#include "state/data_jobs.h"

namespace kith::copier {
namespace {

Result<Entry> top_entry(const std::string& folder) {
  const auto open = open_root(folder);
  struct stat info {};
  if (!open || fstat(open->get(), &info) != 0) return errno_fault("examine", folder);
  return read_entry({open->get()}, info);
}

Status set_top_entry(const std::string& folder, const Result<Entry>& entry) {
  const auto open = entry ? open_root(folder) : fail(entry.error());
  if (!open) return fail(open.error());
  if (Status written = write_metadata({open->get()}, *entry); !written) return written;
  return sync_folder(folder);
}

/// `source` and `target`: the same two for people.
Status rename_to_vacant(const std::string& from, const std::string& to, const std::string& source,
                        const std::string& target) {
  rmdir(to.c_str());  // Docker makes a folder for a source that is missing
  if (name_exists(to)) return fail(target + " is in the way of " + source + ". Move it away");
  return rename(from.c_str(), to.c_str()) == 0 ? Status{}
                                               : errno_fault("rename " + source + " to", target);
}

Status move_whole(const std::string& from, const std::string& to) {
  if (Status moved = rename_to_vacant(from, to, from, to); !moved) return moved;
  if (Status synced = sync_folder(parent_of(to)); !synced) return synced;
  return sync_folder(parent_of(from));
}

std::string path_of_open(const Fd& folder) {
  return "/proc/self/fd/" + std::to_string(folder.get());
}

/// `folder`: the name of both in the swap's selection.
using FolderVisit = std::function<Status(const Fd& from, const Fd& to, const std::string& folder)>;

/// Visits the two tops, and each folder of `from` that `pieces` divide, which it creates in `to`.
/// Containers may run there, so it follows no link.
Status each_divided(const Swap& swap, const Fd& from, const Fd& to, const std::string& folder,
                    const FolderVisit& visit) {
  std::set<std::string> names;
  for (const auto& [path, replaced] : swap.pieces)
    if (const size_t begin = folder.size() + 1, end = path.find('/', begin);
        path.starts_with(folder + "/") && end != std::string::npos)
      names.insert(path.substr(begin, end - begin));
  for (const std::string& name : names) {
    const Fd source = open_folder(from.get(), name);
    if (!source && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP)) continue;
    const bool made = source && mkdirat(to.get(), name.c_str(), 0700) == 0;
    const Fd target = source ? open_folder(to.get(), name) : Fd();
    if (!target) return errno_fault("open the folder", folder + "/" + name);
    Status done =
        made ? set_top_entry(path_of_open(target), top_entry(path_of_open(source))) : Status{};
    if (done) done = each_divided(swap, source, target, folder + "/" + name, visit);
    if (!done) return done;
  }
  return visit(from, to, folder);
}

Status each_divided(const Swap& swap, const std::string& from, const std::string& to,
                    const FolderVisit& visit) {
  const auto source = open_root(from);
  const auto target = source ? open_root(to) : fail(source.error());
  return target ? each_divided(swap, *source, *target, swap.item.name, visit)
                : fail(target.error());
}

/// kContent: with the owner, mode and time of the folders that are replaced.
enum class Moving : uint8_t { kNames, kContent };

Status move_names(const Swap& swap, const std::string& from, const std::string& to, Moving what) {
  const Selection selection = swap.selection();
  return each_divided(swap, from, to, [&](const Fd& old, const Fd& next, const std::string& top) {
    const auto entry = top_entry(path_of_open(old));
    Status done;
    // A listing may skip names while others leave the folder.
    for (bool any = true; done && std::exchange(any, false);)
      done = each_name(old.get(), [&](const char* name) -> Status {
        const std::string path = top + "/" + name;
        if (is_work_folder(name) || (!swap.pieces.empty() && is_beside_data(name)) ||
            !replaces(selection, path) || divides(selection, path))
          return {};
        any = true;
        const std::string below = path.substr(swap.item.name.size());
        return rename_to_vacant(path_of_open(old) + "/" + name, path_of_open(next) + "/" + name,
                                from + below, to + below);
      });
    if (done && what == Moving::kContent && replaces(selection, top))
      done = set_top_entry(path_of_open(next), entry);
    if (done) done = sync_folder(path_of_open(next));
    return done ? sync_folder(path_of_open(old)) : done;
  });
}

std::string staged_name(const Swap& swap) {
  if (!swap.at.empty()) return swap.tree() + "/" + swap.at;
  return swap.file ? swap.tree() + "/" + kSingleName : swap.tree();
}

std::string aside_name(const Swap& swap) {
  return swap.at.empty() ? swap.aside : swap.aside + "/" + swap.at;
}

bool holds_no_other(int folder, const std::string& name) {
  const auto check = [&](const char* found) {
    return found == name ? Status{} : fail("it has another name");
  };
  return each_name(folder, check).has_value();
}

bool moves_names(const Swap& swap) {
  return swap.at.empty() && (swap.inside || (!swap.pieces.empty() && !swap.aside.empty()));
}

/// Gives `use` the path of what is swapped. Containers own the folders in the item, and may run, so
/// the path leads through a descriptor that was opened without following a link.
Status with_target(const Swap& swap, const std::function<Status(const std::string&)>& use) {
  if (swap.at.empty()) return use(swap.place);
  const auto [above, name] = split_path(swap.at);
  const auto top = open_root(swap.place);
  const Fd folder = top ? open_beneath(top->get(), above) : Fd();
  if (!folder) return errno_fault("open", swap.place + "/" + above);
  return use(path_of_open(folder) + "/" + name);
}

}  // namespace

bool name_exists(const std::string& path) {
  struct stat info {};
  return lstat(path.c_str(), &info) == 0 || errno != ENOENT;
}

Status remove_set_aside(const std::string& path) {
  if (Status removed = remove_tree(path); !removed) return removed;
  if (const std::string above = parent_of(path); is_work_folder(split_path(above).second))
    rmdir(above.c_str());
  return {};
}

Result<std::string> Swap::find_at() const {
  if (below.empty()) return std::string();
  auto folder = open_root(place);
  if (!folder)
    return fail(ErrorCode::kInvalid,
                item.text() + " is missing on this host. Restore all of it, or add --into FOLDER");
  size_t length = below.size();
  for (size_t from = 0, end = 0; (end = below.find('/', from)) != std::string::npos;
       from = end + 1) {
    const bool may_swap = !undoes || end >= at.size();
    *folder = open_folder(folder->get(), below.substr(from, end - from));
    if (!*folder && errno == ENOENT && may_swap) return below.substr(0, std::min(length, end));
    if (!*folder)
      return fail(ErrorCode::kInvalid, escape_controls(item.name + "/" + below.substr(0, end)) +
                                           " is no longer a folder. Restore that path instead");
    const std::string next = below.substr(end + 1, below.find('/', end + 1) - end - 1);
    length = may_swap && removes() && holds_no_other(folder->get(), next) ? std::min(length, end)
                                                                          : below.size();
  }
  return below.substr(0, length);
}

bool Swap::vacant() const {
  return with_target(*this,
                     [](const std::string& target) -> Status {
                       return name_exists(target) ? fail("it is there") : Status{};
                     })
      .has_value();
}

Status Swap::prepare() const {
  if (!moves_names(*this) && (at.empty() || aside.empty())) return {};
  const auto made = private_folder(aside, split_path(at).first);
  if (!made) return fail(made.error());
  if (!at.empty()) return syncfs(made->get()) == 0 ? Status{} : errno_fault("sync", aside);
  const Status set =
      each_divided(*this, place, aside, [](const Fd& from, const Fd& to, const auto&) {
        return set_top_entry(path_of_open(to), top_entry(path_of_open(from)));
      });
  return set ? sync_folder(parent_of(aside)) : set;
}

Status Swap::clear() const {
  if (moves_names(*this)) return move_names(*this, place, aside, Moving::kContent);
  if (aside.empty()) return {};
  return with_target(
      *this, [&](const std::string& target) { return move_whole(target, aside_name(*this)); });
}

Status Swap::fill() const {
  if (moves_names(*this)) return move_names(*this, tree(), place, Moving::kContent);
  if (removes()) return {};
  return with_target(
      *this, [&](const std::string& target) { return move_whole(staged_name(*this), target); });
}

Status Swap::undo_fill() const {
  if (!name_exists(stage)) return fail(stage + " is missing. Mount its disk, or create it");
  if (moves_names(*this)) return move_names(*this, place, tree(), Moving::kNames);
  if (removes() || name_exists(staged_name(*this))) return {};
  const Status moved = with_target(*this, [&](const std::string& target) {
    return name_exists(target) ? move_whole(target, staged_name(*this)) : Status{};
  });
  // A running service may have removed the folder above it.
  return !moved && !at.empty() && moved.error().code == ErrorCode::kNotFound ? Status{} : moved;
}

Status Swap::undo_clear() const {
  if (aside.empty()) return {};
  if (!name_exists(aside))
    return name_exists(stage) ? Status{}
                              : fail(stage + " is missing. Mount its disk, or create it");
  if (moves_names(*this)) {
    if (Status moved = move_names(*this, aside, place, Moving::kContent); !moved) return moved;
    if (!pieces.empty()) return remove_tree(aside);
    rmdir(aside.c_str());
    return {};
  }
  if (name_exists(aside_name(*this)))
    if (Status moved = with_target(
            *this,
            [&](const std::string& target) { return move_whole(aside_name(*this), target); });
        !moved)
      return moved;
  return at.empty() ? Status{} : remove_tree(aside);
}

Status Swap::remove_stage() const {
  return remove_set_aside(stage);
}

}  // namespace kith::copier
