#include "base/escape.h"
#include "cli/table.h"
#include "run.h"

namespace kith {
namespace {

TEST_CASE("escape: control characters and malformed UTF-8 become visible") {
  const std::pair<std::string, std::string> rows[] = {
      {"größer … 😀 \\", "größer … 😀 \\"},
      {"a\nb\r\x1b[2J\x7f", "a\\nb\\u000d\\u001b[2J\\u007f"},
      {std::string(1, '\0'), "\\u0000"},
      {"\xc2\x9b", "\\u009b"},
      {"\x9b", "\\x9b"},
      {"\xe0\x80\x9b", "\\xe0\\x80\\x9b"},
      {"\xe2\x80", "\\xe2\\x80"},
      {"\xe2\x80\x1b", "\\xe2\\x80\\u001b"},
  };
  for (const auto& row : rows) {
    CHECK(escape_controls(row.first) == row.second);
    CHECK(escape_controls(row.second) == row.second);
  }
  CHECK(escape_controls("a\n\tb", "\n") == "a\n\\u0009b");
}

TEST_CASE("terminal: a table cell cannot start another row") {
  Table table({"NAME", "X"});
  table.add({"a\nb", "1"});
  CHECK(table.text() == "NAME      X\na\\nb      1\n");
}

TEST_CASE("terminal: an error message escapes the value that it quotes") {
  CHECK(test::kith({"restore", "/nosuch\x1b[2J"}).error ==
        "kith: /nosuch\\u001b[2J: No such file or directory\n");
}

}  // namespace
}  // namespace kith
