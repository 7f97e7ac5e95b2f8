#include "cli/terminal.h"

#include <cstdarg>
#include <cstdlib>

#include "base/escape.h"

namespace kith {
namespace {

[[gnu::format(printf, 2, 0)]] void print_formatted(std::FILE* to, const char* format,
                                                   va_list arguments) {
  char* text = nullptr;
  if (::vasprintf(&text, format, arguments) < 0) std::abort();  // out of memory
  print(text, to);
  std::free(text);
}

}  // namespace

void print(std::string_view text, std::FILE* to) {
  std::fputs(escape_controls(text, "\n\t").c_str(), to);
}

void print_out(const char* format, ...) {
  va_list arguments;
  va_start(arguments, format);
  print_formatted(stdout, format, arguments);
  va_end(arguments);
}

void print_err(const char* format, ...) {
  va_list arguments;
  va_start(arguments, format);
  print_formatted(stderr, format, arguments);
  va_end(arguments);
}

void rewind_line() {
  std::fputc('\r', stdout);
}

}  // namespace kith
