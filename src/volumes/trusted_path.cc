#include "volumes/trusted_path.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <climits>

namespace kith::volumes {
namespace {

constexpr int kMaxLinksFollowed = 40;

class TrustedWalk {
 public:
  struct Reached {
    PathEnd end;
    Fd itself = Fd();  ///< invalid: it is missing
    struct stat info {};
  };

  explicit TrustedWalk(const std::string& path) : path_(path) {}

  Result<Reached> walk(int from, std::string_view path) {
    Result<Reached> at = Reached{
        {Fd(), ""}, Fd(openat(from, path.starts_with('/') ? "/" : ".", O_PATH | O_CLOEXEC))};
    for (at = step(std::move(at->itself), "."); at && !path.empty();) {
      const std::string name(path.substr(0, path.find('/')));
      path.remove_prefix(std::min(path.size(), name.size() + 1));
      if (name.empty()) continue;
      if (!S_ISDIR(at->info.st_mode))
        return fail(ErrorCode::kNotFound, "a folder above " + path_ + " is missing");
      at = step(std::move(at->itself), name);
    }
    return at;
  }

 private:
  Result<Reached> step(Fd parent, const std::string& name) {
    Reached at{{std::move(parent), name}};
    // O_DIRECTORY triggers an automount.
    for (const int kind : {O_DIRECTORY, 0})
      if (!at.itself)
        at.itself =
            Fd(openat(at.end.parent.get(), name.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC | kind));
    if (at.itself ? fstat(at.itself.get(), &at.info) != 0 : errno != ENOENT)
      return errno_fault("examine", path_);
    if (!S_ISLNK(at.info.st_mode)) return at;
    if (++links_ > kMaxLinksFollowed)
      return fail(ErrorCode::kInvalid, path_ + " leads through too many links");
    std::string text(PATH_MAX, 0);
    const ssize_t size = readlinkat(at.itself.get(), "", text.data(), text.size());
    if (size < 0) return errno_fault("examine", path_);
    auto target = walk(at.end.parent.get(), text.substr(0, static_cast<size_t>(size)));
    if (target ? !target->itself : target.error().code == ErrorCode::kNotFound) return at;
    const uid_t owner = at.info.st_uid;
    if (!target || owner == 0 || owner == geteuid() || owner == target->info.st_uid) return target;
    return fail(ErrorCode::kInvalid, path_ + " leads through the link " + name +
                                         ", whose owner does not own its target. If you trust it, "
                                         "run `chown -h root` on that link");
  }

  const std::string& path_;
  int links_ = 0;
};

}  // namespace

Result<PathEnd> walk_trusted(const std::string& path) {
  auto reached = TrustedWalk(path).walk(AT_FDCWD, path);
  if (!reached) return fail(reached.error());
  return std::move(reached->end);
}

Result<Fd> open_trusted_folder(const std::string& path) {
  const auto end = walk_trusted(path + "/.");
  if (!end) return fail(end.error());
  Fd folder = open_folder(end->parent.get(), ".");
  if (!folder) return errno_fault("open", path);
  return folder;
}

}  // namespace kith::volumes
