#include "copier/tree/follower.h"

#include <algorithm>

#include "copier/tree/file_moves.h"

namespace kith::copier {
namespace {

/// Further files of a round are checked only once.
constexpr size_t kMaxBases = 10'000;

tl::unexpected<Error> unexpected_op() {
  return fail(ErrorCode::kInvalid, "damaged copy data: an unexpected operation");
}

}  // namespace

tl::unexpected<Error> changed_by_others() {
  return fail(ErrorCode::kConflict,
              "files of the copy were changed or removed there, and are being repaired");
}

Follower::Follower(Manifest& manifest, const Root& root, Keeper* keeper)
    : manifest_(manifest),
      root_(root),
      keeper_(keeper),
      erased_([this](const std::string& path, const Known& known) -> Status {
        made_.reset();
        if (manifest_.with_inode(known.stamp.inode, 2).size() > 1)
          if (Status intact = build_on(path, known); !intact) return intact;
        if (keeper_ == nullptr || !known.is(Entry::Kind::kFile) || !keeper_->wants(known))
          return {};
        return keeper_->before_removal(path, known, open_base(path, known).get());
      }) {}

Fd Follower::open_base(const std::string& path, const Known& known) const {
  const auto moved = moved_from_.find(known.stamp.inode);
  for (const std::string& at : {path, moved == moved_from_.end() ? known.origin : moved->second}) {
    Fd file = open_file_beneath(root_.fd.get(), root_.only.empty() ? at : root_.only);
    if (struct stat info{};
        file && fstat(file.get(), &info) == 0 && info.st_ino == known.stamp.inode)
      return file;
  }
  return Fd();
}

/// Writing to a file, or changing one of its names, moves the stamp of all its names.
Status Follower::build_on(const std::string& path, const Known& known) {
  if (known.trust == Trust::kWritten) return {};
  Finder finder(root_);
  const auto name = finder.find(path);
  if (!name) return fail(name.error());
  if (!*name || !known.matches((*name)->info)) return changed_by_others();
  if (bases_.size() < kMaxBases) bases_.emplace_back(path, (*name)->info);
  for (const Manifest::Row& row : manifest_.with_inode(known.stamp.inode))
    manifest_.set_trust(row.path, Trust::kWritten);
  return {};
}

Status Follower::check_bases() const {
  // Not the ctime, which the keeper's links move.
  const auto state = [](const struct stat& info) {
    return std::tuple(info.st_ino, info.st_size, info.st_mtim.tv_sec, info.st_mtim.tv_nsec);
  };
  Finder finder(root_);
  for (const auto& [path, before] : bases_)
    if (const auto name = finder.find(path);
        !name || !*name || state((*name)->info) != state(before))
      return changed_by_others();
  return {};
}

Status Follower::put(const Op& op) {
  if (op.writes_blocks()) return write(op);
  close_file();
  if (op.has_entry()) return put_entry(op);
  if (op.kind == Op::Kind::kRemove) return manifest_.erase(op.path, erased_);
  if (op.kind == Op::Kind::kMove) return move(std::string(as_text(op.bytes)), op.path);
  if (op.kind != Op::Kind::kPlace) return unexpected_op();
  return manifest_.place_moved(erased_, [](const std::string&, const Known&) { return Status{}; });
}

Status Follower::move(const std::string& from, const std::string& to) {
  const auto known = manifest_.find(from);
  if (!known) return unexpected_op();
  if (Status intact = build_on(from, *known); !intact) return intact;
  if (moved_from_.size() < kMaxBases) moved_from_.emplace(known->stamp.inode, from);
  return manifest_.move_out(from, to) ? Status{} : unexpected_op();
}

Status Follower::put_entry(const Op& op) {
  using enum Entry::Kind;
  const Entry::Kind kind = op.entry.kind;
  if (const std::string above = split_path(op.path).first; made_ != above) {
    if (Status made = manifest_.make_folder(above, erased_); !made) return made;
    made_ = above;
  }
  std::optional<Known> before = manifest_.find(op.path);
  if (before &&
      !(before->is(kind) && (kind == kFolder || (kind == kFile && op.kind == Op::Kind::kPut)))) {
    if (Status gone = manifest_.erase(op.path, erased_); !gone) return gone;
    before.reset();
  }
  if (kind == kHardLink) {
    const auto target = manifest_.find(op.entry.target);
    if (Status intact = target ? build_on(op.entry.target, *target) : unexpected_op(); !intact)
      return intact;
  }
  if (kind != kFile) {
    manifest_.put(op.path, {op.entry, {}, Trust::kWritten}, before);
    return manifest_.health();
  }
  if (before)
    if (Status intact = build_on(op.path, *before); !intact) return intact;
  const uint64_t size = op.entry.size;
  file_.emplace(File{
      op.path, op.entry, before, {manifest_, op.path, before ? &before->entry : nullptr, size}});
  file_->resized_from = file_->stored.skip_unchanged();
  load_chunk();
  if (!before || before->entry.size == size) return manifest_.health();
  return overwrite(size, before->entry.size - std::min(size, before->entry.size));
}

Status Follower::overwrite(uint64_t offset, uint64_t length) {
  std::optional<Known>& before = file_->before;
  if (!before) return {};
  Status kept = keeper_ != nullptr && keeper_->wants(*before)
                    ? keeper_->before_write(file_->path, *before,
                                            open_base(file_->path, *before).get(), offset, length)
                    : Status{};
  before->origin.clear();
  return kept;
}

/// The primary sends every block that is new, or has a new length, unless it is a hole.
void Follower::load_chunk() {
  File& file = *file_;
  file.old = file.stored.old(file.chunk);
  file.hashes = file.stored.zeros(chunk_length(file.entry.size, file.chunk));
  std::copy_n(file.old.begin(), std::min(file.old.size(), file.hashes.size()), file.hashes.begin());
}

void Follower::advance_to(uint64_t chunk) {
  while (file_->chunk < chunk) {
    file_->stored.store(file_->chunk++, file_->hashes, file_->old);
    file_->chunk = std::max(file_->chunk, std::min(chunk, file_->resized_from));
    load_chunk();
  }
}

Status Follower::write(const Op& op) {
  const bool data = op.kind == Op::Kind::kData;
  const uint64_t length = data ? op.bytes.size() : op.length;
  const uint64_t end = op.offset + length;
  if (!file_ || end > file_->entry.size || op.offset % kBlock != 0 ||
      op.offset / kChunk < file_->chunk || (end % kBlock != 0 && end != file_->entry.size) ||
      length > kChunk)
    return fail(ErrorCode::kInvalid, "damaged copy data: a block outside its file");
  for (size_t at = 0; at < length; at += kBlock) {
    const size_t block = std::min(kBlock, static_cast<size_t>(length) - at);
    advance_to((op.offset + at) / kChunk);
    file_->hashes[static_cast<size_t>((op.offset + at) % kChunk) / kBlock] =
        data ? hash_of(op.bytes.subspan(at, block), manifest_.seed())
             : file_->stored.zeros(block).front();
  }
  return overwrite(op.offset, length);
}

void Follower::close_file(const std::optional<struct stat>& written) {
  if (!file_) return;
  advance_to(chunks_in(file_->entry.size));
  Known now = file_->before.value_or(Known{});
  now.entry = file_->entry;
  now.entry.content = file_->stored.finish();
  now.trust = written && written->st_nlink == 1 ? Trust::kConfirmed : Trust::kWritten;
  if (written) now.stamp = stamp_of(*written);
  manifest_.put(file_->path, now, file_->before);
  file_.reset();
}

Status Follower::stamp() {
  Finder finder(root_);
  Finder targets(root_);
  while (const auto row = manifest_.next_with(Trust::kWritten, {})) {
    const auto name = finder.find(row->path);
    if (!name) return fail(name.error());
    Known now = row->known;
    now.stamp = *name ? stamp_of((*name)->info) : FileStamp{};
    bool right =
        *name && (!now.is(Entry::Kind::kFile) || std::cmp_equal(now.stamp.size, now.entry.size));
    if (right && now.is(Entry::Kind::kHardLink)) {
      const auto target = targets.find(now.entry.target);
      right = target && *target && (*target)->info.st_ino == now.stamp.inode;
    }
    now.trust = right ? Trust::kConfirmed : Trust::kUnread;
    manifest_.put(row->path, now, row->known);
  }
  return manifest_.health();
}

}  // namespace kith::copier
