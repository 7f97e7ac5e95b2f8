#include <doctest/doctest.h>

#include "dashboard/logins.h"

namespace kith::test {
namespace {

using namespace std::chrono_literals;

Now at(std::chrono::milliseconds time) {
  return {Instant{} + time, WallTime{1'790'000'000'000 + time.count()}};
}

TEST_CASE("logins: a link works once, for ten minutes, and is no login itself") {
  Logins logins("");
  logins.add_link("first", 1h, at(0s));
  logins.add_link("second", 1h, at(0s));
  CHECK(logins.find("first", at(0s).wall) == nullptr);
  CHECK(logins.redeem("first", "token", "", at(599s)));
  CHECK_FALSE(logins.redeem("first", "again", "", at(599s)));
  CHECK_FALSE(logins.redeem("second", "late", "", at(600s)));
  CHECK_FALSE(logins.redeem("token", "renewed", "", at(600s)));
  CHECK(logins.list(at(600s).wall).size() == 1);
}

TEST_CASE("logins: one is saved without its token, and expires on time afterwards") {
  Logins logins("");
  logins.add_link("link", 1h, at(0s));
  REQUIRE(logins.redeem("link", "s3cret", "Firefox\n\xff", at(10s)));
  CHECK(logins.encode().find("s3cret") == std::string::npos);
  CHECK(logins.encode().find('\n') == std::string::npos);
  const Logins loaded(logins.encode());
  CHECK(loaded.find("s3cret", at(3609s).wall) != nullptr);
  CHECK(loaded.find("s3cret", at(3610s).wall) == nullptr);
  CHECK(loaded.find(loaded.list(at(10s).wall).at(0).digest, at(10s).wall) == nullptr);
}

TEST_CASE("logins: a damaged file lets nobody in") {
  for (const char* saved : {"[", "7", "[null]", R"([{"expires_ms":9000000000000}])"})
    CHECK(Logins(saved).find("", at(0s).wall) == nullptr);
}

TEST_CASE("logins: expired ones make room, valid ones do not") {
  Logins logins("");
  const auto log_in = [&](const std::string& token, Now now) {
    logins.add_link("link", 1h, now);
    return logins.redeem("link", token, "", now);
  };
  for (size_t i = 0; i < Logins::kMaxLogins; ++i) REQUIRE(log_in(std::to_string(i), at(0s)));
  CHECK(Logins(logins.encode()).list(at(0s).wall).size() == Logins::kMaxLogins);
  CHECK(log_in("more", at(59min)).error().code == ErrorCode::kTooLarge);
  CHECK(log_in("more", at(60min)));
}

}  // namespace
}  // namespace kith::test
