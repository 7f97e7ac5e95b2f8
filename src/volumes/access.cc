#include "volumes/access.h"

#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <map>
#include <set>
#include <sstream>
#include <vector>

#include "volumes/tree/files.h"
#include "volumes/tree/metadata.h"

namespace kith::volumes {
namespace {

/// The ACLs, or all other attributes.
std::string select_xattrs(std::string_view xattrs, bool acls) {
  std::string out;
  std::string name;
  for (std::string_view value; next_xattr(xattrs, name, value);)
    if (name.starts_with("system.posix_acl_") == acls) add_xattr(out, name, value);
  return out;
}

Result<Entry> entry_of_open(int fd) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return errno_fault("examine", "its ACL");
  return read_entry({fd}, info);
}

/// The first four columns of each row. A static program cannot ask the host's NSS.
std::vector<std::vector<std::string>> account_rows(const char* table) {
  std::vector<std::vector<std::string>> out;
  std::istringstream lines(read_file(table).value_or(""));
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    for (std::string& field : out.emplace_back(4)) std::getline(fields, field, ':');
  }
  return out;
}

/// Their user IDs.
std::set<std::string> members_of(gid_t group) {
  std::string names;
  for (const auto& row : account_rows("/etc/group"))
    if (row[2] == std::to_string(group)) names += "," + row[3] + ",";
  std::set<std::string> out;
  for (const auto& row : account_rows("/etc/passwd"))
    if (row[3] == std::to_string(group) ||
        (!row[0].empty() && names.find("," + row[0] + ",") != std::string::npos))
      out.insert(row[2]);
  return out;
}

constexpr const char* kAccessAcl = "system.posix_acl_access";
constexpr int kGroupShift = 3;
constexpr int kOwnerShift = 6;
static_assert(std::endian::native == std::endian::little, "as the entries of an ACL are");

/// ACL_USER or ACL_GROUP, and the ID.
using Grantee = std::pair<int, uint32_t>;
using Grants = std::map<Grantee, mode_t>;

/// The effective permissions of the group, and of the users and groups that the ACL names.
Grants grants_of(const ParentFolder& folder) {
  const mode_t mask = (folder.mode & S_IRWXG) >> kGroupShift;
  const Bytes all = from_base64(folder.acl).value_or(Bytes{});
  Grants out;
  std::string name;
  for (std::string_view rest = as_text(all), value; next_xattr(rest, name, value);) {
    posix_acl_xattr_entry entry{};
    for (size_t at = sizeof(posix_acl_xattr_header);
         name == kAccessAcl && at + sizeof entry <= value.size(); at += sizeof entry) {
      std::memcpy(&entry, value.data() + at, sizeof entry);
      if (entry.e_tag == ACL_GROUP_OBJ) entry.e_tag = ACL_GROUP, entry.e_id = folder.gid;
      if (entry.e_tag == ACL_USER || entry.e_tag == ACL_GROUP)
        out[{entry.e_tag, entry.e_id}] |= entry.e_perm & mask;
    }
  }
  out.try_emplace({ACL_GROUP, folder.gid}, mask);
  return out;
}

/// Who passes a private folder.
std::set<Grantee> admitted_by(const ParentFolder& folder) {
  std::set<Grantee> out = {{ACL_USER, 0}, {ACL_USER, folder.uid}};
  for (const auto& [who, permissions] : grants_of(folder))
    if ((permissions & ACL_EXECUTE) != 0) out.insert(who);
  return out;
}

/// By their user IDs.
std::set<std::string> users_of(const Grantee& who) {
  return who.first == ACL_GROUP ? members_of(who.second) : std::set{std::to_string(who.second)};
}

/// The grants of `folder` that let a user pass whom `original` keeps out.
Grants grants_to_strangers(const ParentFolder& folder, const ParentFolder& original) {
  const std::set<Grantee> admitted = admitted_by(original);
  Grants out = grants_of(folder);
  std::erase_if(out, [&](const auto& grant) {
    if ((grant.second & ACL_EXECUTE) == 0 || admitted.contains(grant.first)) return true;
    std::set<std::string> users = users_of(grant.first);
    users.erase(std::to_string(folder.uid));
    for (const Grantee& who : admitted)
      for (const std::string& user : users_of(who)) users.erase(user);
    return users.empty();
  });
  return out;
}

