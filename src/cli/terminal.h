#pragma once

// Commands print through these functions. They escape every control character except newline and
// tab, because the text may come from a spec, an engine or another host. Standard error is never
// data, so its text is put into the owner's words.

#include <cstdio>
#include <string_view>

namespace kith {

void print(std::string_view text, std::FILE* to = stdout);
[[gnu::format(printf, 1, 2)]] void print_out(const char* format, ...);
[[gnu::format(printf, 1, 2)]] void print_err(const char* format, ...);
/// Moves to the start of the line on stdout, to overwrite a progress report.
void rewind_line();

}  // namespace kith
