#include "base/escape.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/text.h"

namespace kith {
namespace {

/// Of the character at the start of `bytes`; 0 if it is not UTF-8.
size_t character_length(ByteView bytes) {
  for (size_t length = 1; length <= std::min<size_t>(bytes.size(), 4); ++length)
    if (is_utf8(as_text(bytes.first(length)))) return length;
  return 0;
}

bool is_control(ByteView character) {
  return character[0] < 0x20 || character[0] == 0x7f ||
         (character[0] == 0xc2 && character[1] < 0xa0);
}

}  // namespace

std::string escape_controls(std::string_view text, std::string_view keep) {
  std::string out;
  out.reserve(text.size());
  for (ByteView rest = as_bytes(text); !rest.empty();) {
    const size_t length = character_length(rest);
    const ByteView character = rest.first(length == 0 ? 1 : length);
    rest = rest.subspan(character.size());
    if (length == 0)
      out += "\\x" + to_hex(character);
    else if (!is_control(character) || keep.find(as_text(character)) != std::string_view::npos)
      out += as_text(character);
    else if (character[0] == '\n')
      out += "\\n";
    else
      out += "\\u00" + to_hex(character.last(1));
  }
  return out;
}

}  // namespace kith
