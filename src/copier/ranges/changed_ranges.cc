#include "copier/ranges/changed_ranges.h"

#include <algorithm>
#include <cassert>

#include "base/escape.h"

namespace kith::copier {
namespace {

constexpr const char* kMissNote = "missed";

}  // namespace

TracedFile* ChangedRanges::find(uint64_t inode) {
  const auto file = files_.find(inode);
  return file == files_.end() ? nullptr : &file->second;
}

void ChangedRanges::trace(const Root& root, int fd, const struct stat& info) {
  if (support_ == nullptr || info.st_size < kLargeFile || files_.contains(info.st_ino)) return;
  const Status possible = support_->check(root.fd.get(), fd);
  obstacle_ = possible ? "" : possible.error().message;
  if (!possible) return;
  if (files_.size() >= kMaxFiles)
    files_.erase(
        std::ranges::min_element(files_, {}, [](auto& one) { return one.second.changed_at(); }));
  files_.try_emplace(info.st_ino, support_->trace, info.st_ino);
  assert(files_.size() <= kMaxFiles);
}

void ChangedRanges::mark_unread(uint64_t inode) {
  if (const auto row = manifest_.file_with_inode(inode); row && row->known.stamped())
    manifest_.set_trust(row->path, Trust::kUnread);
}

void ChangedRanges::collect(Instant now) {
  constexpr Duration kTidyEvery = std::chrono::minutes(1);
  constexpr Duration kTracedFor = std::chrono::days(8);
  for (auto& [inode, file] : files_) {
    if (file.collect(now)) mark_unread(inode);
    if (const auto row = file.missed(now) ? manifest_.file_with_inode(inode) : std::nullopt) {
      missed_ = row->path;
      support_->turn_off();
    }
  }
  if (!missed_.empty()) manifest_.set_note(kMissNote, missed_);
  if (in_use() && !support_->off().empty()) obstacle_ = support_->off(), forget();
  if (now < tidy_at_) return;
  tidy_at_ = now + kTidyEvery;
  std::erase_if(files_, [&](const auto& one) {
    return now > one.second.changed_at() + kTracedFor || manifest_.with_inode(one.first, 1).empty();
  });
}

void ChangedRanges::forget() {
  for (const auto& [inode, file] : files_)
    if (file.unaudited()) mark_unread(inode);
  files_.clear();
}

bool ChangedRanges::unaudited() const {
  return std::ranges::any_of(files_, [](const auto& one) { return one.second.unaudited(); });
}

bool ChangedRanges::audit(const Root& root, Instant now) {
  const auto due = [](const auto& one) { return one.second.unaudited(); };
  auto next = std::find_if(files_.lower_bound(audited_), files_.end(), due);
  if (next == files_.end()) next = std::ranges::find_if(files_, due);
  if (next == files_.end()) return false;
  const auto row = manifest_.file_with_inode(next->first);
  if (!row) return files_.erase(next), true;
  Finder finder(root);
  const auto name = finder.find(row->path).value_or(std::nullopt);
  const Fd fd = name ? open_file(name->parent, name->name) : Fd();
  if (next->second.audit(fd.get(), manifest_, *row, now)) {
    mark_unread(next->first);
    manifest_.commit(Manifest::Write::kLater);
  }
  audited_ = next->first + (next->second.audit_is_at_end() ? 1 : 0);
  return true;
}

std::string ChangedRanges::miss() {
  const std::string path = manifest_.note(kMissNote);
  if (path.empty()) return {};
  return escape_controls("/" + path) +
         " had a change that the kernel did not report, so the standby lacked it for a while. kith "
         "has sent it, "
         "and now reads large files whole. Check the primary's disk";
}

void ChangedRanges::dismiss_miss() {
  missed_.clear();
  manifest_.set_note(kMissNote, {});
}

std::string ChangedRanges::obstacle() const {
  if (!obstacle_.empty() || !in_use()) return obstacle_;
  if (std::ranges::any_of(files_, [](const auto& one) { return one.second.too_fragmented(); }))
    return "a file has more than 250,000 extents. Defragment it";
  return support_->trace.fault();
}

}  // namespace kith::copier
