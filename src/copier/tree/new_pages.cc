#include "copier/tree/new_pages.h"

#include <fcntl.h>

#include <algorithm>
#include <map>

#include "copier/tree/changes.h"
#include "copier/tree/file_moves.h"
#include "io/loop.h"

namespace kith::copier {
namespace {

constexpr size_t kComparedPage = 4096;
/// The primary waits for the round meanwhile.
constexpr Duration kLongestComparison = std::chrono::milliseconds(100);

/// Appends the parts of `data` that differ from the file, or lie beyond its end.
void encode_new_pages(const Op& data, int file, Bytes& out) {
  Bytes old(data.bytes.size());
  old.resize(read_at(file, old, data.offset).value_or(0));
  size_t run = 0;  // where the pages begin that are yet to be appended
  const auto append_until = [&](size_t end) {
    if (run < end)
      encode({.kind = Op::Kind::kData,
              .item = data.item,
              .offset = data.offset + run,
              .bytes = data.bytes.subspan(run, end - run)},
             out);
  };
  for (size_t at = 0; at + kComparedPage <= old.size(); at += kComparedPage) {
    if (!std::equal(&old[at], &old[at] + kComparedPage, &data.bytes[at])) continue;
    append_until(at);
    run = at + kComparedPage;
  }
  append_until(data.bytes.size());
}

}  // namespace

Result<Bytes> only_new_pages(ByteView ops, const std::vector<int>& roots) {
  const Instant until = read_now().mono + kLongestComparison;
  std::map<uint8_t, Suspects> changed;  // by earlier ops, so the disk does not show their content
  Bytes out;
  out.reserve(ops.size());
  Fd file;
  while (!ops.empty()) {
    const auto op = take_op(ops);
    if (!op) return fail(op.error());
    if (op->kind == Op::Kind::kData && file && read_now().mono < until) {
      encode_new_pages(*op, file.get(), out);
      continue;
    }
    encode(*op, out);
    if (op->writes_blocks()) continue;
    file = Fd();
    if (op->kind == Op::Kind::kPut && op->entry.kind == Entry::Kind::kFolder) continue;
    Suspects& paths = changed[op->item];
    if (paths.emplace(op->path, true).second && !covered(paths, op->path) &&
        op->kind == Op::Kind::kPut && op->entry.kind == Entry::Kind::kFile)
      file = open_file_beneath(roots.at(op->item), op->path);
    if (struct stat info{}; file && (fstat(file.get(), &info) != 0 || info.st_nlink != 1))
      file = Fd();
    if (file) (void)posix_fadvise(file.get(), 0, 0, POSIX_FADV_RANDOM);
  }
  return out;
}

}  // namespace kith::copier
