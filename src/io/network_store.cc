#include "io/network_store.h"

#include <cstdint>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <string_view>
#include <vector>

// Docker 20.10 to 29 keep their networks in a bbolt file of format 2, in the host's byte order.
// Source of the layout: go.etcd.io/bbolt, internal/common.

namespace kith {
namespace {

constexpr std::string_view kNetworkStoreFile = "/network/files/local-kv.db";
constexpr std::string_view kStoredNetworkKey = "docker/network/v1.0/network/";
constexpr size_t kMaxNetworkStore = size_t{32} << 20;

struct BoltPage {
  static constexpr uint16_t kBranch = 1;
  static constexpr uint16_t kLeaf = 2;
  uint64_t id;
  uint16_t flags;
  uint16_t count;
  uint32_t overflow;
};
struct BoltMeta {
  static constexpr uint32_t kMagic = 0xED0CDAED;
  uint32_t magic, version, page_size, flags;
  uint64_t root, sequence, free_list, pages, transaction, checksum;
};
struct BoltBranch {
  uint32_t key_offset, key_size;
  uint64_t page;
};
struct BoltLeaf {
  static constexpr uint32_t kBucket = 1;
  uint32_t flags, key_offset, key_size, value_size;
};
struct BoltBucket {
  uint64_t root;  ///< 0: its only page follows
  uint64_t sequence;
};

/// Zero beyond the end.
template <class T>
T bolt_at(std::string_view file, uint64_t offset) {
  T out{};
  if (offset <= file.size() && sizeof out <= file.size() - offset)
    std::memcpy(&out, file.data() + offset, sizeof out);
  return out;
}

std::string file_start(const std::string& path, size_t size) {
  std::string out(size, '\0');
  std::ifstream file(path, std::ios::binary);
  file.read(out.data(), static_cast<std::streamsize>(size));
  out.resize(static_cast<size_t>(file.gcount()));
  return out;
}

/// Of all buckets. False: it is no tree.
bool collect_bolt_keys(std::string_view file, const BoltMeta& meta,
                       std::vector<std::string_view>& keys) {
  std::vector<uint64_t> pages = {meta.root * meta.page_size};
  for (size_t elements = 0; !pages.empty();) {
    const auto page = bolt_at<BoltPage>(file, pages.back());
    uint64_t at = pages.back() + sizeof page;
    pages.pop_back();
    elements += page.count;
    if ((page.flags != BoltPage::kBranch && page.flags != BoltPage::kLeaf) ||
        elements > file.size() / sizeof(BoltLeaf))
      return false;
    for (size_t i = 0; i < page.count; ++i, at += sizeof(BoltLeaf)) {
      if (page.flags == BoltPage::kBranch) {
        pages.push_back(bolt_at<BoltBranch>(file, at).page * meta.page_size);
        continue;
      }
      const auto leaf = bolt_at<BoltLeaf>(file, at);
      const uint64_t value = at + leaf.key_offset + leaf.key_size;
      if (value > file.size()) return false;
      keys.push_back(file.substr(static_cast<size_t>(at + leaf.key_offset), leaf.key_size));
      if ((leaf.flags & BoltLeaf::kBucket) == 0) continue;
      const uint64_t root = bolt_at<BoltBucket>(file, value).root;
      pages.push_back(root == 0 ? value + sizeof(BoltBucket) : root * meta.page_size);
    }
  }
  return true;
}

}  // namespace

Result<std::set<std::string>> stored_network_ids(const std::string& docker_root) {
  const std::string path = docker_root + std::string(kNetworkStoreFile);
  std::error_code unreadable;
  const uintmax_t size = std::filesystem::file_size(path, unreadable);
  if (unreadable || size > kMaxNetworkStore) return fail(path + " is missing or too large");
  const std::string file = file_start(path, static_cast<size_t>(size));
  const auto first = bolt_at<BoltMeta>(file, sizeof(BoltPage));
  const auto second = bolt_at<BoltMeta>(file, uint64_t{first.page_size} + sizeof(BoltPage));
  const BoltMeta& meta = first.transaction > second.transaction ? first : second;
  if (first.magic != BoltMeta::kMagic || second.magic != BoltMeta::kMagic || meta.version != 2)
    return fail(path + " has an unknown format");
  // A transaction overwrites no page of the one before it.
  if (!file.starts_with(file_start(path, first.page_size + sizeof(BoltPage) + sizeof meta)))
    return fail(path + " has changed meanwhile");
  std::vector<std::string_view> keys;
  if (!collect_bolt_keys(file, meta, keys)) return fail(path + " is damaged");
  std::set<std::string> ids;
  for (std::string_view key : keys) {
    if (!key.starts_with(kStoredNetworkKey)) continue;
    key.remove_prefix(kStoredNetworkKey.size());
    if (!key.empty()) ids.emplace(key.substr(0, key.find('/')));
  }
  if (ids.empty()) return fail(path + " lacks Docker's own networks");
  return ids;
}

}  // namespace kith
