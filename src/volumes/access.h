#pragma once

// Who may use a file or folder that lies outside a copied tree.

#include <sys/types.h>

#include <string>

#include "base/result.h"

namespace kith::volumes {

/// The access and default ACLs of an open file or folder, as in ProjectFile::acl.
[[nodiscard]] Result<std::string> read_acl(int fd);
/// Also removes inherited ones. The mode and the other attributes stay.
[[nodiscard]] Status write_acl(int fd, const std::string& acl);

/// As the owner, by /etc/group, or as anyone. A folder like /tmp counts only for its owner.
[[nodiscard]] bool may_write(uid_t user, const std::string& path);
/// By /etc/passwd and /etc/group. Neither root nor `owner` counts.
[[nodiscard]] bool has_other_members(gid_t group, uid_t owner);

}  // namespace kith::volumes
