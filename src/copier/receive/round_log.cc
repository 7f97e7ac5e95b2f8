#include "copier/receive/round_log.h"

#include <endian.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>

#include "copier/places.h"
#include "copier/tree/journal.h"
#include "copier/tree/manifest.h"
#include "copier/tree/op_file.h"

namespace kith::copier {
namespace {

constexpr uint64_t kLogFormat = 1;  ///< the seed of the checksums
/// A torn write then damages no earlier record.
constexpr uint64_t kLogPage = 4096;
/// A write to blocks that the file has already needs no commit of the file system's journal.
constexpr uint64_t kLogStep = 256 << 10;
constexpr uint64_t kLargestLogRecord = JournalWriter::kLargestBuffer + (1 << 20);

struct RecordHead {
  std::array<uint8_t, 16> checksum;
  uint64_t generation;
  uint32_t ops;
  uint32_t commit;
};

uint64_t rounded_up(uint64_t bytes, uint64_t unit) {
  return (bytes + unit - 1) / unit * unit;
}

Bytes record_checksum(std::initializer_list<ByteView> pieces) {
  const std::unique_ptr<XXH3_state_t, XXH_errorcode (*)(XXH3_state_t*)> state(XXH3_createState(),
                                                                              XXH3_freeState);
  XXH3_128bits_reset_withSeed(state.get(), kLogFormat);
  for (const ByteView piece : pieces) XXH3_128bits_update(state.get(), piece.data(), piece.size());
  const XXH128_hash_t hash = XXH3_128bits_digest(state.get());
  return packed({{hash.high64, hash.low64}});
}

/// With zeros up to `length`. False, with errno, if that fails.
bool write_record(int fd, uint64_t at, uint64_t length, uint64_t generation, ByteView ops,
                  std::string_view commit) {
  RecordHead head{{},
                  generation,
                  htole32(static_cast<uint32_t>(ops.size())),
                  htole32(static_cast<uint32_t>(commit.size()))};
  const ByteView first(reinterpret_cast<const uint8_t*>(&head), sizeof head);
  std::ranges::copy(record_checksum({first.subspan(sizeof head.checksum), ops, as_bytes(commit)}),
                    head.checksum.begin());
  Bytes last(static_cast<size_t>(length) - sizeof head - ops.size());
  std::ranges::copy(commit, last.begin());
  const auto piece = [](ByteView bytes) {
    return iovec{const_cast<uint8_t*>(bytes.data()), bytes.size()};
  };
  // One call, so that whole pages are written and none is read first.
  const std::array pieces = {piece(first), piece(ops), piece(last)};
  errno = ENOSPC;  // of a short write
  return std::cmp_equal(pwritev(fd, pieces.data(), pieces.size(), static_cast<off_t>(at)), length);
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

std::string RoundLog::path(const Lane& lane, size_t file) const {
  return folder_ + "/rounds-" + std::to_string(lane.first_file + file);
}

void RoundLog::load(Lane& lane, size_t file, Records& out) {
  const auto segment = std::make_shared<Segment>();
  segment->fd = open_file(AT_FDCWD, path(lane, file));
  lane.files[file] = segment;
  // A copier may have ended between a write and its flush.
  (void)fdatasync(segment->fd.get());
  Bytes bytes;
  const auto read = [&](uint64_t at, uint64_t length) {
    bytes.resize(static_cast<size_t>(std::min(length, kLargestLogRecord)));
    return read_at(segment->fd.get(), bytes, at).value_or(0) == length;
  };
  RecordHead head{};
  for (uint64_t at = 0; read(at, sizeof head); at += rounded_up(bytes.size(), kLogPage)) {
    std::memcpy(&head, bytes.data(), sizeof head);
    if (at == 0) segment->generation = head.generation;
    const uint64_t ops_end = sizeof head + uint64_t{le32toh(head.ops)};
    if (head.generation != segment->generation || !read(at, ops_end + le32toh(head.commit)) ||
        !std::ranges::equal(record_checksum({ByteView(bytes).subspan(sizeof head.checksum)}),
                            head.checksum))
      break;
    auto commit = decode_message(as_text(ByteView(bytes).subspan(static_cast<size_t>(ops_end))));
    if (!commit || commit->kind != Message::Kind::kCommit || commit->bases.empty()) break;
    out.push_back(std::make_shared<Record>(
        Record{std::move(*commit), segment, at + sizeof head, at + ops_end}));
  }
}

RoundLog::Records RoundLog::load() {
  Records out;
  for (Lane* lane : {&small_, &large_})
    for (size_t file = 0; file < lane->files.size(); ++file) load(*lane, file, out);
  return out;
}

std::shared_ptr<void> RoundLog::admit_large() {
  const auto folder = open_root(folder_);
  const bool has_room =
      folder && std::cmp_greater(usable_bytes(folder->get()), 4 * large_.file_bytes);
  const std::lock_guard lock(mutex_);
  if (!has_room || !admitted_.expired()) return nullptr;
  const std::shared_ptr<void> right = std::make_shared<bool>();
  admitted_ = right;
  return right;
}

void RoundLog::shrink() {
  const std::lock_guard lock(large_.writing);
  if (large_.current.use_count() == 1) large_.current.reset();
  if (std::ranges::all_of(large_.files, &std::weak_ptr<Segment>::expired))
    for (size_t file = 0; file < large_.files.size(); ++file) unlink(path(large_, file).c_str());
}

bool RoundLog::make_room(Lane& lane, uint64_t bytes) {
  struct stat info {};
  std::shared_ptr<Segment>& current = lane.current;
  if (current && (current->failed || current->written + bytes > lane.file_bytes ||
                  fstat(current->fd.get(), &info) != 0 || info.st_nlink == 0))
    current.reset();
  for (size_t file = 0; file < lane.files.size(); ++file) {
    if (!lane.files[file].expired() || (current && current->written < kLogStep)) continue;
    Fd fd(open(path(lane, file).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (!fd || fstat(fd.get(), &info) != 0 || (info.st_size == 0 && !sync_folder(folder_)))
      return false;
    lane.files[file] = current = std::make_shared<Segment>();
    current->fd = std::move(fd);
    current->size = static_cast<uint64_t>(info.st_size);
  }
  return current && std::cmp_greater(usable_bytes(current->fd.get()), bytes + kLogStep);
}

Result<std::shared_ptr<RoundLog::Record>> RoundLog::append(ByteView ops, const Message& commit) {
  const std::string text = encode(commit);
  const uint64_t length = rounded_up(sizeof(RecordHead) + ops.size() + text.size(), kLogPage);
  Lane& lane = ops.size() > JournalWriter::kBuffer ? large_ : small_;
  std::unique_lock lock(lane.writing);
  if (length > kLargestLogRecord || !make_room(lane, length)) return nullptr;
  const std::shared_ptr<Segment> segment = lane.current;
  const uint64_t at = segment->written;
  const bool grows = at + length > segment->size;
  if (grows) segment->size = rounded_up(at + length, kLogStep);
  if (!write_record(segment->fd.get(), at, grows ? segment->size - at : length, segment->generation,
                    ops, text))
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

}  // namespace kith::copier
