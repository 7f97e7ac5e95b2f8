#include "compose/variables.h"

#include <doctest/doctest.h>

#include "compose/env_file.h"

namespace kith::compose {
namespace {

const Variables& some() {
  static const Variables kSome({{"A", "a"}, {"EMPTY", ""}, {"B_2", "b"}});
  return kSome;
}

std::string put_in(const std::string& text) {
  std::set<std::string> unset;
  const auto out = interpolate(text, some(), unset);
  return out ? *out : "!" + out.error().message;
}

TEST_CASE("variables: each form of Compose's") {
  for (const auto& [in, out] : std::vector<std::pair<std::string, std::string>>{
           {"$A-${A}.$B_2", "a-a.b"},
           {"$$A $${A} 5$$", "$A ${A} 5$"},
           {"${A:-x}${EMPTY:-x}${NO:-x}", "axx"},
           {"${A-x}${EMPTY-x}${NO-x}", "ax"},
           {"${A:+x}${EMPTY:+x}${NO:+x}", "x"},
           {"${A+x}${EMPTY+x}${NO+x}", "xx"},
           {"${A:?gone}${EMPTY?gone}", "a"},
           {"${NO:-${NO2:-${A}}}", "a"},
           {"${NO:-{}}", "{}"},
           {"${NO:-}", ""},
           {"^a+$ $5 $- $", "^a+$ $5 $- $"},
           {"${A:-{x}y}z", "az"},
           {"$NO|", "|"},
           {"{{.Node.Hostname}}", "{{.Node.Hostname}}"},
       })
    CHECK(put_in(in) == out);
}

TEST_CASE("variables: what cannot be is said") {
  for (const auto& [in, words] : std::vector<std::pair<std::string, std::string>>{
           {"${NO:?set it}",
            "!variable NO is missing: set it; set it in the environment or in .env"},
           {"${EMPTY:?}", "!variable EMPTY is missing; set it"},
           {"${NO?for $A}", "!variable NO is missing: for a;"},
           {"${A", "!${ is not closed; write $$"},
           {"${}", "!${} names no variable"},
           {"${1X}", "!${1X} names no variable"},
           {"${A!x}", "!${A!x} is not understood"},
       }) {
    INFO(put_in(in));
    CHECK(put_in(in).starts_with(words));
  }
  std::string deep = "x";
  for (int i = 0; i < 20; ++i) deep = "${NO:-" + deep + "}";
  CHECK(put_in(deep).starts_with("!variables are nested more than 16 deep"));
}

TEST_CASE("variables: those without a value are named") {
  std::set<std::string> unset;
  REQUIRE(interpolate("$X ${Y} ${Z:-z} $A", some(), unset));
  CHECK(unset == std::set<std::string>{"X", "Y"});
}

TEST_CASE("env file: comments, quotes, export and variables") {
  Values values;
  const auto warnings = parse_env_file(
      "# comment\n\nONE=1\nexport TWO = two words # and a comment\nTHREE='$A # kept'\n"
      "FOUR=\"$A\\n\\$A \\\"x\\\"\" # "
      "gone\nFIVE=${ONE}5\nALONE\nHASH=a#b\nMORE=\"two\nlines\"\nEMPTY=\r\n"
      "COLOUR=#ff8800\nZONE: UTC\nTITLE='it\\'s'\nWORD=pa$5word$\nA",
      some(), values);
  REQUIRE(warnings);
  CHECK(warnings->empty());
  CHECK(values == Values{{"ONE", "1"},
                         {"TWO", "two words"},
                         {"THREE", "$A # kept"},
                         {"FOUR", "a\n$A \"x\""},
                         {"FIVE", "15"},
                         {"HASH", "a#b"},
                         {"MORE", "two\nlines"},
                         {"EMPTY", ""},
                         {"COLOUR", "#ff8800"},
                         {"ZONE", "UTC"},
                         {"TITLE", "it's"},
                         {"WORD", "pa$5word$"},
                         {"A", "a"}});
  REQUIRE(parse_env_file("A='$x' ", some(), values, EnvFormat::kRaw));
  CHECK(values["A"] == "'$x' ");
}

TEST_CASE("env file: a value that is probably not the intended one is warned of") {
  for (const auto& [in, value, words] : std::vector<std::array<std::string, 3>>{
           {"\nP=pa$word1", "pa", ":2: P: variable word1 is not set"},
           {"P='x'y\n", "x", ":1: P: the text after the closing quote"},
           {"P= # none\n", "# none", ":1: P: Compose reads the comment as the value"},
           {"P=caf\xE9\n", "caf\xE9", ":1: P: the value is not UTF-8"},
           {"=x\n", "", ":1: the line has no name"}}) {
    Values values;
    const auto warnings = parse_env_file(in, some(), values);
    REQUIRE(warnings);
    REQUIRE(warnings->size() == 1);
    CHECK_MESSAGE(warnings->front().starts_with(words), warnings->front());
    CHECK(values["P"] == value);
  }
}

TEST_CASE("env file: what cannot be is said with its line") {
  for (const auto& [in, words] : std::vector<std::pair<std::string, std::string>>{
           {"A=1\ntwo words\n", ":2: not NAME=VALUE"},
           {"\nA=\"x\nB=2\n", ":2: a quote is not closed"},
           {std::string("A\0=\0", 4), ":1: the file is not UTF-8"},
           {"A=${B\n", ":1: ${ is not closed"}}) {
    Values values;
    const auto lines = parse_env_file(in, some(), values);
    REQUIRE_FALSE(lines);
    INFO(lines.error().message);
    CHECK(lines.error().message.starts_with(words));
  }
}

}  // namespace
}  // namespace kith::compose
