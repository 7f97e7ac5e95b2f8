#include "engine/go_template.h"

#include <vector>

#include <doctest/doctest.h>

namespace kith {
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
  }
}

TEST_CASE("template: what it may not say is refused with its line and its name") {
  struct Row {
    const char* in;
    const char* words;
  };
  for (const Row& row : {
           Row{"a\nb\n{{if .Service.Name}}x{{end}}", "line 3: if is not known"},
           {"{{range $k, $v := .Service.Labels}}{{end}}", "line 1: $ is not known"},
           {"{{end}}", "line 1: end is not known"},
           {"{{.Service}}", "line 1: .Service is not known"},
           {"{{.Service.Labels}}", "line 1: .Service.Labels is not known"},
           {"{{.Service.LabelsXY}}", "line 1: .Service.LabelsXY is not known"},
           {"{{.Nonsense}}", "a template can have .Service.Name, .Task.Slot, .Service.Labels.NAME"},
           {"{{.Service.Name | printf \"%q\"}}", "line 1: | is not known"},
           {"{{(env \"a\")}}", "line 1: ( is not known"},
           {"{{.Service.Name .Task.Slot}}", "line 1: .Service.Name is not known, or not in this"},
           {"{{\"hidden\" \"b\"}}", "line 1: a text is not known, or not in this form"},
           {"{{env}}", "line 1: env is not known, or not in this form"},
           {"{{env \"a\" \"b\"}}", "line 1: env is not known, or not in this form"},
           {"{{index \".Service.Labels\" \"a\"}}", "line 1: index is not known, or not in this"},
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

TEST_CASE("template: without functions in its scope there are none, without labels any") {
  TemplateScope plain = scope();
  plain.look_up = nullptr;
  const auto refused = expand_template(R"({{env "HOME"}})", plain, kLimit);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().message.find("secret") == std::string::npos);
  plain.labels.reset();
  CHECK(expand_template("{{.Service.Labels.no}}", plain, kLimit).value_or("refused").empty());
}

TEST_CASE("template: nothing grows beyond the limit") {
  const std::string text(10, 'x');
  CHECK(expanded(text, 10) == text);
  CHECK(expanded(text, 9).find("more than 9 bytes result from it") != std::string::npos);
  std::string much = "{{join `" + std::string(500, '-') + "`";
  for (int i = 0; i < 500; ++i) much += " ``";
  CHECK(expanded(much + "}}").find("more than 1000 bytes") != std::string::npos);
}

TEST_CASE("template: cut off anywhere, it is refused or whole, never read beyond") {
  const std::string whole =
      R"(a {{- "\u00e4\x41\101" -}} {{/* c */ -}} {{join "," `r` .Task.Slot}} {{env "A"}})";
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
}  // namespace kith
