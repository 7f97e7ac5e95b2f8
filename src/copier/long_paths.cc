#include "copier/long_paths.h"

#include <algorithm>
#include <array>
#include <cstdio>
#include <vector>

#include "copier/tree/files.h"
#include "copier/tree/ops.h"

namespace kith::copier {
namespace {

/// Leaves room below PATH_MAX for a short name, and for tar's `/proc/self/fd/N/`.
constexpr size_t kLongestForTar = 4000;
constexpr std::string_view kSparseName = "GNU.sparse.name";

/// Without `.` and extra slashes. Empty if it has `..`, which is left for tar to refuse.
std::string plain_path(std::string_view name) {
  std::string out;
  while (!name.empty()) {
    const std::string_view part = name.substr(0, name.find('/'));
    name.remove_prefix(std::min(name.size(), part.size() + 1));
    if (part == ".." || part.find('\0') != std::string_view::npos) return {};
    if (!part.empty() && part != ".") out.append(out.empty() ? "" : "/").append(part);
  }
  return out;
}

/// Its length counts its own digits.
std::string pax_record(std::string_view key, std::string_view value) {
  const std::string rest = " " + std::string(key) + "=" + std::string(value) + "\n";
  size_t length = rest.size();
  while (length != rest.size() + std::to_string(length).size()) ++length;
  return std::to_string(length) + rest;
}

/// Writes the size and the checksum.
void resize_member(std::string& header, size_t size) {
  const auto put_octal = [&](size_t at, size_t digits, size_t value) {
    header[at + digits] = '\0';
    for (; digits > 0; value /= 8) header[at + --digits] = static_cast<char>('0' + value % 8);
  };
  put_octal(124, 11, size);
  header.replace(148, 8, 8, ' ');
  size_t sum = 0;
  for (const char byte : header) sum += static_cast<uint8_t>(byte);
  put_octal(148, 6, sum);
}

/// Both folders keep their times.
Status rename_beneath(int root, const std::string& from, const std::string& to) {
  const auto [from_folder, from_name] = split_path(from);
  const auto [to_folder, to_name] = split_path(to);
  const Fd source = open_beneath(root, from_folder);
  const Fd target = open_beneath(root, to_folder);
  struct stat of_source {};
  struct stat of_target {};
  if (!source || !target || fstat(source.get(), &of_source) != 0 ||
      fstat(target.get(), &of_target) != 0 ||
      renameat(source.get(), from_name.c_str(), target.get(), to_name.c_str()) != 0 ||
      futimens(source.get(), std::array{of_source.st_atim, of_source.st_mtim}.data()) != 0 ||
      futimens(target.get(), std::array{of_target.st_atim, of_target.st_mtim}.data()) != 0)
    return errno_fault("create", to.substr(0, 200) + "...");
  return {};
}

}  // namespace

Result<std::string> LongPaths::shorten(ByteView bytes) {
  std::string out;
  out.reserve(bytes.size());
  while (!bytes.empty()) {
    const size_t count = std::min(bytes.size(), kTarBlock - block_.size());
    block_ += as_text(bytes.first(count));
    bytes = bytes.subspan(count);
    if (block_.size() < kTarBlock) break;
    const bool records = end_.expects_records();
    if (!records && !extended_.empty())
      out += rewritten(std::exchange(extended_, {}), block_[156] == '1');
    end_.read(as_bytes(block_));
    (records || end_.expects_records() ? extended_ : out) += block_;
    block_.clear();
    if (extended_.size() > kMaxPaxRecords)
      return fail(ErrorCode::kTooLarge, "a header in the tar stream is larger than 16 MiB");
    if (remembered_ > kMaxRemembered)
      return fail(ErrorCode::kTooLarge,
                  "the tar stream has more than 64 MiB of paths that are longer than 4,000 bytes");
  }
  return out;
}

std::string LongPaths::rewritten(std::string member, bool hard_link) {
  const auto records = pax_records(std::string_view(member).substr(kTarBlock));
  const bool sparse = std::ranges::count(records, kSparseName, &PaxRecord::key) != 0;
  std::string text;
  bool changed = false;
  for (const auto& [key, value] : records) {
    if (sparse && key == "path") continue;  // the sparse name replaces it
    const bool is_path = key == "path" || key == kSparseName || (hard_link && key == "linkpath");
    const std::string name = is_path ? short_name(value) : "";
    changed = changed || !name.empty();
    text += pax_record(key, name.empty() ? value : name);
  }
  if (!changed) return member;
  member.resize(kTarBlock);
  resize_member(member, text.size());
  text.resize((text.size() + kTarBlock - 1) / kTarBlock * kTarBlock);
  return member + text;
}

/// Empty: the record stays as it is.
std::string LongPaths::short_name(std::string_view name) {
  const std::string path = plain_path(name);
  const size_t slash = path.rfind('/', kLongestForTar);
  if (path.size() <= kLongestForTar || path.size() > kMaxPath || slash == std::string::npos)
    return {};
  if (!short_names_.contains(path)) {
    // It stays below its ancestors, because tar sets a folder's time when the stream leaves it.
    short_names_[path] =
        path.substr(0, slash) + "/.kith-long-" + std::to_string(hash_of(as_bytes(path), 0).low);
    remembered_ += path.size();
  }
  return (name.starts_with("./") ? "./" : "") + short_names_.at(path);
}

Status LongPaths::put_in_place(int root) const {
  for (const auto& [path, name] : short_names_)
    if (Status moved = rename_beneath(root, name, path); !moved) return moved;
  return {};
}

}  // namespace kith::copier
