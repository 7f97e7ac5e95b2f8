#include "base/text.h"

#include <doctest/doctest.h>

using namespace kith;
using namespace std::string_literals;

TEST_CASE("text: a file reads the same however it was saved") {
  for (const std::string& file :
       {"ä😀\n\nb"s, "\xEF\xBB\xBFä😀\r\n\r\nb"s, "ä😀\r\rb"s, "ä😀\r\r\nb"s,
        "\xff\xfe\xe4\0\x3d\xd8\0\xde\r\0\n\0\n\0b\0"s, "\xfe\xff\0\xe4\xd8\x3d\xde\0\0\n\0\n\0b"s})
    CHECK(text_in_file(file).value() == "ä😀\n\nb");
  CHECK(text_in_file("\xff\xfe").value().empty());
  CHECK(text_in_file("").value().empty());
}

TEST_CASE("text: a file in another encoding is refused with the cause") {
  for (const std::string& file :
       {"a\0b\0"s, "\xff\xfe\0\0a\0\0\0"s, "\xff\xfez"s, "\xff\xfe\x3d\xd8"s})
    CHECK(text_in_file(file).error().message.ends_with("save it as UTF-8"));
}

TEST_CASE("text: overlong forms, surrogates and cut characters are not UTF-8") {
  CHECK(is_utf8("aä€😀"));
  for (const char* text : {"\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe2\x82", "\xe4"})
    CHECK(!is_utf8(text));
}

TEST_CASE("text: a cut splits no character") {
  CHECK(whole_characters("a😀b", 4) == "a");
  CHECK(whole_characters("a😀b", 5) == "a😀");
  CHECK(whole_characters("a😀b", 99) == "a😀b");
  CHECK(whole_characters("😀", 2).empty());
  CHECK(count_characters("a😀b") == 3);
}
