#include "cli/snapshots/restore_into.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>

#include "base/json.h"
#include "cli/terminal.h"
#include "copier/room.h"
#include "io/http.h"
#include "state/parent_rest.h"

namespace kith {
namespace {

/// Its absolute path. It will hold secrets, so only its owner may enter it, and that is the user.
Result<std::string> private_empty_folder(const std::string& name) {
  namespace fs = std::filesystem;
  const auto refuse = [&](const std::string& why) { return fail("--into " + name + ": " + why); };
  std::error_code failed;
  const fs::path path = fs::canonical(name, failed);
  if (failed || !fs::is_directory(path, failed) || !fs::is_empty(path, failed))
    return refuse("is not an empty folder. Name a new one");
  const char* sudo = std::getenv("SUDO_UID");
  struct stat info {};
  if (stat(path.c_str(), &info) != 0) return refuse(std::strerror(errno));
  if (info.st_uid != 0 && info.st_uid != geteuid() &&
      (sudo == nullptr || std::to_string(info.st_uid) != sudo))
    return refuse("belongs to another user. Name a new folder");
  if (chmod(path.c_str(), 0700) != 0)
    return refuse(std::string("cannot be made private: ") + std::strerror(errno) +
                  ". Name a new folder");
  return path.string();
}

Result<Json> fill_folder(const RestoreClient& client, const RestoreRecord& record,
                         const std::string& folder, int64_t bytes, int64_t files) {
  copier::Room room;
  Status fits = room.add(folder, bytes, files);
  if (fits) fits = room.check(record.path.empty() ? record.source_text() : record.path);
  if (!fits)
    return fail(fits.error().message + ", or name a folder on another disk" +
                (record.path.empty() ? ". --path restores a single file or folder" : ""));
  return client.step("export", {}, record, "&folder=" + percent_encode(folder));
}

}  // namespace

Status restore_into(const RestoreClient& client, const RestoreRecord& record,
                    const std::string& folder, int64_t bytes, int64_t files,
                    const std::string& taken) {
  const bool made = mkdir(folder.c_str(), 0700) == 0;
  if (!made && errno != EEXIST) return fail("--into " + folder + ": " + std::strerror(errno));
  const auto path = private_empty_folder(folder);
  const auto done = path ? fill_folder(client, record, *path, bytes, files) : fail(path.error());
  if (!done) {
    if (made) rmdir(folder.c_str());
    return fail(done.error());
  }
  if (const std::string losses = text_at(*done, "losses"); !losses.empty())
    return fail(losses + ". " + *path + " has the other files");
  if (record.from_points()) {
    print(*path + " has " +
          (record.path.empty() ? "the data of " + record.subject().text() : on_disk(record.path)) +
          " from " + source_with_time(record, taken) + ".\n");
    return {};
  }
  const std::string subject =
      "snapshot " + record.snapshot + " of " + record.subject().text() + ", from " + taken + ".";
  print(*path + " has " +
        (record.path.empty() ? subject + " It includes the project's secrets.\n"
                             : record.path + " of " + subject + "\n"));
  return {};
}

}  // namespace kith
