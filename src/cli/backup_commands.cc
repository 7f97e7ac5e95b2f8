// `kith backup` and `kith restore`.

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "api/json.h"
#include "cli/commands.h"
#include "cli/terminal.h"

namespace kith {
namespace {

constexpr size_t kMaxBackup = 256u << 20;

int fail_with(const std::string& words) {
  print_err("kith: %s\n", words.c_str());
  return 1;
}

std::string because(const std::string& file) {
  return file + ": " + std::strerror(errno);
}

/// Whole and on disk under its name, or not at all; nobody else may read it.
Status write_whole(const std::string& file, const std::string& text) {
  struct stat there {};
  if (::lstat(file.c_str(), &there) == 0 && !S_ISREG(there.st_mode))
    return fail(file + ": is no regular file; name one, or - for stdout");
  std::string fresh = file + ".XXXXXX";
  const int fd = ::mkostemp(fresh.data(), O_CLOEXEC);
  if (fd < 0) return fail(because(file));
  size_t done = 0;
  bool good = ::fchmod(fd, 0600) == 0;
  while (good && done < text.size()) {
    const ssize_t wrote = ::write(fd, text.data() + done, text.size() - done);
    good = wrote > 0 || (wrote < 0 && errno == EINTR);
    if (wrote > 0) done += static_cast<size_t>(wrote);
  }
  good = good && ::fsync(fd) == 0;
  const int why = errno;
  ::close(fd);
  errno = why;
  if (good && ::rename(fresh.c_str(), file.c_str()) == 0) return {};
  Error error{ErrorCode::kFailed, because(file)};
  ::unlink(fresh.c_str());
  return fail(std::move(error));
}

Result<std::string> read_whole(const std::string& file) {
  std::FILE* in = file == "-" ? stdin : std::fopen(file.c_str(), "rb");
  if (in == nullptr) return fail(because(file));
  std::string out;
  char chunk[65536];
  size_t got = 0;
  while (out.size() <= kMaxBackup && (got = std::fread(chunk, 1, sizeof chunk, in)) > 0)
    out.append(chunk, got);
  const bool broken = std::ferror(in) != 0;
  const Error error{ErrorCode::kFailed, because(file)};
  if (in != stdin) std::fclose(in);
  if (broken) return fail(error);
  if (out.size() > kMaxBackup) return fail(file + ": larger than 256 MiB, which no backup is");
  return out;
}

}  // namespace

int backup_to(const AgentClient& agent, const std::string& file) {
  std::string text;
  if (const auto read =
          agent.read("/kith/v1/backup", [&](ByteView bytes) { text += as_text(bytes); });
      !read)
    return fail_with(read.error().message);
  if (file == "-") {
    if (std::fwrite(text.data(), 1, text.size(), stdout) != text.size() || std::fflush(stdout) != 0)
      return fail_with("the backup cannot be written: " + std::string(std::strerror(errno)));
    return 0;
  }
  if (const auto wrote = write_whole(file, text); !wrote) return fail_with(wrote.error().message);
  const auto header = parse_json(text.substr(0, text.find('\n')));
  const Json* count = header ? member(*header, "documents") : nullptr;
  print_out("%s: %s documents, sealed with key %s\n", file.c_str(),
            count == nullptr ? "?" : dump(*count).c_str(),
            header ? text_of(member(*header, "key")).c_str() : "?");
  return 0;
}

int restore_from(const AgentClient& agent, const std::string& file, const RestoreOptions& options) {
  const auto text = read_whole(file);
  if (!text) return fail_with(text.error().message);
  Json body = {{"backup", *text}};
  if (!options.key_file.empty()) {
    const auto key = read_whole(options.key_file);
    if (!key) return fail_with(key.error().message);
    body["key"] = *key;
  }
  const auto steps =
      agent.ask("POST",
                std::string("/kith/v1/restore?dry_run=") + (options.dry_run ? "1" : "0") +
                    "&force=" + (options.force ? "1" : "0"),
                dump(body));
  if (!steps) {
    const std::string& why = steps.error().message;
    if (why.starts_with("is ")) return fail_with(file + " " + why);
    print_err("%s\nkith: nothing was changed\n", why.c_str());
    return 1;
  }
  print(*steps);
  if (options.dry_run) print_out("%s\n", "Nothing was changed: this was a dry run.");
  return 0;
}

}  // namespace kith
