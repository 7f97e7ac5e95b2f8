#include "copier/sqlite_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <bit>
#include <filesystem>

#include "copier/tree/files.h"

namespace kith::copier {
namespace {

constexpr off_t kPendingByte = 0x40000000;
constexpr off_t kReservedByte = kPendingByte + 1;
constexpr off_t kSharedByte = kPendingByte + 2;
constexpr off_t kLockBytes = 512;
constexpr std::string_view kJournalMagic = "\xd9\xd5\x05\xf9\x20\xa1\x63\xd7";
constexpr size_t kJournalHeader = 28;
constexpr std::string_view kSqliteMagic = "SQLite format 3";

Fd open_if_regular(const std::string& path) {
  if (std::error_code unknown; !std::filesystem::is_regular_file(path, unknown)) return Fd();
  return Fd(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
}

/// Shorter at the end of the file, and empty after an error.
Bytes sqlite_bytes(int fd, uint64_t offset, size_t length) {
  Bytes out(length);
  out.resize(read_at(fd, out, offset).value_or(0));
  return out;
}

uint32_t sqlite_number(const Bytes& bytes, size_t at) {
  uint32_t value = 0;
  for (size_t i = 0; i < 4; ++i) value = value << 8 | bytes[at + i];
  return value;
}

bool is_write_locked(int database, off_t byte) {
  struct flock lock {};
  lock.l_type = F_RDLCK;
  lock.l_start = byte;
  lock.l_len = 1;
  return fcntl(database, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_WRLCK &&
         lock.l_start >= kPendingByte;
}

/// Writes the journal's pages back, up to the first that was not written whole.
Status play_journal(int database, int journal, uint64_t size) {
  const Bytes first = sqlite_bytes(journal, 0, kJournalHeader);
  if (first.size() != kJournalHeader) return fail("its journal cannot be read");
  const uint64_t pages = sqlite_number(first, 16);
  const uint32_t sector = sqlite_number(first, 20);
  const uint32_t page = sqlite_number(first, 24);
  const auto within = [](uint32_t value, uint32_t least) {
    return std::has_single_bit(value) && value >= least && value <= 65'536;
  };
  if (!within(sector, 32) || !within(page, 512)) return fail("its journal is damaged");
  if (ftruncate(database, static_cast<off_t>(pages * page)) != 0)
    return errno_fault("truncate", "it");
  for (uint64_t at = 0; at + sector <= size; at = (at + sector - 1) / sector * sector) {
    const Bytes header = sqlite_bytes(journal, at, kJournalHeader);
    if (header.size() != kJournalHeader) return fail("its journal cannot be read");
    if (!as_text(header).starts_with(kJournalMagic)) break;
    at += sector;
    // The largest count stands for all that follows.
    for (uint32_t left = sqlite_number(header, 8); left > 0; --left, at += page + 8) {
      if (at + page + 8 > size) return {};
      const Bytes record = sqlite_bytes(journal, at, page + 8);
      if (record.size() != page + 8) return fail("its journal cannot be read");
      uint32_t sum = sqlite_number(header, 12);
      for (size_t back = 200; back < page; back += 200) sum += record[4 + page - back];
      const uint64_t number = sqlite_number(record, 0);
      if (number == 0 || sum != sqlite_number(record, 4 + page)) return {};
      if (number > pages) continue;
      if (Status written =
              write_at(database, ByteView(record).subspan(4, page), (number - 1) * page);
          !written)
        return written;
    }
  }
  return {};
}

Status roll_back_locked(int database, int journal) {
  struct stat info {};
  if (fstat(journal, &info) != 0) return errno_fault("examine", "its journal");
  if (!is_live_journal(journal)) return {};
  const auto size = static_cast<uint64_t>(info.st_size);
  // Another file says whether such a transaction was committed.
  if (as_text(sqlite_bytes(journal, size - kJournalMagic.size(), kJournalMagic.size())) ==
      kJournalMagic)
    return fail("its transaction spans several databases");
  if (Status played = play_journal(database, journal, size); !played) return played;
  if (fsync(database) != 0 || ftruncate(journal, 0) != 0 || fsync(journal) != 0)
    return errno_fault("write to", "it");
  return {};
}

}  // namespace

bool is_sqlite_with_wal(int database) {
  constexpr size_t kWriteVersion = 18;
  const Bytes head = sqlite_bytes(database, 0, kWriteVersion + 1);
  return head.size() > kWriteVersion && as_text(head).starts_with(kSqliteMagic) &&
         head[kWriteVersion] == 2;
}

bool is_sqlite_with_wal(const std::string& path) {
  return is_sqlite_with_wal(open_if_regular(path).get());
}

bool is_sqlite(const std::string& path) {
  return as_text(sqlite_bytes(open_if_regular(path).get(), 0, kSqliteMagic.size())) == kSqliteMagic;
}

bool has_exclusive_lock(int database) {
  return is_write_locked(database, kSharedByte);
}

bool has_reserved_lock(int database) {
  return is_write_locked(database, kReservedByte);
}

bool is_live_journal(int journal) {
  return as_text(sqlite_bytes(journal, 0, kJournalMagic.size())) == kJournalMagic;
}

Status roll_back_sqlite(int database, int journal) {
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_start = kPendingByte;
  lock.l_len = kLockBytes;
  if (fcntl(database, F_OFD_SETLK, &lock) != 0)
    return fail(ErrorCode::kUnavailable, "it is in use");
  const Status done = roll_back_locked(database, journal);
  lock.l_type = F_UNLCK;
  (void)fcntl(database, F_OFD_SETLK, &lock);
  return done;
}

}  // namespace kith::copier
