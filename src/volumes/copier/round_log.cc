#include "volumes/copier/round_log.h"

#include <endian.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstring>

#include "volumes/copier/places.h"
#include "volumes/tree/manifest.h"
#include "volumes/tree/op_file.h"

namespace kith::volumes {
namespace {

constexpr uint64_t kLogFormat = 1;  ///< the seed of the checksums
/// A torn write then damages no earlier record.
constexpr uint64_t kLogPage = 4096;
/// A write to blocks that the file has already needs no commit of the file system's journal.
constexpr uint64_t kLogStep = 256 << 10;

struct RecordHead {
  std::array<uint8_t, 16> checksum;
  uint64_t generation;
  uint32_t ops;
  uint32_t commit;
};

uint64_t rounded_up(uint64_t bytes, uint64_t unit) {
  return (bytes + unit - 1) / unit * unit;
}

Bytes record_checksum(ByteView record) {
  return packed({hash_of(record.subspan(sizeof RecordHead::checksum), kLogFormat)});
}

Bytes make_record(uint64_t generation, ByteView ops, std::string_view commit) {
  const RecordHead head{{},
                        generation,
                        htole32(static_cast<uint32_t>(ops.size())),
                        htole32(static_cast<uint32_t>(commit.size()))};
  Bytes out(sizeof head + ops.size() + commit.size());
  std::memcpy(out.data(), &head, sizeof head);
  std::ranges::copy(commit, std::ranges::copy(ops, out.begin() + sizeof head).out);
  std::ranges::copy(record_checksum(out), out.begin());
  return out;
}

}  // namespace

/// One generation of one file.
struct RoundLog::Segment {
  Fd fd = Fd();
  uint64_t generation = random_number();
  uint64_t size = 0;
  std::atomic<uint64_t> written = 0;
  std::atomic<bool> failed = false;  ///< it may have a gap, which would hide later records
  std::mutex syncing;
  uint64_t synced = 0;

  /// All that wait meanwhile share the next flush.
  Status sync(uint64_t until) {
    const std::lock_guard lock(syncing);
    if (synced >= until) return {};
    if (failed) return fail("cannot write the log of rounds");
    const uint64_t end = written;
    if (fdatasync(fd.get()) != 0) return failed = true, errno_fault("sync", "the log of rounds");
    synced = end;
    return {};
  }
};

Status RoundLog::Record::read(OpSink& sink) const {
  return read_ops(segment->fd.get(), begin, end, sink);
}

std::string RoundLog::path(size_t file) const {
  return folder_ + "/rounds-" + std::to_string(file);
}

RoundLog::Records RoundLog::load() {
  Records out;
  for (size_t file = 0; file < files_.size(); ++file) {
    const auto segment = std::make_shared<Segment>();
    segment->fd = open_file(AT_FDCWD, path(file));
    files_[file] = segment;
    // A copier may have ended between a write and its flush.
    (void)fdatasync(segment->fd.get());
    Bytes bytes;
    const auto read = [&](uint64_t at, uint64_t length) {
      bytes.resize(static_cast<size_t>(std::min(length, kMaxFileBytes)));
      return read_at(segment->fd.get(), bytes, at).value_or(0) == length;
    };
    RecordHead head{};
    for (uint64_t at = 0; read(at, sizeof head); at += rounded_up(bytes.size(), kLogPage)) {
      std::memcpy(&head, bytes.data(), sizeof head);
      if (at == 0) segment->generation = head.generation;
      const uint64_t ops_end = sizeof head + uint64_t{le32toh(head.ops)};
      if (head.generation != segment->generation || !read(at, ops_end + le32toh(head.commit)) ||
          !std::ranges::equal(record_checksum(bytes), head.checksum))
        break;
      auto commit = decode_message(as_text(ByteView(bytes).subspan(static_cast<size_t>(ops_end))));
      if (!commit || commit->kind != Message::Kind::kCommit || commit->bases.empty()) break;
      out.push_back(std::make_shared<Record>(
          Record{std::move(*commit), segment, at + sizeof head, at + ops_end}));
    }
  }
  return out;
}

bool RoundLog::make_room(uint64_t bytes) {
  struct stat info {};
  if (current_ && (current_->failed || current_->written + bytes > kMaxFileBytes ||
                   fstat(current_->fd.get(), &info) != 0 || info.st_nlink == 0))
    current_.reset();
  for (size_t file = 0; file < files_.size(); ++file) {
    if (!files_[file].expired() || (current_ && current_->written < kLogStep)) continue;
    Fd fd(open(path(file).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (!fd || fstat(fd.get(), &info) != 0 || (info.st_size == 0 && !sync_folder(folder_)))
      return false;
    files_[file] = current_ = std::make_shared<Segment>();
    current_->fd = std::move(fd);
    current_->size = static_cast<uint64_t>(info.st_size);
  }
  return current_ && std::cmp_greater(usable_bytes(current_->fd.get()), bytes + kLogStep);
}

Result<std::shared_ptr<RoundLog::Record>> RoundLog::append(ByteView ops, const Message& commit) {
  const std::string text = encode(commit);
  const uint64_t length = rounded_up(sizeof(RecordHead) + ops.size() + text.size(), kLogPage);
  std::unique_lock lock(writing_);
  if (!make_room(length)) return nullptr;
  const std::shared_ptr<Segment> segment = current_;
  const uint64_t at = segment->written;
  Bytes bytes = make_record(segment->generation, ops, text);
  const bool grows = at + length > segment->size;
  if (grows) segment->size = rounded_up(at + length, kLogStep);
  bytes.resize(static_cast<size_t>(grows ? segment->size - at : length));
  if (!write_at(segment->fd.get(), bytes, at))
    return segment->failed = true, errno_fault("write to", folder_);
  segment->written += length;
  lock.unlock();
  if (Status synced = segment->sync(at + length); !synced) return fail(synced.error());
  const uint64_t begin = at + sizeof(RecordHead);
  auto record = std::make_shared<Record>(Record{commit, segment, begin, begin + ops.size()});
  keep(record);
  return record;
}

void RoundLog::keep(const std::shared_ptr<Record>& record) {
  const std::lock_guard lock(mutex_);
  unsettled_.push_back(record);
}

RoundLog::Records RoundLog::unsettled(const StorageItem& item) const {
  const std::lock_guard lock(mutex_);
  Records out;
  for (const auto& record : unsettled_)
    if (std::ranges::count(record->commit.items, item) != 0) out.push_back(record);
  return out;
}

void RoundLog::release(const Records& records) {
  const std::lock_guard lock(mutex_);
  for (const auto& record : records) std::erase(unsettled_, record);
}

}  // namespace kith::volumes
