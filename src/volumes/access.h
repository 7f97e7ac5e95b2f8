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

}  // namespace kith::volumes
