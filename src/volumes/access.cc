#include "volumes/access.h"

#include <sys/stat.h>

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

}  // namespace kith::volumes