/// Other users get nothing. The kernel sets the mode from it, and stores no ACL that a mode can
/// express.
std::string closed_acl(const ParentFolder& folder, Grants grants) {
  const posix_acl_xattr_header header{POSIX_ACL_XATTR_VERSION};
  std::string out(reinterpret_cast<const char*>(&header), sizeof header);
  const auto add = [&](int tag, mode_t permissions,
                       uint32_t id = static_cast<uint32_t>(ACL_UNDEFINED_ID)) {
    const posix_acl_xattr_entry entry{static_cast<uint16_t>(tag),
                                      static_cast<uint16_t>(permissions), id};
    out.append(reinterpret_cast<const char*>(&entry), sizeof entry);
  };
  const mode_t group = grants[{ACL_GROUP, folder.gid}];
  grants.erase({ACL_GROUP, folder.gid});
  mode_t mask = group;
  add(ACL_USER_OBJ, (folder.mode & S_IRWXU) >> kOwnerShift);
  for (const int tag : {ACL_USER, ACL_GROUP}) {
    if (tag == ACL_GROUP) add(ACL_GROUP_OBJ, group);
    for (const auto& [who, permissions] : grants)
      if (who.first == tag) add(tag, permissions, who.second), mask |= permissions;
  }
  if (!grants.empty()) add(ACL_MASK, mask);
  add(ACL_OTHER, 0);
  return out;
}

}  // namespace

Result<std::string> read_acl(int fd) {
  const auto entry = entry_of_open(fd);
  if (!entry) return fail(entry.error());
  return to_base64(as_bytes(select_xattrs(entry->xattrs, true)));
}

Status write_acl(int fd, const std::string& acl) {
  auto entry = entry_of_open(fd);
  if (!entry) return fail(entry.error());
  const std::string wanted = select_xattrs(as_text(from_base64(acl).value_or(Bytes{})), true);
  if (wanted == select_xattrs(entry->xattrs, true)) return {};
  entry->xattrs = select_xattrs(entry->xattrs, false) + wanted;
  return write_metadata({fd}, *entry);
}

bool may_write(uid_t user, const std::string& path) {
  struct stat info {};
  if (lstat(path.c_str(), &info) != 0 || S_ISLNK(info.st_mode)) return false;
  if (info.st_uid == user) return true;
  return (info.st_mode & S_ISVTX) == 0 &&
         ((info.st_mode & S_IWOTH) != 0 ||
          ((info.st_mode & S_IWGRP) != 0 &&
           members_of(info.st_gid).contains(std::to_string(user))));
}

bool has_other_members(gid_t group, uid_t owner) {
  std::set<std::string> members = members_of(group);
  for (const uid_t user : {uid_t{0}, owner}) members.erase(std::to_string(user));
  return !members.empty();
}

ParentFolder as_folder(ParentFolder file) {
  if ((file.mode & S_IRWXG) != 0) file.mode |= S_IXGRP;
  if ((file.mode & S_IRWXO) != 0) file.mode |= S_IXOTH;
  if (file.acl.empty()) return file;
  Grants grants = grants_of(file);
  for (auto& [who, permissions] : grants)
    if (permissions != 0) permissions |= ACL_EXECUTE;
  std::string xattrs;
  add_xattr(xattrs, kAccessAcl, closed_acl(file, std::move(grants)));
  file.acl = to_base64(as_bytes(xattrs));
  return file;
}

ParentFolder access_of(int fd) {
  struct stat info {};
  if (fstat(fd, &info) != 0) return {ACCESSPERMS};
  const ParentFolder own{info.st_mode & ALLPERMS, info.st_uid, info.st_gid, false,
                         read_acl(fd).value_or("")};
  return S_ISDIR(info.st_mode) ? own : as_folder(own);
}

mode_t strangers_in(const ParentFolder& folder, const ParentFolder& original) {
  return ((folder.mode & S_IXOTH) != 0 ? S_IRWXO : 0) |
         (grants_to_strangers(folder, original).empty() ? 0 : S_IRWXG);
}

bool shut_out_strangers(int fd, const ParentFolder& original, bool admits) {
  const ParentFolder folder = access_of(fd);
  const Grants removed = grants_to_strangers(folder, original);
  Grants grants = grants_of(folder);
  for (const auto& [who, permissions] : removed) grants.erase(who);
  for (const Grantee& who : admits ? admitted_by(original) : std::set<Grantee>{}) {
    if (who.second == 0 || who == Grantee{ACL_USER, folder.uid}) continue;
    mode_t had = folder.mode & S_IRWXO;
    for (const auto& [group, permissions] : removed)
      if (who.first == ACL_USER && users_of(group).contains(std::to_string(who.second)))
        had |= permissions;
    if ((had & ACL_EXECUTE) != 0) grants.try_emplace(who, had);
  }
  const std::string acl = closed_acl(folder, std::move(grants));
  return (fsetxattr(fd, kAccessAcl, acl.data(), acl.size(), 0) == 0 ||
          fchmod(fd, folder.mode & ~strangers_in(folder, original)) == 0) &&
         fsync(fd) == 0;
}

}  // namespace kith::volumes
