#include "base/text_template.h"

#include <vector>

#include <doctest/doctest.h>

namespace kith::text_template_test {
namespace {

constexpr size_t kLimit = 1000;

TemplateScope scope() {
  TemplateScope out;
  out.fields = {{".Service.Name", "web"}, {".Task.Slot", "2"}};
  out.labels.emplace();
  (*out.labels)["a"] = "1";
  (*out.labels)["b-c.d"] = "2";
  out.look_up = [](std::string_view function, const std::string& name) -> Result<std::string> {
    if (name == "gone") return fail("no " + std::string(function) + " " + name);
    return std::string(function) + "<" + name + ">";
  };
  return out;
}

std::string expanded(const std::string& text, size_t limit = kLimit) {
  const auto out = expand_template(text, scope(), limit);
  return out ? *out : "refused: " + out.error().message;
}

std::string checked(const std::string& text, const TemplateScope& known = scope()) {
  const auto out = check_template(text, known, kLimit);
  return out ? "good" : "refused: " + out.error().message;
}

TEST_CASE("template: what it may say, as Go says it") {
  struct Row {
    const char* in;
    const char* out;
  };
  for (const Row& row : {
           Row{"", ""},
           {"no braces { } }} here", "no braces { } }} here"},
           {"{{.Service.Name}}-{{ .Task.Slot }}", "web-2"},
           {"{{\n.Service.Name\t}}", "web"},
           {"{{.Service.Labels.a}}{{.Service.Labels.b-c.d}}", "12"},
           {R"({{index .Service.Labels "b-c.d"}}[{{index .Service.Labels "no"}}])", "2[]"},
           {R"({{env "HOME"}} {{ config `a b` }} {{secret .Service.Name}})",
            "env<HOME> config<a b> secret<web>"},
           {R"({{join "-" .Service.Name "x" .Task.Slot}}|{{join ","}}|{{join "," "y"}})",
            "web-x-2||y"},
           // Text in quotes, which may hold braces.
           {R"({{"{{"}}.Service.Name{{"}}"}})", "{{.Service.Name}}"},
           {R"({{"a\tb\"\\\x41\101\u00e4\u20ac\U0001F600"}})", "a\tb\"\\AA\u00e4\u20ac\U0001F600"},
           {"{{`a\\t\"\r\nb`}}", "a\\t\"\nb"},
           // Trim markers take white space with them, comments all.
           {"a \n {{- .Task.Slot -}} \t\r\n b", "a2b"},
           {"a {{.Task.Slot -}} b", "a 2b"},
           {"a {{- .Task.Slot}} b", "a2 b"},
           {"a {{- `` -}} {{- `` -}} b", "ab"},
           {"a {{/* {{.No}} \n */}} b", "a  b"},
           {"a {{- /* x */ -}} b", "ab"},
       }) {
    CAPTURE(row.in);
    CHECK(expanded(row.in) == row.out);
    CHECK(checked(row.in) == "good");
    CHECK_FALSE(has_template_logic(row.in));
  }
}

TEST_CASE("template: conditions, loops, variables and functions work as in Go") {
  struct Row {
    const char* in;
    const char* out;
  };
  for (const Row& row : {
           Row{R"({{if eq .Task.Slot "1"}}a{{else if eq .Task.Slot "3" "2"}}b{{else}}c{{end}})",
               "b"},
           {R"({{if ""}}a{{else if 0}}b{{else}}c{{end}}{{if false}}d{{end}})", "c"},
           {"a {{- if true -}} b {{- else -}} c {{- end -}} d", "abd"},
           {"{{with .Service}}{{.Name}}{{$.Task.Slot}}{{.Labels.a}}{{end}}{{.Task.Slot}}",
            "web212"},
           {R"({{with index .Service.Labels "no"}}a{{else with $x := "b"}}{{.}}{{$x}}{{end}})",
            "bb"},
           {"{{range $k, $v := .Service.Labels}}{{$k}}={{$v}}{{.}};{{else}}no{{end}}",
            "a=11;b-c.d=22;"},
           {"{{range $v := .Service.Labels}}{{$v}}{{end}}{{range 0}}a{{else}}b{{end}}", "12b"},
           {"{{range 9}}{{if eq . 1}}{{continue}}{{end}}{{if gt . 3}}{{break}}{{end}}{{.}}{{end}}.",
            "023."},
           {"{{range 2}}{{range 0}}{{else}}{{break}}{{end}}a{{end}}b", "b"},
           {"{{$a := 1}}{{if 1}}{{$a = 2}}{{$a := 3}}{{$a}}{{end}}{{$a}}", "32"},
           {"{{$s := .Service}}{{$s.Name}}{{(.Task).Slot}}", "web2"},
           {R"({{.Task.Slot | printf "%s-%s" "a" | len}} {{(env "a")}})", "3 env<a>"},
           {R"({{and 1 "" (config "gone")}}|{{or 0 "b" (config "gone")}}|{{"z" | or ""}})", "|b|z"},
           {R"({{not 0}} {{ne 1 1}} {{lt "10" "9"}} {{le 2 2}} {{gt 2 2}} {{ge 3 2}} {{lt 3 2}})",
            "true false true true false true false"},
           {R"({{len .Service.Labels}} {{index "abc" 1}} {{slice "abcd" 1 3}} {{slice "ab" 2}}.)",
            "2 98 bc ."},
           {R"({{print 1 2 "a" "b" 3 true}}|{{println "a" 1}})", "1 2ab3 true|a 1\n"},
           {R"({{-3}} {{+4}} {{0x1F}} {{010}} {{0b11}} {{1_000}} {{'a'}} {{0}})",
            "-3 4 31 8 3 1000 97 0"},
           {R"({{printf "%03s|%-3s|%.2s|%q|%x|%%|%3v" "1" "ä" "äöü" "a\"\n\x01" "hi" true}})",
            "001|ä  |äö|\"a\\\"\\n\\x01\"|6869|%|true"},
           {R"({{printf "%04d|%+d|%5.3d|%X|%o|%b|%-3d|" -7 7 7 255 8 5 1}})",
            "-007|+7|  007|FF|10|101|1  |"},
           {R"({{urlquery "a b&c/d~"}})", "a+b%26c%2Fd~"},
           {"{{.Service.Labels}}", "map[a:1 b-c.d:2]"},
       }) {
    CAPTURE(row.in);
    CHECK(expanded(row.in) == row.out);
    CHECK(checked(row.in) == "good");
    CHECK(has_template_logic(row.in));
  }
}

