#include "volumes/access.h"

#include <sys/stat.h>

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

/// The first four columns of the row with that ID. A static program cannot ask the host's NSS.
std::vector<std::string> account_row(const char* table, uint32_t id) {
  std::istringstream lines(read_file(table).value_or(""));
  for (std::string line; std::getline(lines, line);) {
    std::istringstream fields(line);
    std::vector<std::string> row(4);
    for (std::string& field : row) std::getline(fields, field, ':');
    if (row[2] == std::to_string(id)) return row;
  }
  return {};
}

bool in_group(uid_t user, gid_t group) {
  const std::vector<std::string> account = account_row("/etc/passwd", user);
  if (account.empty()) return false;
  const std::vector<std::string> members = account_row("/etc/group", group);
  return account[3] == std::to_string(group) ||
         (!members.empty() &&
          ("," + members[3] + ",").find("," + account[0] + ",") != std::string::npos);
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
          ((info.st_mode & S_IWGRP) != 0 && in_group(user, info.st_gid)));
}

}  // namespace kith::volumes
