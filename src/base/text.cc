#include "base/text.h"

#include <utf8cpp/utf8.h>
#include <algorithm>
#include <cstring>
#include <iterator>

namespace kith {
namespace {

Result<std::string> from_utf16(std::string_view bytes) {
  std::u16string units(bytes.size() / 2, 0);
  std::memcpy(units.data(), bytes.data(), units.size() * 2);
  if (units.front() != u'\uFEFF')
    for (char16_t& unit : units) unit = __builtin_bswap16(unit);
  try {
    if (bytes.size() % 2 == 0) return utf8::utf16to8(units);
  } catch (const utf8::exception&) {  // NOLINT(bugprone-empty-catch): refused below
  }
  return fail(ErrorCode::kInvalid, "the file is damaged UTF-16; save it as UTF-8");
}

}  // namespace

bool is_utf8(std::string_view text) {
  return utf8::is_valid(text.begin(), text.end());
}

void append_utf8(std::string& out, char32_t code) {
  utf8::append(code, std::back_inserter(out));
}

bool starts_character(char byte) {
  return (static_cast<unsigned char>(byte) & 0xc0) != 0x80;
}

size_t count_characters(std::string_view text) {
  return static_cast<size_t>(std::ranges::count_if(text, starts_character));
}

std::string_view whole_characters(std::string_view text, size_t bytes) {
  // Bytes that are not UTF-8 could continue for longer than any character.
  for (int i = 0; i < 3 && bytes > 0 && bytes < text.size() && !starts_character(text[bytes]); ++i)
    --bytes;
  return text.substr(0, bytes);
}

std::string_view without_byte_order_mark(std::string_view text) {
  return text.substr(utf8::starts_with_bom(text.begin(), text.end()) ? sizeof utf8::bom : 0);
}

std::string with_line_feeds(std::string_view text) {
  std::string out;
  for (size_t at = 0; at < text.size(); ++at)
    if (!text.substr(at).starts_with("\r\n")) out += text[at] == '\r' ? '\n' : text[at];
  return out;
}

Result<std::string> text_in_file(std::string_view bytes) {
  const bool wide = bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff");
  const Result<std::string> text = wide ? from_utf16(bytes) : std::string(bytes);
  if (!text) return fail(text.error());
  if (text->find('\0') != std::string::npos)
    return fail(ErrorCode::kInvalid, "the file is not UTF-8; save it as UTF-8");
  return with_line_feeds(without_byte_order_mark(*text));
}

}  // namespace kith