TEST_CASE("template: a wrong name or type is refused also in a branch that is not taken") {
  for (const std::string wrong :
       {"{{.Task.Slott}}", "{{upper .Task.Slot}}", "{{eq .Task.Slot 1}}", "{{$no}}", "{{len 1 2}}",
        "{{with .Task}}{{.Hostname}}{{end}}", "{{range .Service.Labels}}{{.Task.Slot}}{{end}}",
        "{{printf `%d` .Task.Slot}}", "{{or 1 .No}}", "{{range 1}}{{break}}{{.No}}{{end}}"}) {
    CAPTURE(wrong);
    CHECK(checked("{{if false}}\n" + wrong + "{{end}}").starts_with("refused: line 2: "));
    CHECK(checked("{{if true}}{{else}}\n" + wrong + "{{end}}").starts_with("refused: line 2: "));
  }
}

TEST_CASE("template: a check leaves to the task what depends on the task") {
  const std::string by_host = R"({{$name := "gone"}}{{if .Node.ID}}{{$name = "a"}}{{end}})"
                              R"({{secret $name}}{{slice .Node.Hostname 0 40}})";
  CHECK(checked(by_host) == "good");
  CHECK(checked(by_host + "{{.Service.Labels.no}}").ends_with("the service has no such label"));
  const auto lacking = expand_template(by_host, scope(), kLimit);
  REQUIRE_FALSE(lacking);
  CHECK(lacking.error().code == ErrorCode::kNotFound);
  CHECK(lacking.error().message == "line 1: .Node.ID is not known here");
}

