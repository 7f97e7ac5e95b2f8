#include "schedules/schedule.h"

#include <doctest/doctest.h>

#include <array>
#include <cstdlib>
#include <ctime>
#include <set>
#include <vector>

#include "base/rng.h"
#include "io/time_zones.h"
#include "schedules/peer_clocks.h"

namespace kith {
namespace {

using namespace std::chrono_literals;

WallTime utc(const char* text) {
  std::tm fields{};
  REQUIRE(strptime(text, "%Y-%m-%d %H:%M", &fields) != nullptr);
  return {int64_t{timegm(&fields)} * 1000};
}

Schedule schedule(const std::string& cron, const std::string& zone = {}) {
  return Schedule::parse(cron, zone, host_time_zone).value();
}

TEST_CASE("cron: names, words and steps mean what their numbers do") {
  for (const auto& [text, same] : {std::pair("@daily", "0 0 * * *"),
                                   {" @weekly\n", "0 0 * * 7"},
                                   {"*/20\t05  * Jan-MAR sat-sun", "0,20,40 5 * 1,2,3 0,6"},
                                   {"50/5 1-6/2 * * mon", "50,55 1,3,5 * * 1"}})
    CHECK_MESSAGE(parse_cron(text).value() == parse_cron(same).value(), text);
}

TEST_CASE("cron: an error names the field and its value") {
  for (const auto& [text, words] : std::vector<std::pair<std::string, std::string>>{
           {"", "five fields"},
           {"0 0 3 * * *", "five fields"},
           {"@reboot", "@daily"},
           {"60 * * * *", "minute '60' must be from 0 to 59"},
           {"0 22-2 * * *", "hour '22-2' ends before"},
           {"*/0 * * * *", "needs a step"},
           {"*/90 * * * *", "needs a step from 1 to 60"},
           {"1,,2 * * * *", "minute ''"},
           {"0 0 0 * *", "day of the month '0'"},
           {"0 0 * * monday", "day of the week 'monday'"},
           {"4294967297 * * * *", "from 0 to 59"},
           {"0 0 30,31 feb *", "none of its months"},
           {std::string(300, '1'), "more than 256"}}) {
    const auto cron = parse_cron(text);
    REQUIRE_MESSAGE(!cron, text);
    CHECK_MESSAGE(cron.error().message.find(words) != std::string::npos, cron.error().message);
  }
}

TEST_CASE("zones: only a zone of tzdata is taken, and UTC needs none") {
  for (const char* name : {"localtime", "/etc/localtime", "Europe/../UTC", "Europe/Berlin\n"})
    CHECK(host_time_zone(name).error().code == ErrorCode::kInvalid);
  for (const char* name : {"Europe/Berln", "Europe"})
    CHECK(host_time_zone(name).error().code == ErrorCode::kNotFound);
  CHECK(Schedule::parse("@daily", "UTC", {}).has_value());
}

/// A random schedule, as text and as the sets that the text was made from.
struct Drawn {
  explicit Drawn(Rng& rng) {
    const auto below = [&](int count) { return static_cast<int>(rng.below(count)); };
    constexpr std::array kRanges = {std::pair(0, 59), std::pair(0, 23), std::pair(1, 31),
                                    std::pair(1, 12), std::pair(0, 6)};
    for (size_t i = 0; i < kRanges.size(); ++i) {
      auto [first, last] = kRanges[i];
      star[i] = rng.chance(i < 2 ? 1 : 2, 3);
      const int step = rng.chance(2, 3) ? 1 : 1 + below(last);
      if (!star[i]) {
        first += below(i == 1 ? 4 : last / 2);  // the hours at which clocks change
        last = first + below(last - first + 1);
      }
      text += star[i] ? "*" : std::to_string(first) + "-" + std::to_string(last);
      text += "/" + std::to_string(step) + " ";
      for (int value = first; value <= last; value += step) values[i].insert(value);
    }
  }

  [[nodiscard]] bool matches(std::time_t local) const {
    std::tm at{};
    gmtime_r(&local, &at);
    const bool date = values[2].contains(at.tm_mday);
    const bool week = values[4].contains(at.tm_wday);
    return values[0].contains(at.tm_min) && values[1].contains(at.tm_hour) &&
           values[3].contains(at.tm_mon + 1) && (star[2] || star[4] ? date && week : date || week);
  }

