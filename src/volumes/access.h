#pragma once

// Who may use a file or folder that lies outside a copied tree.

#include <sys/types.h>

#include <string>

#include "base/result.h"
#include "state/file_bundle.h"

namespace kith::volumes {

/// The access and default ACLs of an open file or folder, as in ProjectFile::acl.
[[nodiscard]] Result<std::string> read_acl(int fd);
/// Also removes inherited ones. The mode and the other attributes stay.
[[nodiscard]] Status write_acl(int fd, const std::string& acl);

/// As the owner, by /etc/group, or as anyone. A folder like /tmp counts only for its owner.
[[nodiscard]] bool may_write(uid_t user, const std::string& path);
/// By /etc/passwd and /etc/group. Neither root nor `owner` counts.
[[nodiscard]] bool has_other_members(gid_t group, uid_t owner);

/// The access to a file as that to a folder: whoever may do anything with it passes.
[[nodiscard]] ParentFolder as_folder(ParentFolder file);
/// Of an open folder, or of an open file `as_folder`.
[[nodiscard]] ParentFolder access_of(int fd);
/// Those who pass this host's `folder`, and not the private `original`: S_IRWXO for other users,
/// and S_IRWXG for the group or an entry of the ACL. Root and the folder's owner never count.
[[nodiscard]] mode_t strangers_in(const ParentFolder& folder, const ParentFolder& original);
/// Takes their permissions from an open folder, and keeps its owner and group. With `admits`, those
/// who pass `original` keep what they had, in an ACL if the file system has those. Durable when it
/// returns. False, with errno.
[[nodiscard]] bool shut_out_strangers(int fd, const ParentFolder& original, bool admits);

}  // namespace kith::volumes
