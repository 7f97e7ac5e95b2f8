#pragma once

// A checkpoint has a stub for each file at rest: the file's name and metadata, and a reference to
// its content in the source. overlayfs joins the two for restic: docs/design/volumes.md.

#include <string>

#include "copier/tree/manifest.h"
#include "copier/tree/root.h"

namespace kith::copier {

enum class ViewKind : uint8_t {
  kNone,   ///< this kernel or file system cannot do it
  kEager,  ///< a stub can be examined only while its source exists
  kLazy,   ///< only reading it needs the source: Linux 6.5 and later
};

/// Tries it out in a new folder in `scratch`.
[[nodiscard]] ViewKind probe_view(const std::string& scratch, int source);
/// Shows the folder `stubs` read-only at `point`. Names of the source's top folder may appear too.
[[nodiscard]] Status mount_view(ViewKind kind, int stubs, int source, const std::string& point);
/// Unmounts and removes all in that folder. A container keeps the views that it has mounted.
[[nodiscard]] Status remove_views(const std::string& folder);

/// Whether it shows that its tree holds layers of overlayfs. A view would act on such marks instead
/// of showing them. Files do not count, since overlayfs also marks the folder of one that it marks.
[[nodiscard]] bool marks_layer(const Entry& entry);

/// The extended attributes that `entry` gets in a checkpoint that is shown through a view.
[[nodiscard]] std::string xattrs_in_view(const std::string& path, const Entry& entry);

/// kConflict, with a path, unless the source still has what each stub refers to. The stubs that are
/// in doubt are then marked as unread.
[[nodiscard]] Status check_stubs(Manifest& manifest, const Root& source);

}  // namespace kith::copier
