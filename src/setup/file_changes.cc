#include "setup/file_changes.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>

#include "copier/tree/files.h"

namespace kith::setup {
namespace {

namespace fs = std::filesystem;
using copier::errno_fault;

/// Hidden, so that neither systemd nor a shell picks it up.
fs::path beside(const fs::path& path, const char* suffix) {
  return path.parent_path() / ("." + path.filename().string() + suffix);
}

bool is_there(const fs::path& path) {
  struct stat info {};
  return lstat(path.c_str(), &info) == 0;
}

}  // namespace

Status FileChanges::make_folder(const fs::path& folder) {
  if (is_there(folder)) return {};
  if (Status made = make_folder(folder.parent_path()); !made) return made;
  if (mkdir(folder.c_str(), 0755) != 0) return errno_fault("create", folder.string());
  changes_.push_back({folder, {}});
  if (chmod(folder.c_str(), 0755) != 0) return errno_fault("create", folder.string());
  return copier::sync_folder(folder.parent_path());
}

Status FileChanges::remember(const fs::path& path) {
  const fs::path original = is_there(path) ? beside(path, ".kith-old") : fs::path();
  if (!original.empty()) {
    unlink(original.c_str());
    if (link(path.c_str(), original.c_str()) != 0) return errno_fault("replace", path.string());
  }
  changes_.push_back({path, original});
  return {};
}

Status FileChanges::write(const fs::path& path, std::string_view text, mode_t mode) {
  if (Status made = make_folder(path.parent_path()); !made) return made;
  const fs::path draft = beside(path, ".kith-new");
  const auto put = [&]() -> Status {
    {
      const copier::Fd file(open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
      if (!file || !copier::write_at(file.get(), as_bytes(text), 0) ||
          fchmod(file.get(), mode) != 0 || fsync(file.get()) != 0)
        return errno_fault("write", path.string());
    }
    if (Status kept = remember(path); !kept) return kept;
    if (rename(draft.c_str(), path.c_str()) != 0) return errno_fault("write", path.string());
    return copier::sync_folder(path.parent_path());
  };
  unlink(draft.c_str());
  Status written = put();
  unlink(draft.c_str());
  return written;
}

Status FileChanges::remove(const fs::path& path) {
  if (!is_there(path)) return {};
  if (Status kept = remember(path); !kept) return kept;
  if (unlink(path.c_str()) != 0) return errno_fault("remove", path.string());
  return {};
}

void FileChanges::keep() {
  for (const Change& change : changes_)
    if (!change.original.empty()) unlink(change.original.c_str());
  changes_.clear();
}

Status FileChanges::undo() {
  Status outcome;
  for (; !changes_.empty(); changes_.pop_back()) {
    const auto& [path, original] = changes_.back();
    const bool undone = original.empty() ? std::remove(path.c_str()) == 0 || errno == ENOENT
                                         : rename(original.c_str(), path.c_str()) == 0;
    if (!undone && outcome) outcome = errno_fault("restore", path.string());
    if (undone && !original.empty()) unlink(original.c_str());  // stays if both are one file
  }
  return outcome;
}

}  // namespace kith::setup
