#include "copier/tree/keeper.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>

#include "base/escape.h"
#include "base/size_text.h"
#include "copier/tree/file_moves.h"
#include "copier/tree/root.h"

namespace kith::copier {

void count_file(KeptCopy& kept, const std::string& path) {
  constexpr size_t kLongestName = 80;
  ++kept.files;
  if (kept.names.size() < KeptCopy::kMaxNames)
    kept.names.push_back(escape_controls(
        path.size() > kLongestName ? "..." + path.substr(path.size() - kLongestName) : path));
}

Keeper::Keeper(KeptCopy kept, int root, std::string stage, WithoutRoom rule, bool counts,
               MakeRoom make_room)
    : before_(kept),
      kept_(std::move(kept)),
      stage_(std::move(stage)),
      rule_(rule),
      counts_(counts),
      make_room_(std::move(make_room)),
      room_(usable_bytes(root)) {
  // A fifth of the disk stays free. Beyond that each kept copy gets so little that many fit.
  if (rule != WithoutRoom::kRefuse)
    room_ = std::max(room_ - disk_bytes(root) / 5, room_ / 16 - kept_.bytes);
}

Status Keeper::save(const std::string& path, const Manifest::Known& known, int base, bool removed) {
  const std::string origin = known.origin == Manifest::kSamePath ? path : known.origin;
  struct stat info {};
  const bool there = fstat(base, &info) == 0;
  const int64_t bytes = data_bytes(info);
  if (rule_ == WithoutRoom::kSkip && (!there || bytes > room_)) {
    kept_.partial = true;
    return {};
  }
  if (!there)
    return at_path(origin, fail(ErrorCode::kConflict, "it was changed or removed there just now"));
  if (!into_) {
    auto into = private_folder(stage_, kStagedKept);
    if (!into) return fail(into.error());
    into_ = std::move(*into);
  }
  if (counts_) count_file(kept_, origin);
  if (!removed && bytes > room_ && rule_ == WithoutRoom::kRefuse)
    room_ += make_room_(bytes - room_);
  if (!removed && bytes > room_) {
    if (rule_ == WithoutRoom::kRefuse)
      return at_path(origin, fail(ErrorCode::kTooLarge,
                                  "its old version needs " + size_text(bytes) + " there"));
    kept_.partial = true;
    by_blocks_[known.stamp.inode] = origin;
    return {};
  }
  if (!removed || rule_ == WithoutRoom::kSkip) room_ -= bytes;
  // A round stores only a record that has changed, and a file of holes has no bytes.
  kept_.bytes += std::max<int64_t>(bytes, known.entry.size == 0 ? 0 : 1);
  return at_path(origin, (removed ? link_file : copy_file)(base, into_.get(), origin));
}

Status Keeper::before_removal(const std::string& path, const Manifest::Known& known, int base) {
  if (const auto begun = by_blocks_.extract(known.stamp.inode)) {
    kept_.bytes += known.stamp.size;
    return link_file(base, into_.get(), begun.mapped());
  }
  return save(path, known, base, true);
}

Status Keeper::before_write(const std::string& path, const Manifest::Known& known, int base,
                            uint64_t offset, uint64_t length) {
  if (!known.origin.empty())
    if (Status saved = save(path, known, base, false); !saved) return saved;
  const auto origin = by_blocks_.find(known.stamp.inode);
  if (origin == by_blocks_.end() || std::cmp_greater_equal(offset, known.stamp.size)) return {};
  const auto [above, name] = split_path(join_path(kBlocksFolder, origin->second));
  const auto parent = make_beneath(into_.get(), above);
  if (!parent) return fail(parent.error());
  const Fd blocks(openat(parent->get(), name.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (!blocks) return errno_fault("save", origin->second);
  kept_.bytes += static_cast<int64_t>(length);
  return at_path(origin->second, copy_range(base, blocks.get(), offset, length));
}

Status Keeper::sync() const {
  return !into_ || syncfs(into_.get()) == 0 ? Status{} : errno_fault("sync", stage_);
}

}  // namespace kith::copier
