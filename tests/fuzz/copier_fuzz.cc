// What a copier reads from another copier, from its agent and from its disk, and what an agent
// reads from its copier.

#include "copier/control.h"
#include "copier/messages.h"
#include "copier/tree/manifest.h"
#include "fuzz.h"

using namespace kith;
using namespace kith::copier;
using fuzz::must;

namespace {

bool stays_inside(const std::string& path) {
  const std::string whole = "/" + path + "/";
  return whole.find("/../") == std::string::npos && whole.find("//") == std::string::npos &&
         path.find('\0') == std::string::npos;
}

void read_ops(ByteView bytes) {
  Manifest manifest(1);
  Learner learner(manifest);
  while (const auto op = take_op(bytes)) {
    const bool names = op->kind == Op::Kind::kPut || op->kind == Op::Kind::kReplace ||
                       op->kind == Op::Kind::kRemove || op->kind == Op::Kind::kMove ||
                       op->kind == Op::Kind::kKeep;
    must(!names || stays_inside(op->path) || (op->path.empty() && op->has_entry()));
    must(op->kind != Op::Kind::kMove || stays_inside(std::string(as_text(op->bytes))));
    must(op->entry.kind != Entry::Kind::kHardLink || stays_inside(op->entry.target));
    Bytes again;
    encode(*op, again);
    ByteView rest = again;
    const auto same = take_op(rest);
    must(same && same->path == op->path && same->entry == op->entry && rest.empty());
    std::string name;
    std::string_view xattrs = op->entry.xattrs;
    for (std::string_view value; next_xattr(xattrs, name, value);) must(value.size() <= kMaxXattrs);
    (void)learner.put(*op);
  }
  must(learner.finish() && manifest.consistent() && manifest.erase(""));
}

template <auto decode>
void read_text(std::string_view text) {
  if (const auto value = decode(text)) must(decode(encode(*value)).has_value());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view text = as_text({data, size});
  if (!text.starts_with('{')) return read_ops({data, size}), 0;
  read_text<decode_control_line>(text);
  read_text<decode_facts>(text);
  const auto message = decode_message(text);
  if (!message) return 0;
  for (Copy copy : message->copies)
    for (const Copy& other : message->copies) (void)rewind_to(copy, other.digest, other.lineage);
  return 0;
}
