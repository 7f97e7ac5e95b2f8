#pragma once

// Encodings and line ends.

#include <string>
#include <string_view>

#include "base/result.h"

namespace kith {

[[nodiscard]] bool is_utf8(std::string_view text);
/// `code` is no surrogate, and at most U+10FFFF.
void append_utf8(std::string& out, char32_t code);
[[nodiscard]] bool starts_character(char byte);
[[nodiscard]] size_t count_characters(std::string_view text);
/// The longest beginning of at most `bytes` that splits no character.
[[nodiscard]] std::string_view whole_characters(std::string_view text, size_t bytes);

[[nodiscard]] std::string_view without_byte_order_mark(std::string_view text);
/// Replaces each CRLF, and each CR by itself.
[[nodiscard]] std::string with_line_feeds(std::string_view text);
/// A file as an editor or a shell has saved it, without its byte-order mark and with line feeds.
/// UTF-16, which Windows PowerShell writes, becomes UTF-8.
[[nodiscard]] Result<std::string> text_in_file(std::string_view bytes);

}  // namespace kith
