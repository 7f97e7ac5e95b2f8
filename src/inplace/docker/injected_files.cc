#include "inplace/docker/injected_files.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <numeric>

#include "base/json_path.h"
#include "io/http.h"
#include "volumes/tree/files.h"

namespace kith::inplace {
namespace {

constexpr size_t kMaxInjectedFiles = 64;
constexpr off_t kMaxInjectedSize = off_t{1} << 20;
/// Compose copies them when it has created the container, or just before it starts it.
constexpr int64_t kInjectedWithinSeconds = 600;

/// Listing a container's changes is slow.
bool may_inject(const Observed& container) {
  return std::ranges::any_of(container.compose_files, [](const std::string& path) {
    const auto text = volumes::read_file(path);
    return !text || std::ranges::any_of(std::array{"configs", "secrets", "include", "extends"},
                                        [&](auto key) { return text->find(key) != text->npos; });
  });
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
                                                const Observed& container) {
  std::vector<std::string> out;
  if (!may_inject(container)) return out;
  const std::string route = "/containers/" + container.id;
  const auto changes = docker.engine.ask("GET", route + "/changes");
  if (!changes) return fail(changes.error());
  for (const Json& change : Json::parse(*changes, nullptr, false)) {
    const std::string path = text_at(change, "Path");
    struct stat info {};
    // A file from an archive has a time in whole seconds, and one that a program wrote has not.
    if (lstat(("/proc/" + std::to_string(container.pid) + "/root" + path).c_str(), &info) != 0 ||
        !S_ISREG(info.st_mode) || info.st_size > kMaxInjectedSize || info.st_mtim.tv_nsec != 0 ||
        std::abs(info.st_mtim.tv_sec - container.created.ms / 1000) > kInjectedWithinSeconds ||
        out.size() == kMaxInjectedFiles)
      continue;
    const auto archive = docker.engine.ask("GET", route + "/archive?path=" + percent_encode(path));
    if (!archive) return fail(archive.error());
    if (const std::string whole = rooted(*archive, volumes::split_path(path.substr(1)).first);
        !whole.empty())
      out.push_back(to_base64(as_bytes(whole)));
  }
  return out;
}

}  // namespace kith::inplace
