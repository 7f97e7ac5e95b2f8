#include "base/escape.h"

#include "base/bytes.h"

namespace kith {
namespace {

/// Length of the UTF-8 character at the start of `bytes`; 0 if it is malformed (RFC 3629, 4).
size_t character_length(ByteView bytes) {
  const uint8_t lead = bytes[0];
  if (lead < 0x80) return 1;
  const size_t length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
  if (lead < 0xc2 || lead > 0xf4 || bytes.size() < length) return 0;
  const int least = lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
  const int most = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
  if (bytes[1] < least || bytes[1] > most) return 0;
  for (size_t i = 2; i < length; ++i)
    if ((bytes[i] & 0xc0) != 0x80) return 0;
  return length;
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
