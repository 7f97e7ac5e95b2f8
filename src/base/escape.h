#pragma once

#include <string>
#include <string_view>

namespace kith {

/// Makes text safe for a terminal or a log. Control characters (C0, DEL and C1) other than those in
/// `keep` are written as in JSON, `\n` or `\u001b`, so JSON stays valid if its newlines are kept.
/// Bytes that are not UTF-8 become `\xff`. Escaping twice changes nothing more.
[[nodiscard]] std::string escape_controls(std::string_view text, std::string_view keep = {});

}  // namespace kith
