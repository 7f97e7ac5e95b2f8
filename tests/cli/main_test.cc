#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <vector>

#include "run.h"

namespace kith {
namespace {

using test::Caught;
using test::kith;
using test::Said;

std::vector<std::string> split(const std::string& text) {
  std::istringstream words(text);
  std::vector<std::string> out;
  for (std::string word; words >> word;) out.push_back(word);
  return out;
}

/// The words behind `kith` of every command, as the manual page names them.
std::vector<std::vector<std::string>> all_commands() {
  std::istringstream page(kith({"man"}).out);
  std::vector<std::vector<std::string>> out;
  for (std::string line; std::getline(page, line);) {
    if (!line.starts_with(".SS kith")) continue;
    std::vector<std::string> path;
    for (const std::string& word : split(line.substr(8)))
      if (std::islower(static_cast<unsigned char>(word[0])) != 0) path.push_back(word);
    out.push_back(std::move(path));
  }
  return out;
}

bool has(const Said& said, const std::string& text) {
  return said.error.find(text) != std::string::npos;
}

}  // namespace

TEST_CASE("command line: a mistyped subcommand is told which one may be meant, and where to look") {
  for (const char* group : {"key", "node", "service"}) {
    const std::string path = std::string("kith ") + group;
    const Said said = kith({group, "lss"});
    INFO(said.error);
    CHECK(said.status == 2);
    CHECK(has(said, "'lss' is not a known command or option"));
    CHECK(has(said, "did you mean `" + path + " ls`?"));
    CHECK(has(said, "`" + path + " --help` shows the usage"));
  }
  CHECK(has(kith({"staus"}), "did you mean `kith status`? `kith --help` shows the usage"));
}

TEST_CASE("command line: what is near nothing is only told where to look") {
  const Said nothing = kith({"key", "frobnicate"});
  CHECK(nothing.status == 2);
  CHECK_FALSE(has(nothing, "did you mean"));
  CHECK(has(nothing, "`kith key --help` shows the usage"));
  CHECK(has(kith({"key"}), "`kith key --help` shows the usage"));
  CHECK(has(kith({"key", "use"}), "`kith key use --help` shows the usage"));
  CHECK(has(kith({"deploy", "--prun"}), "did you mean `kith deploy --prune`?"));
  CHECK(has(kith({"deploy", "-f"}), "`kith deploy --help` shows the usage"));
  CHECK(has(kith({"node", "ls", "--bogus"}),
            "'--bogus' is not a known command or option; `kith node ls "));
}

TEST_CASE("help: every command has one screen, with an example that is understood") {
  constexpr long kScreen = 40;
  const auto commands = all_commands();
  CHECK(commands.size() > 25);
  for (std::vector<std::string> words : commands) {
    words.emplace_back("--help");
    const Said said = kith(words);
    INFO(said.out);
    CHECK(said.status == 0);
    CHECK(std::count(said.out.begin(), said.out.end(), '\n') <= kScreen);
    const size_t example = said.out.find("Example:\n  ");
    REQUIRE(example != std::string::npos);
    CHECK(said.out.find("kith", example) != std::string::npos);
  }
}

TEST_CASE("help: commands are grouped by task, the two ways first, and none is left out") {
  const std::string help = kith({"--help"}).out;
  INFO(help);
  CHECK(help.starts_with("kith is a Docker cluster without managers"));
  CHECK(help.find("\n  kith protect --all ") < help.find("\nUsage:"));
  CHECK(help.find("\n  kith deploy ") < help.find("\nUsage:"));
  size_t at = 0;
  for (const char* next :
       {"\nA cluster of services:\n  deploy ", "\nA protected host:\n  protect ", "\n  init "})
    CHECK((at = help.find(next, at)) != std::string::npos);
  CHECK(help.find("\nOther commands: completions, confirm, import, man, reset and version\n") !=
        std::string::npos);
  for (const auto& words : all_commands())
    if (words.size() == 1) CHECK(help.find(" " + words[0]) != std::string::npos);
}

TEST_CASE("help: protect groups its options by way, and drill needs no folder") {
  const std::string help = kith({"protect", "--help"}).out;
  INFO(help);
  size_t at = 0;
  for (const char* next :
       {"\nOptions:", "\n  --address ", "\n  --timeout ", "\nA protected host", "\n  --all ",
        "\n  --return-after ", "a stack with a standby:\n", "\n  --off ", "\n  --profile "})
    CHECK_MESSAGE((at = help.find(next, at)) != std::string::npos, next);
  CHECK(kith({"drill", "--help"}).out.find("or else the protected host") != std::string::npos);
}

TEST_CASE("help: exec says what it takes, and what follows the slot is the command's") {
  CHECK(kith({"exec", "--help"}).out.find("Usage: kith exec [OPTIONS] SLOT COMMAND...\n") !=
        std::string::npos);
  CHECK(has(kith({"exec"}), "SLOT is required"));
  CHECK(has(kith({"exec", "web.2"}), "name a command after the replica: kith exec web.2 sh"));
  const Said asked = kith({"--socket", "/nosuch", "exec", "-i", "web.2", "ps", "--bogus", "-t"});
  CHECK_MESSAGE(has(asked, "no agent answers at /nosuch"), asked.error);
  CHECK(has(kith({"exec", "--privileged", "web.1", "id"}), "exec has no option '--privileged'"));
  const Said as_user = kith({"--socket", "unix:///nosuch", "exec", "-u", "1:1", "-e", "A=b", "-w",
                             "/", "web.2", "id", "-u"});
  CHECK_MESSAGE(has(as_user, "no agent answers at /nosuch"), as_user.error);
}

TEST_CASE("help: the manual page is that of this build, and names every command and flag") {
  std::ifstream file(KITH_MANUAL);
  std::stringstream page;
  page << file.rdbuf();
  const std::string now = kith({"man"}).out;
  CHECK_MESSAGE(page.str() == now, "write it anew: build/src/kith man > docs/kith.1");
  for (std::vector<std::string> words : all_commands()) {
    words.emplace_back("--help");
    for (const std::string& word : split(kith(words).out)) {
      if (!word.starts_with("--")) continue;
      std::string flag = word.substr(0, word.find_first_of("=,.;:"));
      for (size_t at = flag.find('-'); at != flag.npos; at = flag.find('-', at + 2))
        flag.insert(at, "\\");
      INFO(flag);
      CHECK(now.find(flag) != std::string::npos);
    }
  }
}

TEST_CASE("completions: each shell is told of every command and flag") {
  for (const char* shell : {"bash", "zsh", "fish"}) {
    const std::string script = kith({"completions", shell}).out;
    INFO(script);
    for (const char* word : {"deploy", "restore", "rotate", "completions"})
      CHECK(script.find(word) != std::string::npos);
    const char* flag = std::string(shell) == "fish" ? "-l dry-run" : "--dry-run";
    CHECK(script.find(flag) != std::string::npos);
  }
  CHECK(kith({"completions", "tcsh"}).status == 2);
  // bash is everywhere: let it complete something.
  const std::string script = kith({"completions", "bash"}).out;
  std::FILE* file = std::fopen("completions_test.bash", "w");
  REQUIRE(file != nullptr);
  std::fputs((script + "COMP_WORDS=(kith key r); COMP_CWORD=2; _kith; echo ${COMPREPLY[@]}\n"
                       "COMP_WORDS=(kith deploy --d); COMP_CWORD=2; _kith; echo ${COMPREPLY[@]}\n"
                       "COMP_WORDS=(kith dep); COMP_CWORD=1; _kith; echo ${COMPREPLY[@]}\n")
                 .c_str(),
             file);
  std::fclose(file);
  Caught out(STDOUT_FILENO);
  const int status = std::system("bash completions_test.bash");
  CHECK(out.text() == "rotate rm\n--dry-run --detach\ndeploy\n");
  CHECK(status == 0);
  std::remove("completions_test.bash");
}

}  // namespace kith
