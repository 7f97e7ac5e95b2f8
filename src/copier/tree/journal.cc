#include "copier/tree/journal.h"

#include <endian.h>
#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "copier/tree/file_moves.h"
#include "copier/tree/op_file.h"

namespace kith::copier {
namespace {

/// Up to this size a journal stays on its own disk, if it fits.
constexpr uint64_t kMovesElsewhere = 64 << 20;
constexpr uint64_t kMaxRecord = 1 << 20;
constexpr const char* kDraft = ".part";
/// Says before how many barriers all is durable. 0.2.0 leaves it empty, for one.
constexpr const char* kPastBarrier = ".links";

using Hasher = std::unique_ptr<XXH3_state_t, void (*)(XXH3_state_t*)>;

Hasher new_hasher() {
  Hasher state(XXH3_createState(), [](XXH3_state_t* own) { XXH3_freeState(own); });
  XXH3_128bits_reset(state.get());
  return state;
}

std::array<uint64_t, 2> checksum(const Hasher& state) {
  const XXH128_hash_t hash = XXH3_128bits_digest(state.get());
  return {htole64(hash.high64), htole64(hash.low64)};
}

template <class T>
std::span<uint8_t> writable_bytes(T& value) {
  return {reinterpret_cast<uint8_t*>(&value), sizeof value};
}

/// Repeating a write after a later link or rename has given its path another file would damage that
/// file.
class PastBarriers final : public OpSink {
 public:
  PastBarriers(std::string marker, uint64_t passed, Applier& applier, OpSink& next)
      : marker_(std::move(marker)), passed_(passed), applier_(applier), next_(next) {}

  Status put(const Op& op) override {
    if (op.kind != Op::Kind::kBarrier) return seen_ < passed_ ? Status{} : next_.put(op);
    if (++seen_ <= passed_) return {};
    if (Status synced = applier_.sync(); !synced) return synced;
    if (Status noted = replace_file(marker_, std::to_string(seen_)); !noted) return noted;
    return next_.put(op);
  }

