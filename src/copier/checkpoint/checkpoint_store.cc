#include "copier/checkpoint/checkpoint_store.h"

#include <algorithm>
#include <filesystem>

#include "copier/checkpoint/checkpoint_view.h"

namespace kith::copier {
namespace {

/// 0.3.0 would take stubs for files. It deletes the entries whose names it does not know.
constexpr std::string_view kEntryFormat = "-2";

Status each_checkpoint(const CopyHost& host,
                       const std::function<Status(const std::string& name)>& visit) {
  const auto all = open_root(host.places.folder());
  if (!all) return fail(all.error());
  return each_name(all->get(), [&](std::string_view found) {
    return found.starts_with(kCheckpointPrefix)
               ? visit(std::string(found.substr(kCheckpointPrefix.size())))
               : Status{};
  });
}

Status remove_entries_if(const std::string& folder,
                         const std::function<bool(const std::string& entry)>& unwanted) {
  const auto open = open_root(folder);
  if (!open) return open.error().code == ErrorCode::kNotFound ? Status{} : fail(open.error());
  return each_name(open->get(), [&](const char* name) {
    const std::string entry = folder + "/" + name;
    return unwanted(entry) ? remove_entry(entry) : Status{};
  });
}

}  // namespace

std::string checkpoint_folder(const CopyHost& host, const std::string& name) {
  return host.places.folder() + "/" + std::string(kCheckpointPrefix) + name;
}

std::string checkpoint_entry(const std::string& folder, const DataTree& tree) {
  return folder + "/" + std::to_string(tree.item.hash()) + (tree.file ? "f" : "") +
         std::string(kEntryFormat);
}

std::string folder_of_entry(const std::string& entry) {
  std::error_code none;
  const std::string target = std::filesystem::read_symlink(entry, none);
  return split_path(target).second.starts_with(kCheckpointMark) ? target : entry;
}

ItemLocks::Hold hold_checkpoint(CopyHost& host, const std::string& name, Session* session) {
  return host.locks.hold({{StorageItem::Kind::kPath, checkpoint_folder(host, name)}}, session);
}

Status remove_entry(const std::string& entry) {
  if (Status removed = remove_tree(folder_of_entry(entry)); !removed) return removed;
  return remove_tree(entry);
}

Status remove_entries(const std::string& folder, const std::set<std::string>& except) {
  if (Status removed = remove_views(views_folder(folder)); !removed) return removed;
  return remove_entries_if(folder,
                           [&](const std::string& entry) { return !except.contains(entry); });
}

Status drop_checkpoints(CopyHost& host, const std::vector<std::string>& except) {
  free_old_checkpoints(host);
  return each_checkpoint(host, [&](const std::string& name) -> Status {
    if (std::ranges::count(except, name) != 0) return {};
    const ItemLocks::Hold hold = hold_checkpoint(host, name, nullptr);
    if (Status removed = remove_entries(checkpoint_folder(host, name), {}); !removed)
      return removed;
    return remove_tree(checkpoint_folder(host, name));
  });
}

void unmount_checkpoints(const CopyHost& host) {
  (void)each_checkpoint(host, [&](const std::string& name) {
    return (void)remove_views(views_folder(checkpoint_folder(host, name))), Status{};
  });
}

void free_old_checkpoints(CopyHost& host) {
  const ItemLocks::Hold alone = hold_checkpoint(host, "", nullptr);
  (void)each_checkpoint(host, [&](const std::string& name) {
    const std::string folder = checkpoint_folder(host, name);
    (void)remove_entries_if(folder, [&](const std::string& entry) {
      return !entry.ends_with(kEntryFormat) && entry != views_folder(folder);
    });
    return Status{};
  });
}

}  // namespace kith::copier
