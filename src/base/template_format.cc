#include "base/template_format.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>

#include "base/text.h"

namespace kith {
namespace {

struct FormatVerb {
  bool left = false;
  bool plus = false;
  bool zeros = false;
  size_t width = 0;
  std::optional<size_t> precision = {};
  char letter = 0;
};

/// `format` begins behind the `%`, and ends up behind the verb.
FormatVerb take_verb(std::string_view& format) {
  const auto take = [&](char c) {
    const bool found = format.starts_with(c);
    format.remove_prefix(found ? 1 : 0);
    return found;
  };
  const auto take_number = [&] {
    size_t out = 0;
    for (; !format.empty() && format[0] >= '0' && format[0] <= '9'; format.remove_prefix(1))
      out = std::min(out * 10 + static_cast<size_t>(format[0] - '0'), kMaxFormatWidth + 1);
    return out;
  };
  FormatVerb out;
  for (size_t before = 0; before != format.size();) {
    before = format.size();
    out.left = take('-') || out.left;
    out.plus = take('+') || out.plus;
    out.zeros = take('0') || out.zeros;
  }
  out.width = take_number();
  if (take('.')) out.precision = take_number();
  if (!format.empty()) out.letter = format[0];
  take(out.letter);
  return out;
}

std::string byte_in_hex(char byte, bool capitals) {
  const std::string_view digits = capitals ? "0123456789ABCDEF" : "0123456789abcdef";
  return {digits[static_cast<uint8_t>(byte) >> 4], digits[static_cast<uint8_t>(byte) & 0xf]};
}

/// Every character beyond ASCII counts as printable.
std::string quoted_as_in_go(std::string_view text) {
  constexpr std::string_view kNames = "abfnrtv\\\"";
  constexpr std::string_view kMeant = "\a\b\f\n\r\t\v\\\"";
  std::string out = "\"";
  for (const char c : text) {
    if (const size_t at = kMeant.find(c); at != kMeant.npos)
      out += {'\\', kNames[at]};
    else if (static_cast<uint8_t>(c) < ' ' || c == '\x7f')
      out += "\\x" + byte_in_hex(c, false);
    else
      out += c;
  }
  return out + '"';
}

std::optional<std::string> string_by_verb(const FormatVerb& verb, std::string_view text) {
  size_t room = verb.precision.value_or(text.size());
  if (verb.letter == 'x' || verb.letter == 'X') {
    std::string out;
    for (const char c : text.substr(0, room)) out += byte_in_hex(c, verb.letter == 'X');
    return out;
  }
  size_t end = 0;
  while (end < text.size() && (!starts_character(text[end]) || room-- > 0)) ++end;
  if (verb.letter == 's' || verb.letter == 'v') return std::string(text.substr(0, end));
  if (verb.letter == 'q' && !verb.plus) return quoted_as_in_go(text.substr(0, end));
  return std::nullopt;
}

std::optional<std::string> number_by_verb(const FormatVerb& verb, int64_t number) {
  constexpr std::array kBases = {10, 10, 16, 16, 8, 2};
  const size_t kind = std::string_view("vdxXob").find(verb.letter);
  if (kind >= kBases.size()) return std::nullopt;
  if (verb.precision == 0 && number == 0) return std::string(verb.width, ' ');
  const std::string sign = number < 0 ? "-" : verb.plus && verb.letter != 'v' ? "+" : "";
  const auto bits = static_cast<uint64_t>(number);
  std::array<char, 64> room{};
  std::string digits(room.data(), std::to_chars(room.data(), room.data() + room.size(),
                                                number < 0 ? 0 - bits : bits, kBases[kind])
                                      .ptr);
  if (verb.letter == 'X')
    for (char& c : digits) c = c >= 'a' ? static_cast<char>(c - 'a' + 'A') : c;
  const bool filled = verb.zeros && !verb.left && verb.width > 0;
  const size_t least = verb.precision.value_or(filled ? verb.width - sign.size() : 0);
  return sign + std::string(least - std::min(least, digits.size()), '0') + digits;
}

/// Nothing if the verb does not suit the value.
std::optional<std::string> scalar_by_verb(const FormatVerb& verb, const TemplateScalar& value) {
  std::optional<std::string> out;
  const auto* number = std::get_if<int64_t>(&value);
  if (number != nullptr)
    out = number_by_verb(verb, *number);
  else if (const auto* text = std::get_if<std::string>(&value))
    out = string_by_verb(verb, *text);
  else if (verb.letter == 'v' || verb.letter == 't')
    out = scalar_text(value);
  if (!out) return out;
  const auto size = count_characters(*out);
  const std::string padding(verb.width - std::min(verb.width, size),
                            verb.zeros && !verb.left && number == nullptr ? '0' : ' ');
  return verb.left ? *out + padding : padding + *out;
}

}  // namespace

std::string scalar_text(const TemplateScalar& value) {
  if (const auto* text = std::get_if<std::string>(&value)) return *text;
  if (const auto* number = std::get_if<int64_t>(&value)) return std::to_string(*number);
  return std::get<bool>(value) ? "true" : "false";
}

Result<std::string> format_scalars(std::string_view format,
                                   std::span<const TemplateScalar> values) {
  std::string out;
  size_t used = 0;
  for (size_t at = 0; (at = format.find('%')) != format.npos;) {
    out += format.substr(0, at);
    format.remove_prefix(at + 1);
    const FormatVerb verb = take_verb(format);
    if (verb.letter == '%') {
      out += '%';
      continue;
    }
    if (used == values.size())
      return fail(ErrorCode::kInvalid, "printf has more verbs than values");
    if (std::max(verb.width, verb.precision.value_or(0)) > kMaxFormatWidth)
      return fail(ErrorCode::kInvalid,
                  "printf takes widths up to " + std::to_string(kMaxFormatWidth));
    const auto text = scalar_by_verb(verb, values[used++]);
    if (!text)
      return fail(ErrorCode::kInvalid,
                  "verb " + std::to_string(used) +
                      " of printf does not suit its value; write %s, %q or %x for a string such "
                      "as .Task.Slot, %d, %x, %o or %b for a number, or %v");
    out += *text;
  }
  if (used < values.size()) return fail(ErrorCode::kInvalid, "printf has more values than verbs");
  return out.append(format);
}

std::string query_escaped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    const bool plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                       c == '-' || c == '_' || c == '.' || c == '~';
    out += plain ? std::string(1, c) : c == ' ' ? "+" : "%" + byte_in_hex(c, true);
  }
  return out;
}

}  // namespace kith
