#pragma once

// Who may use a file or folder that lies outside a copied tree.

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "state/file_bundle.h"

namespace kith::copier {

/// The access and default ACLs of an open file or folder, as in ProjectFile::acl.
[[nodiscard]] Result<std::string> read_acl(int fd);
/// Also removes inherited ones. The mode and the other attributes stay.
[[nodiscard]] Status write_acl(int fd, const std::string& acl);

/// As the owner, by /etc/group, or as anyone. A folder like /tmp counts only for its owner.
[[nodiscard]] bool may_write(uid_t user, const std::string& path);
/// Neither root nor `owner` counts. It may have some if /etc/group lacks it, or if the host has
/// other sources of accounts.
[[nodiscard]] bool has_other_members(gid_t group, uid_t owner);

/// Whether it keeps anybody out: other users, its group, or a user or group that its ACL names.
[[nodiscard]] bool is_private(const ParentFolder& folder);
/// For another host: with this host's members of its groups, if it is private. The highest ID
/// stands for members that are not listed. A group without an entry has the members of the reading
/// host.
[[nodiscard]] ParentFolder with_members(ParentFolder folder);

/// The folder with the group of `other`, which gets the permissions that the group has in either.
[[nodiscard]] ParentFolder with_group_of(ParentFolder folder, const ParentFolder& other);
/// The access to a file as that to a folder: whoever may do anything with it passes.
[[nodiscard]] ParentFolder as_folder(ParentFolder file);
/// Of an open folder, or of an open file `as_folder`.
[[nodiscard]] ParentFolder access_of(int fd);
/// Those who may pass this host's `folder`, and not `original`: S_IRWXO as other users, and S_IRWXG
/// by the group or an entry of the ACL. Root and the folder's owner never count.
[[nodiscard]] mode_t strangers_in(const ParentFolder& folder, const ParentFolder& original);
/// It has none, and `original` does not single out its owner.
[[nodiscard]] bool stands_in(const ParentFolder& folder, const ParentFolder& original);
/// The folder without their permissions, and without a default ACL. With `admits`, those who pass
/// `original` keep what they had. It keeps its owner, and its group unless that is the way by which
/// the members of a denied group could pass.
[[nodiscard]] ParentFolder without_strangers(const ParentFolder& folder,
                                             const ParentFolder& original, bool admits);
/// `admits` for a folder that no container mounts. If another user owns it here, the original's IDs
/// may well be those of other people.
[[nodiscard]] bool keeps_users(const ParentFolder& folder, const ParentFolder& original);
/// `without_strangers` for an open file or folder, which keeps its default ACL. `like`: the access
/// to begin with instead of its own, as from `access_of`. Durable when it returns. False, with
/// errno.
[[nodiscard]] bool shut_out_strangers(int fd, const std::vector<ParentFolder>& originals,
                                      bool admits, const std::optional<ParentFolder>& like = {});
/// A shell command that keeps them out of the `folder` at `path`, and nobody else. `mounted`: a
/// container has to pass it.
[[nodiscard]] std::string closing_command(const std::string& path, const ParentFolder& folder,
                                          const ParentFolder& original, bool mounted = false);

}  // namespace kith::copier
