// Each `kith ...` in the text of a message must be a command that the command line understands.

#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <regex>
#include <sstream>

#include "run.h"

namespace kith::suggestions_test {

/// Its string literals, in order. Adjacent ones are joined, and `1` stands for the code between
/// others.
std::string literals_of(const std::filesystem::path& file) {
  std::ostringstream content;
  content << std::ifstream(file).rdbuf();
  const std::string source = content.str();
  std::string out;
  bool code = false;
  for (size_t i = 0; i < source.size(); ++i) {
    const char c = source[i];
    if (c == '/' && source[i + 1] == '/') {
      i = source.find('\n', i);
    } else if (c == '"' && source[i - 1] != '\'') {
      if (code) out += '1';
      code = false;
      for (++i; source[i] != '"' && source[i] != '\n'; ++i)
        out += source[i] == '\\' ? source[++i] : source[i];
    } else if (c == ';' || c == '?') {
      out += '\n';  // the pieces of a command cannot be followed beyond this
    } else if (c != ' ' && c != '\n' && c != '\\') {
      code = true;
    }
  }
  return out;
}

/// Without the program's name, each with a file that has it.
std::map<std::string, std::string> suggested_commands() {
  const std::regex value(R"(\{\w+\}|%s|\b[A-Z_]{2,}\b)");
  const std::regex command("kith ([a-z-][^|&<>]*)");
  const auto root = std::filesystem::path(KITH_MANUAL).parent_path().parent_path() / "src";
  std::map<std::string, std::string> out;
  for (const auto& file : std::filesystem::recursive_directory_iterator(root)) {
    if (file.path().extension() != ".cc") continue;
    const std::string text = literals_of(file);
    for (size_t at = 0; (at = text.find("`kith ", at)) != std::string::npos; ++at) {
      const size_t end = text.find_first_of("`\n", at + 1);
      if (end == std::string::npos || text[end] != '`') continue;
      const std::string line = std::regex_replace(text.substr(at, end - at), value, "1");
      for (std::sregex_iterator one(line.begin(), line.end(), command), last; one != last; ++one)
        out[one->str(1)] = file.path().string();
    }
  }
  return out;
}

/// A message may also just name a command or a flag, without any value.
std::string fault_of(const std::string& command) {
  std::istringstream words(command);
  const test::Said said = test::kith({std::istream_iterator<std::string>(words), {}}, true);
  const bool only_named =
      command.find('1') == std::string::npos && said.error.find("required") != std::string::npos;
  return said.status == 0 || only_named ? "" : said.error;
}

TEST_CASE("suggestions: no message leaves the choice of a host to a placeholder") {
  const std::regex placeholder("`(kith|docker) [^`\\n]* (HOST|NODE)`");
  const auto root = std::filesystem::path(KITH_MANUAL).parent_path().parent_path() / "src";
  for (const char* folder : {"failover", "node", "placement", "api/native"})
    for (const auto& file : std::filesystem::recursive_directory_iterator(root / folder))
      if (file.path().extension() == ".cc")
        CHECK_MESSAGE(!std::regex_search(literals_of(file), placeholder), file.path().string());
}

TEST_CASE("suggestions: every command in a message parses") {
  CHECK(fault_of("volume rm --force --node 1") != "");
  CHECK(fault_of("move --stacks") != "");
  const auto commands = suggested_commands();
  CHECK(commands.contains("move --stack --home 1 1"));
  CHECK(commands.contains("volume rm --force --node 1 1"));
  for (const auto& one : commands)
    CHECK_MESSAGE(fault_of(one.first) == "", one.second, ": kith ", one.first);
}

}  // namespace kith::suggestions_test
