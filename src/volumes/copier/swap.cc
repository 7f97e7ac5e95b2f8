#include "volumes/copier/swap.h"

#include <unistd.h>

#include <cstdio>

#include "state/data_jobs.h"
#include "volumes/tree/file_moves.h"
#include "volumes/tree/metadata.h"
#include "volumes/tree/root.h"

namespace kith::volumes {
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

Status rename_to_vacant(const std::string& from, const std::string& to) {
  rmdir(to.c_str());  // Docker makes a folder for a source that is missing
  if (name_exists(to)) return fail(to + " is in the way of " + from + ". Move it away");
  return rename(from.c_str(), to.c_str()) == 0 ? Status{}
                                               : errno_fault("rename " + from + " to", to);
}

Status move_whole(const std::string& from, const std::string& to) {
  if (Status moved = rename_to_vacant(from, to); !moved) return moved;
  if (Status synced = sync_folder(parent_of(to)); !synced) return synced;
  return sync_folder(parent_of(from));
}

Status move_names(const std::string& from, const std::string& to) {
  const auto source = open_root(from);
  if (!source) return fail(source.error());
  // A listing may skip names while others leave the folder.
  for (bool any = true; std::exchange(any, false);) {
    const auto move = [&](const char* name) -> Status {
      if (is_work_folder(name)) return {};
      any = true;
      return rename_to_vacant(from + "/" + name, to + "/" + name);
    };
    if (Status moved = each_name(source->get(), move); !moved) return moved;
  }
  if (Status synced = sync_folder(to); !synced) return synced;
  return sync_folder(from);
}

/// With the owner, mode and time of the top folder.
Status move_content(const std::string& from, const std::string& to) {
  const auto entry = top_entry(from);
  if (Status moved = move_names(from, to); !moved) return moved;
  return set_top_entry(to, entry);
}

std::string staged_name(const Swap& swap) {
  return swap.file ? swap.tree() + "/" + kSingleName : swap.tree();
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

Status Swap::prepare() const {
  if (!inside) return {};
  if (const auto made = private_folder(aside); !made) return fail(made.error());
  if (Status set = set_top_entry(aside, top_entry(place)); !set) return set;
  return sync_folder(parent_of(aside));
}

Status Swap::clear() const {
  if (inside) return move_content(place, aside);
  return aside.empty() ? Status{} : move_whole(place, aside);
}

Status Swap::fill() const {
  return inside ? move_content(tree(), place) : move_whole(staged_name(*this), place);
}

Status Swap::undo_fill() const {
  if (!name_exists(stage)) return fail(stage + " is missing. Mount its disk, or create it");
  if (inside) return move_names(place, tree());
  if (name_exists(staged_name(*this)) || !name_exists(place)) return {};
  return move_whole(place, staged_name(*this));
}

Status Swap::undo_clear() const {
  if (aside.empty()) return {};
  if (!name_exists(aside))
    return name_exists(stage) ? Status{}
                              : fail(stage + " is missing. Mount its disk, or create it");
  if (!inside) return move_whole(aside, place);
  if (Status moved = move_content(aside, place); !moved) return moved;
  rmdir(aside.c_str());
  return {};
}

Status Swap::remove_stage() const {
  return remove_set_aside(stage);
}

}  // namespace kith::volumes