  std::string text;
  std::array<std::set<int>, 5> values;
  std::array<bool, 5> star{};
};

/// Watches the C library's clock minute by minute.
std::vector<WallTime> watched_times(const Drawn& drawn, WallTime from, WallTime to) {
  const auto local_of = [](std::time_t at) {
    std::tm fields{};
    return at + localtime_r(&at, &fields)->tm_gmtoff;
  };
  std::vector<WallTime> out;
  std::time_t latest = local_of(from.ms / 1000);
  for (std::time_t at = from.ms / 1000 + 60; at * 1000 <= to.ms; at += 60) {
    const std::time_t local = local_of(at);
    bool due = drawn.values[1].size() == 24 && drawn.matches(local);
    while (latest < local) due = drawn.matches(latest += 60) || due;
    if (due) out.push_back({at * 1000});
  }
  return out;
}

TEST_CASE("schedule: due times are those of a naive oracle, across changes of the clocks") {
  Rng rng(52);
  size_t compared = 0;
  for (const auto& [zone, day] : {std::pair("UTC", "2028-02-28 00:00"),
                                  {"Europe/Berlin", "2027-03-27 00:00"},
                                  {"Europe/Berlin", "2027-10-30 00:00"},
                                  {"America/New_York", "2040-11-03 00:00"},
                                  {"America/Santiago", "2024-04-06 00:00"},  // at midnight
                                  {"America/Santiago", "2024-09-07 00:00"},
                                  {"Australia/Lord_Howe", "2024-04-05 12:00"},  // by half an hour
                                  {"Australia/Lord_Howe", "2024-10-04 12:00"}}) {
    setenv("TZ", zone, 1);
    tzset();
    const WallTime from = utc(day);
    const WallTime to{from.ms + 60h / 1ms};
    for (int i = 0; i < 40; ++i) {
      const Drawn drawn(rng);
      const std::string what = drawn.text + zone + " " + day;
      const Schedule tested = schedule(drawn.text, zone);
      std::vector<WallTime> found;
      for (WallTime at = from; (at = tested.next_after(at)) <= to;) found.push_back(at);
      REQUIRE_MESSAGE(found == watched_times(drawn, from, to), what);
      if (!found.empty())
        CHECK_MESSAGE(tested.standing(std::array{from}, to).due == found.back(), what);
      compared += found.size();
    }
  }
  CHECK(compared > 10'000);
  CHECK(schedule("0 0 29 2 *").next_after(utc("2096-03-01 00:00")) == utc("2104-02-29 00:00"));
}

TEST_CASE("schedule: after an outage one run is due, and no clock repeats or blocks one") {
  const auto at = [](const char* now, std::initializer_list<const char*> handled) {
    std::vector<WallTime> times;
    for (const char* one : handled) times.push_back(utc(one));
    return schedule("0 3 * * *").standing(times, utc(now));
  };
  CHECK_FALSE(at("2027-01-02 02:59", {"2027-01-01 12:00"}).due);
  CHECK_FALSE(at("2027-01-02 03:10", {"2027-01-01 12:00"}).overdue);
  const auto late = at("2027-06-09 12:00", {"2027-01-01 03:00"});
  CHECK(late.due == utc("2027-06-09 03:00"));
  CHECK(late.missed == utc("2027-01-02 03:00"));
  CHECK(late.next == utc("2027-06-10 03:00"));
  CHECK(late.overdue);
  CHECK_FALSE(at("2027-06-09 02:58", {"2027-01-01 03:00", "2027-06-09 03:00"}).due);
  CHECK(at("2027-01-02 03:00", {"2027-01-01 03:00", "2090-01-01 03:00"}).due);
  CHECK(at("2027-01-02 03:00", {"2090-01-01 03:00"}).due);
  CHECK_FALSE(at("2027-01-02 12:00", {"2090-01-01 03:00"}).due);
  CHECK_FALSE(at("1970-01-02 03:00", {"2027-01-01 03:00"}).due);
}

TEST_CASE("clocks: a host is skewed only if more hosts agree on another time") {
  const auto peer = [](char digit) {
    return NodeId::from_hex(std::string(NodeId{}.hex().size(), digit)).value();
  };
  const WallTime noon = utc("2027-01-01 12:00");
  const Now ahead{Instant(1min), utc("2027-01-01 13:01")};
  PeerClocks clocks;
  clocks.heard(peer('1'), noon, {});
  clocks.heard(peer('1'), noon, {});
  clocks.heard(peer('2'), {}, {});
  clocks.heard(peer('3'), utc("2031-01-01 12:00"), {});
  CHECK(clocks.skew(ahead).count() == 0);
  clocks.heard(peer('2'), noon, {});
  CHECK(clocks.skew(ahead) / 1min == 60);
  CHECK(clocks.skew({ahead.mono, utc("2027-01-01 12:01")}).count() == 0);
  CHECK(clocks.skew({Instant(10min), ahead.wall}).count() == 0);
}

}  // namespace
}  // namespace kith
