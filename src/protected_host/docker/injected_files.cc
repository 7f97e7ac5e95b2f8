#include "protected_host/docker/injected_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <numeric>
#include <tuple>

#include "base/json.h"
#include "base/time_text.h"
#include "copier/tree/files.h"
#include "io/http_client.h"
#include "io/loop.h"
#include "protected_host/compose_text.h"
#include "state/host_paths.h"

namespace kith::protected_host {
namespace {

constexpr off_t kMaxInjectedSize = off_t{1} << 20;
/// Docker takes long to describe a file of a stopped container.
constexpr size_t kMaxGuessesIfStopped = 64;
constexpr int64_t kInjectedWithinSeconds = 600;
constexpr Duration kLookTimeout = std::chrono::seconds(10);

struct FileFacts {
  bool fits = false;  ///< a regular file that is small enough
  int64_t modified = 0;
  /// A file from an archive has such a time, and one that a program wrote has not.
  bool whole_seconds = false;
  uint64_t mode = 0;
};

/// Compose copies it when it has created the container, or just before it starts it. Docker may
/// have started it again since, and then only Compose's default mode is left to go by.
bool looks_injected(const FileFacts& file, const Inspected& container) {
  const int64_t age = file.modified - container.created.ms / 1000;
  return file.whole_seconds && age >= -kInjectedWithinSeconds &&
         (age <= kInjectedWithinSeconds || (file.mode & 0777) == 0444 ||
          std::abs(file.modified - container.started.ms / 1000) <= kInjectedWithinSeconds);
}

/// Of `2027-01-02T03:04:05.6+01:00`, in Docker's time zone.
int64_t seconds_of(const std::string& time) {
  constexpr size_t kToSeconds = 19;
  const int64_t local =
      parse_time(time.substr(0, kToSeconds) + "Z", {}).value_or(WallTime{}).ms / 1000;
  const size_t sign = time.find_first_of("+-", kToSeconds);
  if (sign == std::string::npos) return local;
  const int64_t offset =
      parse_time("1970-01-01T" + time.substr(sign + 1) + ":00Z", {}).value_or(WallTime{}).ms / 1000;
  return time[sign] == '+' ? local - offset : local + offset;
}

FileFacts running_file(const Inspected& container, const std::string& path) {
  struct stat info {};
  if (lstat(("/proc/" + std::to_string(container.pid) + "/root" + path).c_str(), &info) != 0)
    return {};
  return {S_ISREG(info.st_mode) && info.st_size <= kMaxInjectedSize, info.st_mtim.tv_sec,
          info.st_mtim.tv_nsec == 0, info.st_mode};
}

/// Docker describes it in a header, with Go's bits for the file's type.
Result<FileFacts> stored_file(const std::string& socket, const std::string& target) {
  constexpr uint64_t kTypeBits = 0x8f280000;
  Loop loop;
  std::optional<Result<HttpResponse>> answer;
  HttpClient client(loop, StreamAddress::local(socket));
  const HttpCall call =
      client.request({"HEAD", target, {{"Host", "docker"}}, {}}, {.timeout = kLookTimeout},
                     [&](Result<HttpResponse> got) { answer = std::move(got); });
  if (!loop.run_until([&] { return answer.has_value(); }, 2 * kLookTimeout) || !*answer)
    return fail("Docker does not answer");
  if ((*answer)->status == 404) return FileFacts{};
  const Bytes header =
      from_base64((*answer)->headers.get("X-Docker-Container-Path-Stat")).value_or(Bytes{});
  const Json info = Json::parse(as_text(header), nullptr, false);
  if (!field(info, {"mode"}).is_number_unsigned()) return fail("Docker cannot open its files");
  const std::string time = text_at(info, "mtime");
  const auto mode = info.at("mode").get<uint64_t>();
  return FileFacts{(mode & kTypeBits) == 0 && field(info, {"size"}) <= kMaxInjectedSize,
                   seconds_of(time), time.find('.') == std::string::npos, mode};
}

/// Of a container's changes: those that may be files of its own, the likeliest first.
std::vector<std::string> changed_files(const Inspected& container, const ComposeText& text,
                                       const std::string& changes) {
  constexpr int kDeleted = 2;
  std::set<std::string> paths;
  std::set<std::string> folders;
  for (const Json& change : Json::parse(changes, nullptr, false)) {
    const std::string path = text_at(change, "Path");
    if (!path.starts_with('/')) continue;
    folders.insert(path.substr(0, path.rfind('/')));
    if (field(change, {"Kind"}) != kDeleted) paths.insert(path);
  }
  std::vector<std::string> out;
  for (const std::string& path : paths)
    // The mount of /var/run/x shows as /run/x.
    if (!folders.contains(path) && !path.ends_with("/docker-init") &&
        std::ranges::none_of(container.mounted_at, [&](const std::string& mount) {
          return path_within(path, mount) || "/var" + path == mount || path == "/usr" + mount;
        }))
      out.push_back(path);
  std::ranges::sort(out, {}, [&](const std::string& path) {
    return std::tuple(!text.names(path), std::ranges::count(path, '/'), path);
  });
  return out;
}

/// Puts a one-file archive's name below `folder`, so that Docker creates that. Empty if it cannot.
std::string rooted(std::string archive, const std::string& folder) {
  constexpr size_t kHeader = 512, kSum = 148, kSumSize = 8, kType = 156, kPrefix = 345, kMost = 155;
  if (archive.size() < kHeader || archive[kType] != '0' || folder.size() > kMost) return {};
  archive.replace(kPrefix, folder.size(), folder);
  archive.replace(kSum, kSumSize, kSumSize, ' ');
  const ByteView header = as_bytes(archive).first(kHeader);
  (void)std::snprintf(&archive[kSum], kSumSize - 1, "%06o",
                      std::accumulate(header.begin(), header.end(), 0U) & 0777777U);
  return archive;
}

}  // namespace

Result<std::vector<std::string>> injected_files(const DockerState& docker,
                                                const Inspected& container) {
  std::vector<std::string> out;
  const ComposeText text(container.compose_files, [](const std::string& path) {
    const auto read = copier::read_file(path);
    return read ? std::optional(*read) : std::nullopt;
  });
  if (!text.may_inject()) return out;  // listing a container's changes is slow
  const std::string route = "/containers/" + container.id;
  const auto changes = docker.engine.ask("GET", route + "/changes");
  if (!changes) return fail(changes.error());
  size_t guesses = 0;
  for (const std::string& path : changed_files(container, text, *changes)) {
    const bool named = text.names(path);
    const bool may_guess =
        !text.complete() && (container.pid != 0 || guesses < kMaxGuessesIfStopped);
    if (out.size() == kMaxInjectedFiles || !(named || may_guess)) break;
    if (!named) ++guesses;
    const std::string target = route + "/archive?path=" + percent_encode(path);
    const auto file = named || container.pid == 0 ? stored_file(docker.socket(), target)
                                                  : running_file(container, path);
    if (!file) return fail(file.error());
    if (!file->fits || !(named || looks_injected(*file, container))) continue;
    const auto archive = docker.engine.with_timeout(kLookTimeout).ask("GET", target);
    if (!archive && archive.error().code != ErrorCode::kNotFound) return fail(archive.error());
    if (const std::string whole =
            rooted(archive.value_or(""), copier::split_path(path.substr(1)).first);
        !whole.empty())
      out.push_back(to_base64(as_bytes(whole)));
  }
  return out;
}

}  // namespace kith::protected_host