TEST_CASE("template: what it may not say is refused with its line and its name") {
  struct Row {
    const char* in;
    const char* words;
  };
  for (const Row& row : {
           Row{"a\nb\n{{if .Service.Name}}\nx", "line 3: if needs one {{end}}"},
           {"{{if 1}}{{else}}{{else}}{{end}}", "line 1: if needs one {{end}}"},
           {"{{range 1}}{{else if 1}}{{end}}", "line 1: this else cannot continue the range"},
           {"{{range .Task.Slot}}{{end}}", "line 1: range takes .Service.Labels"},
           {"{{end}}", "line 1: end has no if"},
           {"{{break}}", "line 1: break is outside a range"},
           {"{{if}}{{end}}", "line 1: a value is missing"},
           {"{{1 | }}", "line 1: a value is missing"},
           {"{{if 1}}{{$a := 1}}{{end}}{{$a}}", "line 1: variable $a is not defined"},
           {"{{define `a`}}{{end}}", "line 1: define is not supported"},
           {"{{1.5}}", "line 1: 1.5 is not a whole number"},
           {"{{.}}", "line 1: the dot cannot be printed"},
           {"{{(1}}", "line 1: a ( is not closed"},
           {"{{1)}}", "line 1: }} is expected"},
           {"{{a#}}", "line 1: # is not expected"},
           {"{{slice `hidden` 7}}", "line 1: slice is out of"},
           {"{{slice `hidden` 2 1}}", "line 1: slice is out of"},
           {"{{index `hidden` -1}}", "line 1: index is out of"},
           {"{{lt true false}}", "line 1: lt cannot compare"},
           {"{{printf `hidden%d` `hidden`}}", "line 1: verb 1 of printf does not suit"},
           {"{{printf `%s`}}", "line 1: printf has more verbs"},
           {"{{printf `%s` `a` `b`}}", "line 1: printf has more values"},
           {"{{printf `%1001s` `a`}}", "line 1: printf takes widths up to 1000"},
           {"{{.Service.LabelsXY}}", "line 1: .Service.LabelsXY is not known"},
           {"{{.Nonsense}}", "a template can have .Service.ID, .Service.Name, .Service.Labels"},
           {"{{.Service.Name .Task.Slot}}", "line 1: only a function takes arguments"},
           {"{{\"hidden\" \"b\"}}", "line 1: only a function takes arguments"},
           {"{{env}}", "line 1: env cannot take 0 arguments"},
           {"{{env \"a\" \"b\"}}", "line 1: env cannot take 2 arguments"},
           {"{{index \".Service.Labels\" \"a\"}}", "line 1: index needs a number"},
           {"{{.Service.Labels.no}}", "line 1: .Service.Labels.no: the service has no such label"},
           {"\n{{config \"gone\"}}", "line 2: no config gone"},
           {"{{}}", "line 1: the braces are empty"},
           {"x{{.Task.Slot", "line 1: unclosed action"},
           {"x{{", "line 1: unclosed action"},
           {"{{.Task.Slot-}}", "line 1: .Task.Slot- is not known"},
           {"{{/* a", "line 1: unclosed action"},
           {"{{/* a */ .Task.Slot}}", "line 1: a comment ends with */}}"},
           {"{{\"a\nb\"}}", "line 1: a quoted string"},
           {R"({{"\q"}})", "line 1: a quoted string"},
           {R"({{"\x4"}})", "line 1: a quoted string"},
           {R"({{"\777"}})", "line 1: a quoted string"},
           {R"({{"\ud800"}})", "line 1: a quoted string"},
           {"{{`a", "line 1: a quoted string"},
       }) {
    CAPTURE(row.in);
    const std::string said = expanded(row.in);
    CAPTURE(said);
    CHECK(said.starts_with("refused: "));
    CHECK(said.find(row.words) != std::string::npos);
    CHECK(said.find("hidden") == std::string::npos);
  }
}

TEST_CASE("template: without functions in its scope there are none, and no label is known") {
  TemplateScope plain = scope();
  plain.look_up = nullptr;
  const auto refused = expand_template(R"({{env "HOME"}})", plain, kLimit);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.find("secret") == std::string::npos);
  plain.labels.reset();
  CHECK(checked("{{.Service.Labels.no}}", plain) == "good");
  CHECK_FALSE(expand_template("{{index .Service.Labels `a`}}", plain, kLimit));
}

TEST_CASE("template: nothing grows beyond the limit") {
  const std::string text(10, 'x');
  CHECK(expanded(text, 10) == text);
  CHECK(expanded(text, 9).find("more than 9 bytes result from it") != std::string::npos);
  std::string much = "{{join `" + std::string(500, '-') + "`";
  for (int i = 0; i < 500; ++i) much += " ``";
  CHECK(expanded(much + "}}").find("more than 1000 bytes") != std::string::npos);
  CHECK(expanded("{{range 9999999999}}{{end}}").ends_with("steps"));
  CHECK(expanded("{{$a := `x`}}{{range 99}}{{$a = print $a $a}}{{end}}").ends_with("steps"));
  std::string blocks;
  std::string chain = "{{if 0}}";
  for (int i = 0; i < 10'000; ++i) {
    blocks += "{{if 1}}";
    chain += "{{else if 0}}";
  }
  for (const std::string& deep : {blocks, chain, "{{" + std::string(10'000, '(')})
    CHECK(expanded(deep).ends_with("nested more than 100 deep"));
}

TEST_CASE("template: cut off anywhere, it is refused or whole, never read beyond") {
  const std::string whole =
      R"(a {{- "\u00e4\x41\101" -}} {{/* c */ -}} {{join "," `r` .Task.Slot}} {{env "A"}})"
      R"({{range $k, $v := .Service.Labels}}{{if lt (len $k) 0x2}}{{'a' | printf "%02d"}}{{else}}{{end}}{{end}})";
  REQUIRE_FALSE(expanded(whole).starts_with("refused"));
  size_t refused = 0;
  for (size_t size = 0; size < whole.size(); ++size) {
    const std::vector<char> exact(whole.begin(), whole.begin() + static_cast<ptrdiff_t>(size));
    const std::string_view text(exact.data(), exact.size());
    if (!expand_template(text, scope(), kLimit)) ++refused;
  }
  CHECK(refused > whole.size() / 2);
}

}  // namespace
}  // namespace kith::text_template_test
