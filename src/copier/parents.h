#pragma once

// The folders and mounts above a copy or a project file.

#include <sys/stat.h>

#include <optional>
#include <string>
#include <vector>

#include "copier/trusted_path.h"
#include "state/file_bundle.h"
#include "state/storage.h"

namespace kith::copier {

// These take paths without links.
[[nodiscard]] bool is_mounted(const std::string& point);
/// The mount point that the path is under; empty for `/`.
[[nodiscard]] std::string mount_above(const std::string& path);
/// Nothing is mounted there, and it is empty or missing.
[[nodiscard]] bool is_bare(const std::string& point);
/// Fails if /etc/fstab has a disk for the path that is not mounted.
[[nodiscard]] Status check_fstab(const std::string& path);

[[nodiscard]] ParentFolders parents_of(const std::string& path);
/// With `tops`, `PATH/.` stands for an item that itself keeps other users out.
[[nodiscard]] ParentFolders parents_of(const std::vector<StorageItem>& items, bool tops);
/// Whether a folder that really holds `path` keeps anybody out.
[[nodiscard]] bool has_private_parent(const std::string& path);

/// Fails if the folder for `path` seems to be on a disk that is not mounted.
[[nodiscard]] Status check_parents(const std::string& path, const ParentFolders& source);
/// Creates the missing folders above `path` as `source` has them. If only the source's outer
/// folders keep other users out, the first new one does, or else one of `close_parents`. Durable
/// when it returns.
[[nodiscard]] Status make_parents(const std::string& path, const ParentFolders& source);
/// If `path` is exposed, closes a folder above it in which this host has no files of its own.
void close_parents(const std::string& path, const ParentFolders& source);
/// For an exposed `path` that is in its place already: closes a folder that has only `copies`,
/// which are paths without links, or else that of each opening.
void close_copies(const std::string& path, const ParentFolders& source,
                  const std::vector<std::string>& copies);
/// Before the parent of `path` gets the access `next`: closes the folders further out that then
/// have to stand in for the source's. Returns those that only the parent itself can stand in for.
[[nodiscard]] std::vector<ParentFolder> close_ahead(const std::string& path,
                                                    const ParentFolders& source,
                                                    const ParentFolder& next);

/// Stands for all the folders above `path` whose modes keep other users out on the source.
[[nodiscard]] std::optional<ParentFolder> guard_of(const std::string& path,
                                                   const ParentFolders& source);
/// A folder or file that keeps out whom `guard` does, and stays open to its owner and its group.
[[nodiscard]] ParentFolder closed_like(ParentFolder folder, const ParentFolder& guard);

/// Those whom the folders keep out that really hold `path` on this host: S_IRWXO for other users,
/// and S_IRWXG for the group.
[[nodiscard]] mode_t shut_out_here(const std::string& path);
/// Whether one of those folders stands in for `original`.
[[nodiscard]] bool is_guarded(const std::string& path, const ParentFolder& original);

/// A private folder of the source that nothing on this host stands in for.
struct Opening {
  ParentFolder original;
  /// The one to close, without links. Empty: all that could be are shared ones like /srv, so only
  /// the data itself is left.
  std::string folder;
  ParentFolder access = {S_IRWXU | S_IROTH | S_IXOTH | S_IRGRP | S_IXGRP};  ///< of that one now

  /// As from `strangers_in`.
  [[nodiscard]] mode_t users() const;
  /// The command that closes it. `path`: of the data.
  [[nodiscard]] std::string command(const std::string& path) const;
};
/// Lists what lets users reach `path` on this host, and not on the source; the innermost first.
/// `top`: the data's own access, if it is known.
[[nodiscard]] std::vector<Opening> openings(const std::string& path, const ParentFolders& source,
                                            std::optional<ParentFolder> top = std::nullopt);
/// Those that `make_parents` would leave.
[[nodiscard]] std::vector<Opening> lasting_openings(const std::string& path,
                                                    const ParentFolders& source,
                                                    const ParentFolder& top);
/// Closes the opening's folder unless that is no longer needed, and logs the change or the failure.
/// `mounted`: a container has to pass that folder.
void close_opening(const std::string& path, const Opening& opening, bool mounted = false);
/// `error`: an errno, or 0.
void log_closing(const std::string& closed, const std::string& path, const ParentFolder& before,
                 int error);

}  // namespace kith::copier
