#include "protected_host/docker/marks.h"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

#include "copier/tree/files.h"

namespace kith::protected_host {

std::set<std::string> marks_in(const std::string& folder, bool cut) {
  std::set<std::string> out;
  if (const auto opened = copier::open_root(folder))
    (void)copier::each_name(opened->get(), [&](std::string_view name) {
      out.emplace(cut ? name.substr(0, name.find('.')) : name);
      return Status{};
    });
  return out;
}

bool mark(const std::string& folder, const std::string& name) {
  std::error_code shows_below;
  std::filesystem::create_directories(folder, shows_below);
  return bool(
      copier::Fd(open((folder + "/" + name).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)));
}

void unmark(const std::string& folder, const std::string& name) {
  (void)unlink((folder + "/" + name).c_str());
}

bool is_there(const std::string& path) {
  return access(path.c_str(), F_OK) == 0;
}

}  // namespace kith::protected_host
