#include "copier/trusted_path.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <vector>

#include "base/shell_word.h"
#include "copier/access.h"
#include "io/standby_marker.h"

namespace kith::copier {
namespace {

constexpr int kMaxLinksFollowed = 40;

std::string take_name(std::string_view& path) {
  std::string name(path.substr(0, path.find('/')));
  path.remove_prefix(std::min(path.size(), name.size() + 1));
  return name;
}

class LinkWalk {
 public:
  struct Link {
    std::string path;
    uid_t owner = 0;
    std::string target;  ///< without links
  };

  explicit LinkWalk(const std::string& path) : path_(path) {}

  Result<std::string> run() { return walk("/", path_); }

  std::vector<Link> links;

 private:
  Result<std::string> walk(std::string at, std::string_view rest) {
    if (rest.starts_with('/')) at = "/";
    while (!rest.empty()) {
      const std::string name = take_name(rest);
      if (name.empty() || name == ".") continue;
      auto next = name == ".." ? parent_of(at) : follow((at == "/" ? at : at + "/") + name);
      if (!next) return next;
      at = std::move(*next);
    }
    return at;
  }

  Result<std::string> follow(const std::string& path) {
    struct stat info {};
    if (lstat(path.c_str(), &info) != 0 && errno != ENOENT && errno != ENOTDIR)
      return errno_fault("examine", path_);
    if (!S_ISLNK(info.st_mode)) return path;
    // The owner and the text must be those of one link.
    const Fd link(open(path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    std::string text(PATH_MAX, 0);
    const ssize_t size = link ? readlinkat(link.get(), "", text.data(), text.size()) : -1;
    if (size < 0 && errno == ENOENT) return path;  // a copy has just replaced its marker
    if (size < 0 || fstat(link.get(), &info) != 0) return errno_fault("examine", path_);
    text.resize(static_cast<size_t>(size));
    if (text.starts_with(kStandbyMarker)) return path;
    if (++followed_ > kMaxLinksFollowed)
      return fail(ErrorCode::kInvalid, path_ + " leads through too many links");
    auto target = walk(parent_of(path), text);
    if (target) links.push_back({path, info.st_uid, *target});
    return target;
  }

  const std::string& path_;
  int followed_ = 0;
};

/// A database takes over its folder, so it is enough that the user could rename that.
bool controls(uid_t user, std::string path) {
  for (; path != "/"; path = parent_of(path))
    if (may_write(user, path)) return true;
  return false;
}

/// Follows no link, so none can have come since the path was resolved.
Result<Fd> open_real_folder(const std::string& real) {
  Fd at(open("/", O_PATH | O_CLOEXEC));
  for (std::string_view rest = real; at && !rest.empty();)
    if (const std::string name = take_name(rest); !name.empty())
      at = Fd(openat(at.get(), name.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  if (at) return at;
  if (errno == ENOTDIR) errno = ENOENT;
  return errno_fault("open", real);
}

}  // namespace

Result<std::string> resolved(const std::string& path) {
  return LinkWalk(path).run();
}

Result<std::string> trusted_path(const std::string& path) {
  LinkWalk walk(path);
  auto real = walk.run();
  if (!real) return real;
  for (const LinkWalk::Link& link : walk.links)
    if (link.owner != 0 && link.owner != geteuid() && !controls(link.owner, link.target) &&
        !controls(link.owner, *real))
      return fail(ErrorCode::kInvalid,
                  "a link of user " + std::to_string(link.owner) + " leads to " + *real +
                      ", where that user may not write. If you trust it, run `chown -h root " +
                      shell_word(link.path) + "`");
  return real;
}

std::string broken_link_in(const std::string& path) {
  LinkWalk walk(path);
  (void)walk.run();
  for (const LinkWalk::Link& link : walk.links)
    if (struct stat info{}; lstat(link.target.c_str(), &info) != 0) return link.path;
  return {};
}

Result<PathEnd> walk_trusted(const std::string& path) {
  const auto real = trusted_path(path);
  auto parent = real ? open_real_folder(parent_of(*real)) : fail(real.error());
  if (!parent) return fail(parent.error());
  return PathEnd{std::move(*parent), *real == "/" ? "." : split_path(*real).second};
}

Result<Fd> open_trusted_folder(const std::string& path) {
  const auto end = walk_trusted(path);
  if (!end) return fail(end.error());
  Fd folder = open_folder(end->parent.get(), end->name);
  if (!folder) return errno_fault("open", path);
  return folder;
}

}  // namespace kith::copier
