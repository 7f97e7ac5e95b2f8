#include "copier/tree/op_file.h"

#include <algorithm>

#include "copier/tree/files.h"

namespace kith::copier {

Status read_ops(int fd, uint64_t begin, uint64_t end, OpSink& sink) {
  Bytes buffer(static_cast<size_t>(std::min<uint64_t>(4 * kMaxOp, end - begin)));
  while (begin < end) {
    const auto got = read_at(fd,
                             std::span(buffer).first(static_cast<size_t>(
                                 std::min<uint64_t>(buffer.size(), end - begin))),
                             begin);
    if (!got) return fail(got.error());
    ByteView rest(buffer.data(), *got);
    // The first op must be whole. Another that is cut off is read again.
    do {
      const auto op = take_op(rest);
      if (!op) return fail(op.error());
      if (Status done = sink.put(*op); !done) return done;
    } while (rest.size() >= 4 && op_length(rest) <= rest.size());
    begin += *got - rest.size();
  }
  return {};
}

}  // namespace kith::copier
