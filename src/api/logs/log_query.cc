#include "api/logs/log_query.h"

#include <algorithm>

#include "api/filters.h"
#include "base/json.h"
#include "base/time_text.h"

namespace kith {
namespace {

/// By how much one output of a task may overtake the other, at most.
constexpr int64_t kOvertakesMs = 10'000;
/// More tasks of one host are read on from one place.
constexpr size_t kMaxPlaces = 100;

std::string value_of(const HttpRequestHead& request, std::string_view key) {
  const std::string* value = request.query_value(key);
  return value == nullptr ? std::string() : *value;
}

}  // namespace

std::string seconds_text(WallTime at) {
  return std::to_string(at.ms / 1000) + '.' + std::to_string(1000 + at.ms % 1000).substr(1);
}

Answer<LogQuery> LogQuery::parse(const HttpRequestHead& request) {
  LogQuery out;
  const bool standard = docker_bool(value_of(request, "stdout"));
  const bool error = docker_bool(value_of(request, "stderr"));
  if (!standard && !error)
    return refuse(400, "Bad parameters: you must choose at least one stream");
  out.follow = docker_bool(value_of(request, "follow"));
  out.timestamps = docker_bool(value_of(request, "timestamps"));
  out.details = docker_bool(value_of(request, "details"));
  const auto add = [&](const std::string& key, const std::string& value) {
    if (!value.empty()) out.rest += "&" + key + "=" + percent_encode(value);
  };
  for (const char* key : {"stdout", "stderr", "details", "follow"})
    add(key, docker_bool(value_of(request, key)) ? "1" : "0");
  out.tail = value_of(request, "tail");
  if (out.tail != "all" && out.tail.find_first_not_of("0123456789") != out.tail.npos)
    return refuse(400, "tail value must be a positive integer or \"all\"");
  const std::string places = value_of(request, "from");
  for (std::string_view rest = places; !rest.empty();) {
    std::string_view place = rest.substr(0, rest.find(','));
    rest.remove_prefix(std::min(place.size() + 1, rest.size()));
    const size_t task = place.find('@');
    const bool number = place.find_first_not_of("0123456789.", task + 1) == place.npos;
    if (task == place.npos || !number) return refuse(400, "from: not TASK@SECONDS,...");
    out.from.emplace(place.substr(0, task), place.substr(task + 1));
  }
  // The engine takes seconds alone.
  for (const char* key : {"since", "until"}) {
    const std::string text = value_of(request, key);
    if (text.empty()) continue;
    const auto at = parse_time(text, read_now().wall);
    if (!at)
      return refuse(400, std::string(key) + ": '" + text +
                             "' is neither a time (RFC 3339, or seconds since 1970) nor a span "
                             "such as 10m");
    if (std::string_view(key) == "since")
      out.since = seconds_text(*at);
    else
      add(key, seconds_text(*at));
  }
  return out;
}

std::string LogQuery::asked(bool stamped, const std::set<std::string>& tasks,
                            const LogPlace& place) const {
  std::string out = std::string("timestamps=") + (stamped ? "1" : "0") + rest;
  const auto own = tasks.size() == 1 ? from.find(tasks.begin()->substr(0, kShortId)) : from.end();
  std::string start = own == from.end() ? since : own->second;
  if (place.begun) {
    std::optional<WallTime> first = parse_time(place.held, {});
    std::string places;
    for (const std::string& id : tasks) {
      const auto spoke = place.last.find(id);
      const auto stamp = spoke == place.last.end() ? std::nullopt : parse_time(spoke->second, {});
      const WallTime at = stamp ? WallTime{stamp->ms - kOvertakesMs} : *place.begun;
      first = std::min(first.value_or(at), at);
      places += (places.empty() ? "&from=" : ",") + id.substr(0, kShortId) + "@" + seconds_text(at);
    }
    start = seconds_text(first.value_or(*place.begun));
    if (tasks.size() > 1 && tasks.size() <= kMaxPlaces) out += places;
  }
  if (!start.empty()) out += "&since=" + percent_encode(start);
  if (!tail.empty() && !place.late && !place.begun) out += "&tail=" + percent_encode(tail);
  return out;
}

}  // namespace kith
