// `kith backup` and `kith restore`.

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "api/native/backup_api.h"
#include "base/json.h"
#include "base/listed.h"
#include "cli/commands.h"
#include "cli/report.h"
#include "cli/terminal.h"

namespace kith {
namespace {

std::string because(const std::string& file) {
  return file + ": " + std::strerror(errno);
}

/// Copies a backup from the agent to `out` and returns its first line.
Result<std::string> download(const AgentClient& agent, std::FILE* out, const std::string& name) {
  std::string header;
  std::string write_error;
  ptrdiff_t lines = 0;
  const Status received = agent.read("/kith/v1/backup", [&](ByteView bytes) {
    if (lines == 0) header += as_text(bytes).substr(0, as_text(bytes).find('\n'));
    lines += std::ranges::count(bytes, '\n');
    if (write_error.empty() && std::fwrite(bytes.data(), 1, bytes.size(), out) != bytes.size())
      write_error = because(name);
  });
  if (!write_error.empty()) return fail(write_error);
  if (!received) return fail(received.error());
  if (lines != 2) return fail("the agent sent an incomplete backup; run the command again");
  if (std::fflush(out) != 0) return fail(because(name));
  return header;
}

/// Makes a rename durable, where the folder can be opened and its file system supports that.
bool sync_folder_of(const std::string& file) {
  const auto folder = std::filesystem::path(file).parent_path() / ".";
  const int fd = ::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return true;
  const bool synced = ::fsync(fd) == 0 || errno == EINVAL;
  ::close(fd);
  return synced;
}

constexpr const char* kEmptyBackup = "this host knows no service, network, secret or config";

/// By its first line, whether a backup holds more than nodes. Before 0.3.0, that line only counted
/// the documents, and a host that has not joined has one.
bool has_definitions(const std::string& line) {
  const auto header = parse_json(line);
  if (!header || member(*header, "kith_backup") == nullptr) return false;
  if (const Json* empty = member(*header, "empty")) return *empty != true;
  const Json* count = member(*header, "documents");
  return count == nullptr || *count > 1;
}

Status check_replaceable(const std::string& file, const std::string& header) {
  constexpr std::streamsize kMaxHeader = 4096;
  if (has_definitions(header)) return {};
  std::ifstream old(file);
  if (!old) return errno == ENOENT ? Status{} : fail(because(file));
  std::string line(kMaxHeader, '\0');
  old.get(line.data(), kMaxHeader);
  line.resize(static_cast<size_t>(old.gcount()));
  if (!has_definitions(line)) return {};
  return fail(file + " was not replaced: " + kEmptyBackup +
              ", so the new backup would be empty. Check with `kith status` that the host has "
              "joined its cluster, or name another file");
}

/// Whole and on disk under its name, or not at all; nobody else may read it.
Result<std::string> download_to_file(const AgentClient& agent, const std::string& file) {
  struct stat there {};
  if (::lstat(file.c_str(), &there) == 0 && !S_ISREG(there.st_mode))
    return fail(file + ": is not a regular file; name a file, or - for stdout");
  std::string fresh = file + ".XXXXXX";
  const int fd = ::mkostemp(fresh.data(), O_CLOEXEC);
  if (fd < 0) return fail(because(file));
  std::FILE* const out = ::fchmod(fd, 0600) == 0 ? ::fdopen(fd, "wb") : nullptr;
  Result<std::string> header =
      out == nullptr ? Result<std::string>(fail(because(file))) : download(agent, out, file);
  if (const Status safe = header ? check_replaceable(file, *header) : Status{}; !safe)
    header = fail(safe.error());
  if (header && ::fsync(fd) != 0) header = fail(because(file));
  if ((out == nullptr ? ::close(fd) : std::fclose(out)) != 0 && header)
    header = fail(because(file));
  if (header && (::rename(fresh.c_str(), file.c_str()) != 0 || !sync_folder_of(file)))
    header = fail(because(file));
  if (!header) ::unlink(fresh.c_str());
  return header;
}

Result<std::string> read_whole(const std::string& file) {
  std::FILE* in = file == "-" ? stdin : std::fopen(file.c_str(), "rb");
  if (in == nullptr) return fail(because(file));
  std::string out;
  char chunk[65536];
  size_t got = 0;
  while (out.size() <= kMaxBackupBytes && (got = std::fread(chunk, 1, sizeof chunk, in)) > 0)
    out.append(chunk, got);
  const bool broken = std::ferror(in) != 0;
  const Error error{ErrorCode::kFailed, because(file)};
  if (in != stdin) std::fclose(in);
  if (broken) return fail(error);
  if (out.size() > kMaxBackupBytes)
    return fail(file + ": larger than " + std::to_string(kMaxBackupBytes >> 20) +
                " MiB, so it is not a backup");
  return out;
}

void warn_of_unreachable_hosts(const AgentClient& agent) {
  const auto nodes = ask_list(agent, "/kith/v1/nodes");
  if (!nodes) return;
  std::vector<std::string> down;
  for (const Json& node : *nodes)
    if (text_of(member(node, "state")) == "dead") down.push_back(text_of(member(node, "name")));
  if (!down.empty())
    print_err("kith: warning: this host cannot reach %s; the backup may lack changes made there\n",
              listed(down).c_str());
}

}  // namespace

int backup_to(const AgentClient& agent, const std::string& file) {
  const auto line = file == "-" ? download(agent, stdout, "the backup cannot be written")
                                : download_to_file(agent, file);
  if (!line) return fail_with(line.error().message);
  warn_of_unreachable_hosts(agent);
  if (!has_definitions(*line))
    print_err("kith: warning: %s, so the backup is empty\n", kEmptyBackup);
  print_err(
      "kith: this export has definitions, but no volume data. `kith snapshot` backs that up\n");
  if (file == "-") return 0;
  const auto header = parse_json(*line);
  const Json* count = header ? member(*header, "documents") : nullptr;
  print_out("%s: %s objects, encrypted with key %s\n", file.c_str(),
            count == nullptr ? "?" : dump(*count).c_str(),
            header ? text_of(member(*header, "key")).c_str() : "?");
  return 0;
}

int restore_from(const AgentClient& agent, const std::string& file, const RestoreOptions& options) {
  auto text = read_whole(file);
  if (!text) return fail_with(text.error().message);
  Json body;
  body["backup"] = std::move(*text);
  if (!options.key_file.empty()) {
    const auto key = read_whole(options.key_file);
    if (!key) return fail_with(key.error().message);
    body["key"] = *key;
  }
  std::string request = dump(body);
  body = nullptr;
  const auto steps =
      agent.ask("POST",
                std::string("/kith/v1/restore?dry_run=") + (options.dry_run ? "1" : "0") +
                    "&force=" + (options.force ? "1" : "0") +
                    "&skip_unreadable=" + (options.skip_unreadable ? "1" : "0"),
                std::move(request), std::chrono::minutes(30));
  if (!steps) {
    const std::string& why = steps.error().message;
    if (why.starts_with("is ")) return fail_with(file + " " + why);
    if (!refused(steps.error()))
      return fail_with(why + "; `kith restore --dry-run` shows whether the backup was restored");
    print_err("%s\nkith: nothing was changed\n", why.c_str());
    return 1;
  }
  print(*steps);
  if (options.dry_run) print_out("%s\n", "Nothing was changed: this was a dry run.");
  return 0;
}

}  // namespace kith
