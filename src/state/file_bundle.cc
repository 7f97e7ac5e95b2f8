#include "state/file_bundle.h"

#include <algorithm>
#include <cctype>
#include <set>

#include "base/hash.h"
#include "base/size_text.h"
#include "base/text.h"
#include "state/copies_json.h"
#include "state/data_doc.h"
#include "state/host_paths.h"

namespace kith {
namespace {

constexpr size_t kMaxFileHistory = 16;
constexpr size_t kMaxDeletedFiles = 64;
constexpr size_t kMaxProjectName = 128;

Status check_plain_path(const std::string& path) {
  const auto has = [ended = path + "/"](std::string_view part) {
    return ended.find(part) != std::string::npos;
  };
  if (is_utf8(path) && path.starts_with('/') && !has("//") && !has("/./") && !has("/../") &&
      !has({"\0", 1}))
    return {};
  return fail(ErrorCode::kInvalid, json_text(path) + " is not a plain absolute path in UTF-8");
}

Status check_bundle_size(const FileBundle& bundle) {
  const auto count =
      std::ranges::count_if(bundle.files, [](const auto& one) { return !one.second.absent(); });
  const size_t bytes = content_bytes(bundle.files);
  if (std::cmp_less_equal(count, kMaxProjectFiles) && bytes <= kMaxProjectBytes &&
      to_json(bundle).size() <= kMaxDataBytes)
    return {};
  const auto largest = std::ranges::max_element(
      bundle.files, {}, [](const auto& one) { return one.second.content.size(); });
  return fail(ErrorCode::kTooLarge,
              bundle.project + " has " + std::to_string(count) + " project files of " +
                  size_text(static_cast<int64_t>(bytes)) + ", and the cluster keeps at most " +
                  std::to_string(kMaxProjectFiles) + " of " + size_text(kMaxProjectBytes) +
                  (count == 0 ? "" : ". The largest is " + largest->first));
}

}  // namespace

uint64_t ProjectFile::digest() const {
  if (absent()) return 0;
  uint64_t hash = stable_hash(content);
  for (const uint32_t part : {static_cast<uint32_t>(kind), mode, uid, gid})
    hash = hash_combine(hash, part);
  if (!acl.empty()) hash = hash_combine(hash, stable_hash(acl));
  return hash | 1U;
}

std::string ProjectFile::text() const {
  return std::string(as_text(from_base64(content).value_or(Bytes{})));
}

const ProjectFile& file_at(const FileTree& tree, const std::string& path) {
  static const ProjectFile kNone;
  const auto at = tree.find(path);
  return at == tree.end() ? kNone : at->second;
}

size_t content_bytes(const FileTree& tree) {
  size_t bytes = 0;
  for (const auto& [path, file] : tree) bytes += (file.content.find_last_not_of('=') + 1) * 3 / 4;
  return bytes;
}

const std::string* root_above(const std::vector<std::string>& roots, std::string_view path) {
  const std::string* found = nullptr;
  for (const std::string& root : roots)
    if (path_within(path, root) && (found == nullptr || root.size() < found->size())) found = &root;
  return found;
}

std::vector<std::string> FileBundle::roots() const {
  std::set<std::string> out;
  for (const auto* paths : {&read, &mounted})
    for (const std::string& path : *paths) {
      const std::string* folder = root_above(mounted, path);
      out.insert(folder == nullptr ? path : *folder);
    }
  return {out.begin(), out.end()};
}

bool FileBundle::authored_by(const NodeId& node) const {
  return std::ranges::any_of(files, [&](const auto& one) { return one.second.author == node; });
}

Status check_bundle(const FileBundle& bundle) {
  const auto in_name = [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  };
  if (bundle.project.empty() || bundle.project.size() > kMaxProjectName ||
      !std::ranges::all_of(bundle.project, in_name))
    return fail(ErrorCode::kInvalid, json_text(bundle.project) + " is not a project's name");
  if (Status fits = check_bundle_size(bundle); !fits) return fits;
  for (const auto* paths : {&bundle.read, &bundle.mounted, &bundle.data})
    for (const std::string& path : *paths)
      if (Status plain = check_plain_path(path); !plain) return plain;
  for (const std::string& name : bundle.excluded)
    if (Status plain = check_plain_path(name.starts_with('/') ? name : "/" + name); !plain)
      return plain;
  const std::vector<std::string> roots = bundle.roots();
  for (const auto& [path, file] : bundle.files) {
    if (Status plain = check_plain_path(path); !plain) return plain;
    if (root_above(roots, path) == nullptr)
      return fail(ErrorCode::kInvalid, path + " is neither read nor mounted by the project");
    if (!from_base64(file.content) || !from_base64(file.acl))
      return fail(ErrorCode::kInvalid, "the content of " + path + " is not base64");
  }
  return {};
}

FileBundle revise(const FileBundle& before, FileBundle next, const NodeId& author) {
  std::erase_if(next.files, [](const auto& one) { return one.second.absent(); });
  const std::vector<std::string> roots = next.roots();
  size_t deleted = 0;
  for (const bool earlier : {false, true})
    for (const auto& [path, file] : before.files)
      if (file.absent() == earlier && deleted < kMaxDeletedFiles &&
          root_above(roots, path) != nullptr && next.files.try_emplace(path).second)
        ++deleted;
  for (auto& [path, file] : next.files) {
    const ProjectFile& old = file_at(before.files, path);
    const bool changed = file.digest() != old.digest();
    file.author = changed ? author : old.author;
    file.history = old.history;
    if (changed && !old.absent()) file.history.insert(file.history.begin(), old.digest());
    if (file.history.size() > kMaxFileHistory) file.history.resize(kMaxFileHistory);
  }
  next.version = before.version;
  next.forced = before.forced;
  return next;
}

std::string to_json(const FileBundle& bundle) {
  return json_text(bundle);
}

std::string to_json(const FileCheck& check) {
  return json_text(check);
}

Result<FileCheck> file_check_from_json(std::string_view json) {
  return from_json_text<FileCheck>(json, "a check of project files");
}

Result<FileBundle> bundle_from_json(std::string_view json) {
  auto bundle = from_json_text<FileBundle>(json, "project files");
  if (Status valid = bundle ? check_bundle(*bundle) : Status{}; !valid) return fail(valid.error());
  return bundle;
}

std::string bundle_key(std::string_view project) {
  return data_key(DataKind::kSecret, std::string(kBundlePrefix).append(project));
}

Result<FileBundle> bundle_in(const DataDoc& secret) {
  if (secret.labels.contains(kBundleLabel))
    if (auto bundle = bundle_from_json(as_text(from_base64(secret.data).value_or(Bytes{})));
        bundle && bundle_key(bundle->project) == data_key(secret.kind, secret.name))
      return bundle;
  return fail(ErrorCode::kInvalid, "secret " + secret.name +
                                       " holds no project files that this kith can read. Upgrade "
                                       "kith, or remove that secret");
}

}  // namespace kith
