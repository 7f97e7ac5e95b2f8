#include "schedules/cron.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cassert>
#include <cctype>
#include <charconv>
#include <chrono>
#include <optional>
#include <string>
#include <vector>

namespace kith {
namespace {

struct CronField {
  const char* name;
  uint64_t Cron::*bits;
  unsigned least;
  unsigned most;
  std::string_view words = {};  ///< three letters for each value from `least`
};

constexpr std::array kCronFields = {
    CronField{"minute", &Cron::minutes, 0, 59},
    CronField{"hour", &Cron::hours, 0, 23},
    CronField{"day of the month", &Cron::days, 1, 31},
    CronField{"month", &Cron::months, 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
    CronField{"day of the week", &Cron::weekdays, 0, 7, "sunmontuewedthufrisat"},
};

constexpr auto kCronWords = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"@hourly", "0 * * * *"},
    {"@daily", "0 0 * * *"},
    {"@midnight", "0 0 * * *"},
    {"@weekly", "0 0 * * 0"},
    {"@monthly", "0 0 1 * *"},
    {"@yearly", "0 0 1 1 *"},
    {"@annually", "0 0 1 1 *"},
});

bool has_bit(uint64_t bits, unsigned value) {
  return ((bits >> value) & 1) != 0;
}

std::vector<std::string_view> split_at(std::string_view text, std::string_view separators) {
  std::vector<std::string_view> parts;
  for (size_t end = 0; end != std::string_view::npos; text.remove_prefix(end + 1)) {
    end = text.find_first_of(separators);
    parts.push_back(text.substr(0, end));
  }
  return parts;
}

std::optional<unsigned> number_within(std::string_view text, unsigned least, unsigned most) {
  unsigned value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size() || value < least || value > most)
    return std::nullopt;
  return value;
}

std::optional<unsigned> field_value(const CronField& field, std::string_view text) {
  const auto lower = [](unsigned char c) { return static_cast<char>(std::tolower(c)); };
  for (unsigned at = 0; at < field.words.size(); at += 3)
    if (std::ranges::equal(text, field.words.substr(at, 3), {}, lower)) return field.least + at / 3;
  return number_within(text, field.least, field.most);
}

/// `*`, `N` or `N-M`, each with an optional `/STEP`.
Result<uint64_t> item_bits(const CronField& field, std::string_view item) {
  const auto bad = [&](const std::string& why) {
    return fail(std::string("the ") + field.name + " '" + std::string(item) + "' " + why);
  };
  const size_t slash = item.find('/');
  const bool stepped = slash != std::string_view::npos;
  const unsigned count = field.most - field.least + 1;
  const auto step = stepped ? number_within(item.substr(slash + 1), 1, count) : 1;
  if (!step) return bad("needs a step from 1 to " + std::to_string(count));
  std::optional<unsigned> first = field.least;
  std::optional<unsigned> last = field.most;
  if (const std::string_view range = item.substr(0, slash); range != "*") {
    const size_t dash = range.find('-');
    first = field_value(field, range.substr(0, dash));
    if (dash != std::string_view::npos)
      last = field_value(field, range.substr(dash + 1));
    else if (!stepped)
      last = first;
  }
  if (!first || !last)
    return bad("must be from " + std::to_string(field.least) + " to " + std::to_string(field.most));
  if (field.bits == &Cron::weekdays && *last == 0 && *first != 0) last = 7;  // sat-sun
  if (*first > *last) return bad("ends before it begins. Write two ranges with a comma between");
  uint64_t bits = 0;
  for (unsigned value = *first; value <= *last; value += *step) bits |= uint64_t{1} << value;
  return bits;
}

/// Each date falls on each day of the week in some year.
bool has_a_date(const Cron& cron) {
  const int first_day = std::countr_zero(cron.days);
  for (unsigned month = 1; month <= 12; ++month)
    if (has_bit(cron.months, month) && (std::chrono::month(month) / first_day).ok()) return true;
  return cron.either_day;
}

bool matches_day(const Cron& cron, std::chrono::sys_days day) {
  const std::chrono::year_month_day date(day);
  const bool by_date = has_bit(cron.days, static_cast<unsigned>(date.day()));
  const bool by_week = has_bit(cron.weekdays, std::chrono::weekday(day).c_encoding());
  return has_bit(cron.months, static_cast<unsigned>(date.month())) &&
         (cron.either_day ? by_date || by_week : by_date && by_week);
}

}  // namespace

Result<Cron> parse_cron(std::string_view text) {
  const auto bad = [&](const std::string& why) {
    return fail(ErrorCode::kInvalid,
                "'" + std::string(text.substr(0, kMaxCronText)) + "' is not a schedule: " + why);
  };
  if (text.size() > kMaxCronText)
    return bad("it has more than " + std::to_string(kMaxCronText) + " characters");
  std::vector<std::string_view> fields = split_at(text, " \t\n");
  std::erase(fields, "");
  for (const auto& [word, meaning] : kCronWords)
    if (fields.size() == 1 && fields[0] == word) return parse_cron(meaning);
  if (fields.size() != kCronFields.size())
    return bad(
        "write five fields (minute, hour, day, month, day of the week) such as '30 3 * * *', or "
        "@hourly, @daily, @weekly, @monthly or @yearly");
  Cron cron;
  for (size_t i = 0; i < fields.size(); ++i)
    for (const std::string_view item : split_at(fields[i], ",")) {
      const auto bits = item_bits(kCronFields.at(i), item);
      if (!bits) return bad(bits.error().message);
      cron.*kCronFields.at(i).bits |= *bits;
    }
  cron.weekdays = (cron.weekdays | cron.weekdays >> 7) & 0x7f;  // 7 is Sunday too
  cron.either_day = !fields[2].starts_with('*') && !fields[4].starts_with('*');
  if (!has_a_date(cron)) return bad("none of its months has that day");
  return cron;
}

int64_t next_match(const Cron& cron, int64_t local) {
  namespace chrono = std::chrono;
  assert(cron.minutes != 0 && cron.hours != 0 && cron.weekdays != 0 && has_a_date(cron));
  auto at = chrono::floor<chrono::minutes>(chrono::sys_seconds(chrono::seconds(local + 60)));
  for (;;) {
    const auto day = chrono::floor<chrono::days>(at);
    const auto minute = static_cast<unsigned>((at - day).count());
    if (!matches_day(cron, day))
      at = day + chrono::days(1);
    else if (!has_bit(cron.hours, minute / 60))
      at += chrono::minutes(60 - minute % 60);
    else if (!has_bit(cron.minutes, minute % 60))
      at += chrono::minutes(1);
    else
      return chrono::sys_seconds(at).time_since_epoch().count();
  }
}

}  // namespace kith
