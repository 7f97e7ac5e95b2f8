#include "copier/tree/ops.h"

#include <xxhash.h>

#include <algorithm>
#include <climits>
#include <utility>

namespace kith::copier {
namespace {

template <class Out>
void put_number(Out& out, uint64_t value, size_t width) {
  for (size_t i = 0; i < width; ++i)
    out.push_back(static_cast<typename Out::value_type>(value >> (8 * i)));
}

template <class Out>
void put_bytes(Out& out, ByteView bytes) {
  put_number(out, bytes.size(), 4);
  out.insert(out.end(), bytes.begin(), bytes.end());
}

/// Little-endian. Reading past the end gives zeros and clears `good`.
struct Reader {
  ByteView rest;
  bool good = true;

  ByteView take(uint64_t count) {
    good = good && count <= rest.size();
    const ByteView out = rest.first(good ? static_cast<size_t>(count) : 0);
    rest = rest.subspan(out.size());
    return out;
  }
  template <class T = uint64_t>
  T number(size_t width = sizeof(T)) {
    uint64_t value = 0;
    const ByteView digits = take(width);
    for (size_t i = 0; i < digits.size(); ++i) value |= uint64_t{digits[i]} << (8 * i);
    return static_cast<T>(value);
  }
  ByteView bytes() { return take(number(4)); }
};

/// Relative, and without an empty part, `.` or `..`.
bool stays_inside(std::string_view path) {
  if (path.size() > kMaxPath || path.find('\0') != std::string_view::npos) return false;
  for (size_t depth = 1; depth <= kMaxDepth; ++depth) {
    const std::string_view name = path.substr(0, path.find('/'));
    if (name.empty() || name == "." || name == ".." || name.size() > NAME_MAX) return false;
    if (name.size() == path.size()) return true;
    path.remove_prefix(name.size() + 1);
  }
  return false;
}

tl::unexpected<Error> damaged(const char* what) {
  return fail(ErrorCode::kInvalid, std::string("damaged copy data: ") + what);
}

}  // namespace

Hash128 hash_of(ByteView bytes, uint64_t seed) {
  const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes.data(), bytes.size(), seed);
  return {hash.high64, hash.low64};
}

std::string encode(const Entry& entry) {
  constexpr size_t kFixedPart = 57;
  std::string out;
  out.reserve(kFixedPart + entry.target.size() + entry.xattrs.size());
  put_number(out, static_cast<uint8_t>(entry.kind), 1);
  for (const uint32_t value : {entry.mode, entry.uid, entry.gid, entry.mtime_ns})
    put_number(out, value, 4);
  for (const uint64_t value :
       {static_cast<uint64_t>(entry.mtime_s), entry.size, entry.content.high, entry.content.low})
    put_number(out, value, 8);
  put_bytes(out, as_bytes(entry.target));
  put_bytes(out, as_bytes(entry.xattrs));
  return out;
}

Result<Entry> decode_entry(ByteView bytes) {
  Reader in{bytes};
  Entry out;
  out.kind = static_cast<Entry::Kind>(in.number<uint8_t>());
  for (uint32_t* value : {&out.mode, &out.uid, &out.gid, &out.mtime_ns})
    *value = in.number<uint32_t>();
  out.mtime_s = in.number<int64_t>();
  for (uint64_t* value : {&out.size, &out.content.high, &out.content.low}) *value = in.number();
  out.target = as_text(in.bytes());
  out.xattrs = as_text(in.bytes());
  if (!in.good || out.kind > Entry::Kind::kWhiteout || out.mode > 07777 ||
      out.mtime_ns >= 1'000'000'000 || out.size > kMaxFileSize || out.xattrs.size() > kMaxXattrs ||
      out.target.find('\0') != std::string::npos)
    return damaged("an entry");
  if (out.kind == Entry::Kind::kHardLink && !stays_inside(out.target))
    return damaged("a hard link's target");
  return out;
}

void add_xattr(std::string& xattrs, std::string_view name, std::string_view value) {
  put_bytes(xattrs, as_bytes(name));
  put_bytes(xattrs, as_bytes(value));
}

bool next_xattr(std::string_view& xattrs, std::string& name, std::string_view& value) {
  Reader in{as_bytes(xattrs)};
  name = as_text(in.bytes());
  value = as_text(in.bytes());
  xattrs = as_text(in.rest);
  return in.good;
}

void encode(const Op& op, Bytes& out) {
  const size_t start = out.size();
  put_number(out, 0, 4);
  put_number(out, static_cast<uint8_t>(op.kind), 1);
  put_number(out, op.item, 1);
  put_number(out, op.offset, 8);
  put_number(out, op.length, 8);
  put_bytes(out, as_bytes(op.path));
  const std::string entry = op.has_entry() ? encode(op.entry) : "";
  put_bytes(out, op.has_entry() ? as_bytes(entry) : op.bytes);
  for (size_t i = 0; i < 4; ++i)
    out[start + i] = static_cast<uint8_t>((out.size() - start) >> (8 * i));
}

size_t op_length(ByteView bytes) {
  return Reader{bytes}.number<uint32_t>();
}

Result<Op> take_op(ByteView& bytes) {
  const size_t length = op_length(bytes);
  if (length < 4 || length > kMaxOp || length > bytes.size()) return damaged("a length");
  Reader in{bytes.subspan(4, length - 4)};
  bytes = bytes.subspan(length);
  Op op;
  op.kind = static_cast<Op::Kind>(in.number<uint8_t>());
  op.item = in.number<uint8_t>();
  op.offset = in.number();
  op.length = in.number();
  op.path = as_text(in.bytes());
  op.bytes = in.bytes();
  if (!in.good || op.kind > Op::Kind::kKeep || op.offset > kMaxFileSize || op.length > kMaxFileSize)
    return damaged("an operation");
  if (op.has_entry()) {
    auto entry = decode_entry(std::exchange(op.bytes, {}));
    if (!entry) return fail(entry.error());
    op.entry = std::move(*entry);
    if (op.path.empty() && op.entry.kind == Entry::Kind::kFolder) return op;
  } else if (op.kind == Op::Kind::kMove) {
    if (!stays_inside(as_text(op.bytes))) return damaged("a path");
  } else if (op.kind != Op::Kind::kRemove && op.kind != Op::Kind::kKeep) {
    return op;
  }
  if (!stays_inside(op.path)) return damaged("a path");
  return op;
}

}  // namespace kith::copier
