#include "copier/tree/stillness.h"

#include <fcntl.h>

#include <algorithm>
#include <cerrno>

namespace kith::copier {

Stillness::Seen Stillness::see(const std::string& path, bool follows) {
  struct stat info {};
  if (fstatat(AT_FDCWD, path.c_str(), &info,
              AT_NO_AUTOMOUNT | (follows ? 0 : AT_SYMLINK_NOFOLLOW)) != 0)
    return {.error = errno};
  return {info.st_dev, stamp_of(info)};
}

Stillness::Seen Stillness::add(const std::string& path, bool follows) {
  if (!possible_) return {};
  const Seen seen = see(path, follows);
  // Some file systems count whole seconds.
  possible_ = (seen.error == 0 || seen.error == ENOENT) &&
              seen.stamp.ctime_s < looked_.ms / 1000 - 1 && names_.size() < kMaxNames;
  names_.push_back({path, follows, seen});
  return seen;
}

void Stillness::add_tree(Changes& changes, const Root& root, const std::string& path) {
  const auto polled = possible_ ? changes.polled(root) : std::nullopt;
  possible_ = polled.has_value();
  if (!polled) return;
  trees_.push_back(&changes);
  const bool single = !root.only.empty();
  // Out of its place, a single file lies in a folder of its own.
  const Seen top = add(single && !identity_of(path).empty() ? path + "/" + root.only : path, true);
  struct stat opened {};
  possible_ = possible_ &&
              fstatat(root.fd.get(), single ? root.only.c_str() : ".", &opened, 0) == 0 &&
              top == Seen{opened.st_dev, stamp_of(opened)};
  for (const std::string& inner : *polled)
    if (!single) add_name(path + "/" + inner);
}

bool Stillness::undisturbed() const {
  return possible_ && std::ranges::all_of(trees_, &Changes::undisturbed);
}

bool Stillness::same_stamps() const {
  return std::ranges::all_of(
      names_, [](const Polled& one) { return see(one.path, one.follows) == one.seen; });
}

}  // namespace kith::copier