 private:
  std::string marker_;
  uint64_t passed_;
  Applier& applier_;
  OpSink& next_;
  uint64_t seen_ = 0;
};

}  // namespace

JournalWriter::JournalWriter(std::string path) : path_(std::move(path)), hash_(new_hasher()) {}

JournalWriter::~JournalWriter() {
  if (fd_) unlink((path_ + kDraft).c_str());
}

Status JournalWriter::put(const Op& op) {
  const auto renames = [](Op::Kind kind) {
    return kind == Op::Kind::kMove || kind == Op::Kind::kPlace;
  };
  renames_or_links_ = renames_or_links_ || renames(op.kind) || op.kind == Op::Kind::kBarrier ||
                      (op.has_entry() && op.entry.kind == Entry::Kind::kHardLink);
  const Op::Kind before = std::exchange(last_, op.kind);
  if (before != op.kind && before != Op::Kind::kBarrier && op.kind != Op::Kind::kBarrier &&
      (renames(before) || renames(op.kind)))
    encode({Op::Kind::kBarrier}, buffer_);
  encode(op, buffer_);
  return buffer_.size() < kBuffer || holds(0) ? Status{} : flush();
}

bool JournalWriter::holds(uint64_t bytes) {
  if (size() + bytes <= kBuffer) return true;
  if (fd_ || renames_or_links_ || size() + bytes > kLargestBuffer) return false;
  if (borrow_memory && (memory_ = std::exchange(borrow_memory, {})()))
    buffer_.reserve(kLargestBuffer + kMaxOp);
  return memory_ != nullptr;
}

Status JournalWriter::write_back() {
  if (Status flushed = buffer_.size() < kMaxOpData ? Status{} : flush(); !flushed) return flushed;
  return !fd_ || fdatasync(fd_.get()) == 0 ? Status{} : errno_fault("sync", path_);
}

void JournalWriter::leave() {
  if ((fd_ || buffer_.size() >= kMaxOpData) && flush()) fd_ = Fd();
}

Status JournalWriter::move_elsewhere() {
  constexpr const char* kName = "journal";
  const auto folder = private_folder(elsewhere);
  if (!folder) return fail(folder.error());
  const std::string draft = path_ + kDraft;
  const std::string target = join_path(elsewhere, kName);
  Fd moved(openat(folder->get(), kName, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!moved) return errno_fault("create", target);
  if (Status copied = copy_range(fd_.get(), moved.get(), 0, size_); !copied) return copied;
  if (unlink(draft.c_str()) != 0 || symlink(target.c_str(), draft.c_str()) != 0)
    return errno_fault("create", draft);
  fd_ = std::move(moved);
  moved_to_ = elsewhere;
  return {};
}

Status JournalWriter::flush() {
  if (!fd_) {
    if (Status removed = Journal::remove(path_); !removed) return removed;
    fd_ = Fd(open((path_ + kDraft).c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (!fd_) return errno_fault("write", path_);
  }
  const bool large = size() >= kBuffer;
  const auto fits = [&] {
    return (large ? bulk_bytes : usable_bytes)(fd_.get()) >= std::ssize(buffer_);
  };
  if (large && moved_to_.empty() && !elsewhere.empty() && (size() > kMovesElsewhere || !fits()))
    if (Status moved = move_elsewhere(); !moved) return moved;
  const bool has_room = fits();
  if (!has_room) errno = ENOSPC;
  if (!has_room || !write_at(fd_.get(), buffer_, size_))
    return errno_fault("write", moved_to_.empty() ? path_ : "to " + moved_to_);
  XXH3_128bits_update(hash_.get(), buffer_.data(), buffer_.size());
  // It keeps pace with the disk, as Applier::paced does.
  if (size_ > 0 &&
      sync_file_range(fd_.get(), 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) != 0)
    return errno_fault("write", path_);
  size_ += buffer_.size();
  buffer_.clear();
  if (std::exchange(memory_, {})) buffer_.shrink_to_fit();
  return {};
}

Status JournalWriter::commit(std::string_view record) {
  uint64_t length = htole64(record.size());
  buffer_.insert(buffer_.end(), record.begin(), record.end());
  std::ranges::copy(writable_bytes(length), std::back_inserter(buffer_));
  if (Status flushed = flush(); !flushed) return flushed;
  auto sum = checksum(hash_);
  if (!write_at(fd_.get(), writable_bytes(sum), size_) || fsync(fd_.get()) != 0)
    return errno_fault("write", path_);
  // The folders that lead to it, and the text of the link.
  if (!moved_to_.empty() &&
      (syncfs(fd_.get()) != 0 || syncfs(open_root(parent_of(path_)).value_or(Fd()).get()) != 0))
    return errno_fault("sync", path_);
  if (rename((path_ + kDraft).c_str(), path_.c_str()) != 0) return errno_fault("write", path_);
  fd_ = Fd();
  return sync_folder(split_path(path_).first);
}

Result<Journal> Journal::open(const std::string& path) {
  Journal out;
  out.path_ = path;
  out.fd_ = Fd(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat info {};
  if (!out.fd_ || fstat(out.fd_.get(), &info) != 0) {
    const auto failed = errno_fault("open", path);
    const std::string missing = failed.value().code == ErrorCode::kNotFound ? folder(path) : "";
    if (missing.empty()) return failed;
    return fail(ErrorCode::kUnavailable,
                "the last round is in " + missing + ", which is missing. Mount its disk");
  }
  const auto damaged = fail(ErrorCode::kInvalid, path + " is damaged");
  // Other users may own the folder above a stage.
  if (info.st_uid != geteuid() && !folder(path).empty()) return damaged;
  struct {
    uint64_t length;
    std::array<uint64_t, 2> sum;
  } end{};
  const auto size = static_cast<uint64_t>(info.st_size);
  if (size < sizeof end) return damaged;
  if (const auto got = read_at(out.fd_.get(), writable_bytes(end), size - sizeof end); !got)
    return fail(got.error());
  const Hasher hash = new_hasher();
  const uint64_t summed = size - sizeof end.sum;
  Bytes buffer(static_cast<size_t>(std::min(JournalWriter::kBuffer, summed)));
  for (uint64_t at = 0; at < summed; at += buffer.size()) {
    const auto got = read_at(out.fd_.get(),
                             std::span(buffer).first(static_cast<size_t>(
                                 std::min<uint64_t>(buffer.size(), summed - at))),
                             at);
    if (!got) return fail(got.error());
    XXH3_128bits_update(hash.get(), buffer.data(), *got);
  }
  const uint64_t length = le64toh(end.length);
  if (checksum(hash) != end.sum || length > std::min(kMaxRecord, size - sizeof end)) return damaged;
  out.ops_end_ = size - sizeof end - length;
  buffer.resize(static_cast<size_t>(length));
  if (const auto got = read_at(out.fd_.get(), buffer, out.ops_end_); !got) return fail(got.error());
  out.record_ = as_text(buffer);
  return out;
}

std::string Journal::folder(const std::string& path) {
  std::error_code no_link;
  return std::filesystem::read_symlink(path, no_link).parent_path();
}

std::string Journal::draft(const std::string& path) {
  return path + kDraft;
}

Status Journal::remove(const std::string& path) {
  const bool is_link = !folder(path).empty();
  for (const char* ending : {"", kPastBarrier, kDraft}) {
    // The journal must not come back after a crash without its marker, nor a link without its file.
    if (*ending == '.' && (is_link || access((path + ending).c_str(), F_OK) == 0))
      if (Status synced = sync_folder(split_path(path).first); !synced) return synced;
    if (unlink((path + ending).c_str()) != 0 && errno != ENOENT)
      return errno_fault("remove", path + ending);
  }
  return {};
}

Status Journal::read(OpSink& sink) const {
  return read_ops(fd_.get(), 0, ops_end_, sink);
}

Status Journal::apply(Applier& applier, OpSink* through) const {
  const auto marker = read_file(path_ + kPastBarrier);
  if (!marker && marker.error().code != ErrorCode::kNotFound) return fail(marker.error());
  const uint64_t passed =
      marker ? std::max<uint64_t>(1, std::strtoull(marker->c_str(), nullptr, 10)) : 0;
  PastBarriers sink(path_ + kPastBarrier, passed, applier, through != nullptr ? *through : applier);
  if (Status done = read(sink); !done) return done;
  return applier.sync();
}

}  // namespace kith::copier
