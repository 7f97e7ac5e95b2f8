#include "volumes/private_link.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "volumes/parents.h"
#include "volumes/tree/files.h"
#include "volumes/tree/root.h"
#include "volumes/trusted_path.h"

namespace kith::volumes {
namespace {

/// Relative, so that it also holds in a mount of the folder.
std::string private_link_text(const std::string& path) {
  return std::string(kPrivateFolder) + "/" + split_path(path).second;
}

}  // namespace

std::string private_path(const std::string& path) {
  return split_path(path).first + "/" + private_link_text(path);
}

bool is_private_path(const std::string& path) {
  return split_path(parent_of(path)).second == kPrivateFolder;
}

bool has_private_link(const std::string& path) {
  std::error_code none;
  return std::filesystem::read_symlink(path, none) == private_link_text(path);
}

Status make_private_link(const std::string& path, const ParentFolder& guard) {
  const bool inside = is_private_path(path);
  const std::string folder = parent_of(inside ? path : private_path(path));
  const auto above = open_trusted_folder(parent_of(folder));
  if (!above) return fail(above.error());
  const bool made = mkdirat(above->get(), kPrivateFolder, 0700) == 0;
  const Fd opened = made || errno == EEXIST ? open_folder(above->get(), kPrivateFolder) : Fd();
  struct stat info {};
  if (!opened || fstat(opened.get(), &info) != 0) return errno_fault("create", folder);
  ParentFolder like = guard;
  if (!made) like.mode &= info.st_mode | S_IRWXU;
  if (!make_like(opened, like) || fsync(opened.get()) != 0) return errno_fault("close", folder);
  if (!inside && !has_private_link(path) &&
      symlinkat(private_link_text(path).c_str(), above->get(), split_path(path).second.c_str()) !=
          0)
    return errno_fault("create the link", path);
  return fsync(above->get()) == 0 ? Status{} : errno_fault("sync", parent_of(folder));
}

void remove_private_link(const std::string& target) {
  const std::string link = split_path(parent_of(target)).first + "/" + split_path(target).second;
  if (has_private_link(link)) unlink(link.c_str());
  rmdir(parent_of(target).c_str());
}

}  // namespace kith::volumes
