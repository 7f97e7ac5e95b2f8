#include "cli/snapshots/snapshot_env.h"

#include <doctest/doctest.h>

namespace kith::snapshot_env_test {
namespace {

Result<ResticEnv> with_password(const std::string& line) {
  return read_restic_env("restic.env", "RESTIC_REPOSITORY=/r\r\n" + line + "\r\n",
                         {{"FROM_SHELL", "a$b"}});
}

TEST_CASE("snapshot env: a password is taken as it was meant") {
  for (const auto& [line, password] :
       compose::Values{{"export RESTIC_PASSWORD='a$c`d'", "a$c`d"},
                       {"RESTIC_PASSWORD=\"two words\" # note", "two words"},
                       {"RESTIC_PASSWORD=a#b=", "a#b="},
                       {"RESTIC_PASSWORD=$FROM_SHELL", "a$b"}})
    CHECK(with_password(line).value_or(ResticEnv{}).values["RESTIC_PASSWORD"] == password);
}

TEST_CASE("snapshot env: a value that a comment may have cut short is named, and not quoted") {
  auto env = with_password("RESTIC_PASSWORD=sesame #open").value();
  CHECK(env.values["RESTIC_PASSWORD"] == "sesame");
  REQUIRE(env.warnings.size() == 1);
  CHECK(env.warnings[0].starts_with("restic.env: RESTIC_PASSWORD ends before its ` #`"));
  CHECK(env.warnings[0].find("sesame") == std::string::npos);
  for (const char* line : {"RESTIC_PASSWORD='a #b' # note", "RESTIC_PASSWORD=a#b"})
    CHECK(with_password(line).value().warnings.empty());
}

TEST_CASE("snapshot env: a doubtful password is refused, and not quoted") {
  for (const char* rest :
       {"=top$secret", "=top$$secret", "=$(cat secret)", "=`cat secret`", "='secret",
        "=top${secret", "_COMMAND=pass secret", "_FILE=/missing", "="}) {
    const auto env = with_password(std::string("RESTIC_PASSWORD") + rest);
    REQUIRE_FALSE(env);
    CHECK(env.error().message.find("secret") == std::string::npos);
  }
}

}  // namespace
}  // namespace kith::snapshot_env_test
