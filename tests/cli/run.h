#pragma once

#include <doctest/doctest.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <iostream>
#include <string>
#include <vector>

#include "cli/main.h"

namespace kith::test {

struct Said {
  int status = 0;
  std::string error;
  std::string out;
};

/// What goes to a descriptor while this lives.
class Caught {
 public:
  explicit Caught(int descriptor) : descriptor_(descriptor), file_(std::tmpfile()) {
    REQUIRE(file_ != nullptr);
    flush();
    before_ = dup(descriptor);
    REQUIRE(dup2(fileno(file_), descriptor) >= 0);
  }
  std::string text() {
    flush();
    REQUIRE(dup2(before_, descriptor_) >= 0);
    close(before_);
    std::rewind(file_);
    std::string out;
    std::array<char, 4096> chunk{};
    while (const size_t got = std::fread(chunk.data(), 1, chunk.size(), file_))
      out.append(chunk.data(), got);
    std::fclose(file_);
    return out;
  }

 private:
  static void flush() {
    std::cout.flush();
    std::fflush(nullptr);
  }
  int descriptor_;
  std::FILE* file_;
  int before_ = -1;
};

/// Runs the command line and catches what it says.
inline Said kith(std::vector<std::string> words, bool parse_only = false) {
  words.insert(words.begin(), "kith");
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  CliHooks hooks{[](const std::string&, bool) { return 0; }, [](const std::string&) { return 0; }};
  hooks.parse_only = parse_only;
  Said said;
  Caught out(STDOUT_FILENO);
  Caught error(STDERR_FILENO);
  said.status = run_cli(static_cast<int>(argv.size()), argv.data(), hooks);
  said.error = error.text();
  said.out = out.text();
  return said;
}

}  // namespace kith::test
