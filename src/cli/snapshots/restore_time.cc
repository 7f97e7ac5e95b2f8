#include "cli/snapshots/restore_time.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstring>
#include <ctime>
#include <set>

#include "base/listed.h"
#include "base/time_text.h"
#include "cli/projects/host_commands.h"
#include "cli/report.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

std::string formatted_time(WallTime at, const char* format) {
  const time_t seconds = at.ms / 1000;
  std::tm parts{};
  std::array<char, 64> text{};
  if (localtime_r(&seconds, &parts) != nullptr)
    (void)strftime(text.data(), text.size(), format, &parts);
  return text.data();
}

/// None where the clocks skip that time, and two where they repeat it.
std::set<time_t> instants_of(const std::tm& local, std::optional<long> offset) {
  std::set<time_t> out;
  for (const int summer : {0, 1}) {
    std::tm parts = local;
    parts.tm_isdst = summer;
    const time_t instant = offset ? timegm(&parts) - *offset : mktime(&parts);
    if (parts.tm_mday == local.tm_mday && parts.tm_hour == local.tm_hour &&
        parts.tm_min == local.tm_min)
      out.insert(instant);
  }
  return out;
}

Result<WallTime> parse_clock_time(const std::string& text, WallTime now) {
  std::tm parts{};
  const char* rest = text.c_str();
  const auto take = [&](const char* format) {
    std::tm next = parts;
    const char* const end = strptime(rest, format, &next);
    if (end != nullptr) parts = next, rest = end;
    return end != nullptr;
  };
  const bool has_date = take("%Y-%m-%d");
  if (has_date) (void)take("T");
  const bool has_seconds = take(" %H:%M:%S");
  const bool has_time = has_seconds || take(" %H:%M");
  if (has_seconds && take(".")) rest += std::strspn(rest, "0123456789");
  std::optional<long> offset;
  if (has_time && (take(" UTC") || take(" %z"))) offset = parts.tm_gmtoff;
  const time_t present = now.ms / 1000;
  // As `kith snapshot ls` prints it.
  std::string zone;
  if (has_time && !offset && *rest == ' ') zone = std::exchange(rest, "") + 1;
  if ((!has_date && !has_time) || *rest != 0) return fail(ErrorCode::kNotFound, "");
  std::set<time_t> instants;
  for (int days = 0; days < (has_date ? 1 : 2); ++days) {
    if (std::tm day{}; !has_date) {
      const time_t then = present - days * 86'400 + offset.value_or(0);
      offset ? gmtime_r(&then, &day) : localtime_r(&then, &day);
      parts.tm_year = day.tm_year, parts.tm_mon = day.tm_mon, parts.tm_mday = day.tm_mday;
    }
    instants = instants_of(parts, offset);
    if (instants.empty() || *instants.begin() <= present) break;
  }
  if (instants.empty()) return fail("there is no such time in this host's time zone");
  std::erase_if(instants, [&](time_t one) {
    return !zone.empty() && formatted_time({one * 1000}, "%Z") != zone;
  });
  if (instants.empty()) return fail(ErrorCode::kNotFound, "");
  const auto written = [](time_t one) { return formatted_time({one * 1000}, "%FT%T%z"); };
  if (instants.size() > 1 && *instants.rbegin() <= present)
    return fail("that time came twice, because the clocks were set back. Write " +
                written(*instants.begin()) + " or " + written(*instants.rbegin()));
  // A point is listed by the second in which it lies.
  return WallTime{*instants.begin() * 1000 + (has_seconds ? 999 : 0)};
}

WallTime time_of(const Json& snapshot) {
  return parse_time(text_at(snapshot, "time"), {}).value_or(WallTime{});
}

void warn_of_silent_hosts(const Json& answer) {
  for (const auto& host : field(answer, {"silent"}).items())
    print_err("warning: the restore points on %s are not known, because %s\n", host.key().c_str(),
              text_of(&host.value()).c_str());
}

/// Of a project's good snapshots: the newest that is not after that time, and the oldest.
std::pair<Json, Json> snapshots_around(const SnapshotCatalog& catalog, const std::string& project,
                                       WallTime at) {
  std::pair<Json, Json> out;
  const std::string& member = catalog.client.member;
  for (const Json& one : catalog.snapshots) {
    const std::vector<std::string> has = texts_at(one, "has");
    if (text_at(one, "project") != project || field(one, {"good"}) != true ||
        spoils_project(one, member) ||
        (!member.empty() && !has.empty() && std::ranges::count(has, member) == 0))
      continue;
    if (out.second.is_null()) out.second = one;
    // Another cluster may have a project of that name.
    if (time_of(one) <= at && (field(one, {"own"}) == true || field(out.first, {"own"}) != true))
      out.first = one;
  }
  return out;
}

}  // namespace

std::string local_time_text(WallTime at) {
  return formatted_time(at, "%F %T %Z");
}

Result<WallTime> parse_restore_time(const std::string& text, WallTime now,
                                    const std::string& flag) {
  auto at = parse_clock_time(text, now);
  // A bare number would count as seconds since 1970.
  if (!at && at.error().code == ErrorCode::kNotFound && text.find_last_of("smh") + 1 == text.size())
    if (const auto before = parse_time(text, now)) at = *before;
  uint16_t days = 0;
  if (const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), days);
      error == std::errc{} && std::string_view(end) == "d")
    at = WallTime{now.ms - int64_t{days} * 86'400'000};
  if (!at)
    return fail(flag + " " + text + ": " +
                (at.error().code == ErrorCode::kNotFound
                     ? "write how long ago, a time of day or a date, such as 10m, 2h, 3d, 14:05 or "
                       "'2026-11-24 14:05'"
                     : at.error().message));
  if (at->ms / 1000 > now.ms / 1000)
    return fail(flag + " " + text + ": that is in the future. It is " + local_time_text(now) +
                " now");
  return at;
}

Result<Json> choose_by_time(SnapshotCatalog& catalog, std::string& project, WallTime at,
                            bool for_path, bool only_points) {
  const RestoreClient& client = catalog.client;
  const auto ask = [&] {
    return ask_json(client.agent, "/kith/v1/points?project=" + percent_encode(project) +
                                      "&member=" + percent_encode(client.member) +
                                      "&at=" + std::to_string(at.ms) + (for_path ? "&path=1" : ""));
  };
  const auto answer = ask();
  if (!answer) return fail(answer.error());
  warn_of_silent_hosts(*answer);
  // Only the points know the host of a removed project.
  for (const Json& one : field(*answer, {"projects"}))
    if (client.member.empty() && text_at(one, "member") == project &&
        text_at(one, "project") != project)
      catalog.client.member = std::exchange(project, text_at(one, "project"));
  const Json& point = field(*answer, {"chosen"});
  if (!texts_at(point, "has").empty()) catalog.client.units.insert(project);
  std::pair<Json, Json> snapshots;
  if (!only_points && text_at(catalog.state, "snapshots") != "off" &&
      (point.is_null() || time_of(point).ms < count_at(*answer, "last_snapshot_ms"))) {
    Status read = catalog.read_snapshots();
    const auto name = read ? catalog.name_by_snapshots(project, {}) : fail(read.error());
    if (!name && point.is_null()) return fail(name.error());
    if (name)
      snapshots = snapshots_around(catalog, project = *name, at);
    else
      print_err("warning: a snapshot may be newer than the restore point, but %s\n",
                name.error().message.c_str());
  }
  const Json& snapshot = snapshots.first;
  const Subject subject = client.subject(project);
  if (only_points && !point.is_null() && time_of(point) != at && !for_path)
    return fail(std::string(kPointIdPrefix) + std::to_string(at.ms) +
                " is gone, or is no restore point of " + subject.text() + ". `kith snapshot ls " +
                subject.name + "` shows their range");
  if (!snapshot.is_null() && (point.is_null() || time_of(snapshot) > time_of(point)))
    return snapshot;
  if (!point.is_null()) return point;
  if (const Json& silent = field(*answer, {"silent"}); !silent.empty())
    return fail("the restore points of " + subject.text() + " on " + silent.begin().key() +
                " cannot be read now. Try again when that host is back");
  std::string choices = " It has no restore points, which only a standby keeps.";
  for (const Json& one : field(*answer, {"projects"}))
    if (text_at(one, "member") == client.member)
      choices = count_at(one, "points") == 0
                    ? " Its standby has no restore point of it yet."
                    : " Its restore points reach from " +
                          local_time_text({count_at(one, "oldest_ms")}) + " to " +
                          local_time_text({count_at(one, "newest_ms")}) + ".";
  if (!snapshots.second.is_null())
    choices += " Its oldest snapshot is " + text_at(snapshots.second, "id") + " of " +
               local_time_text(time_of(snapshots.second)) + ".";
  return fail("nothing of " + subject.text() + " is as old as " + local_time_text(at) + "." +
              choices + catalog.near_name(subject.name));
}

bool print_point_ranges(const AgentClient& agent, const std::string& project) {
  const std::string unit =
      project.empty() ? project : unit_or_project(agent, project_meant(agent, project));
  const auto answer = ask_json(agent, "/kith/v1/points?project=" + percent_encode(unit));
  if (!answer) return false;
  Table table({"PROJECT", "RESTORE POINTS", "OLDEST", "NEWEST", "KEPT ON"});
  const Json& all = field(*answer, {"projects"});
  const auto is_named = [&](const Json& one) { return text_at(one, "member") == project; };
  const bool has_member = !project.empty() && std::ranges::any_of(all, is_named);
  for (const Json& one : all) {
    const std::string member = text_at(one, "member");
    if (has_member ? !is_named(one) : member.empty() && field(one, {"of_host"}) == true) continue;
    const int64_t count = count_at(one, "points");
    const auto time = [&](const char* key) {
      return count == 0 ? "-" : local_time_text({count_at(one, key)});
    };
    table.add({member.empty() ? text_at(one, "project") : member,
               count == 0 && !field(*answer, {"silent"}).empty() ? "?" : std::to_string(count),
               time("oldest_ms"), time("newest_ms"),
               count == 0 ? "-" : listed(texts_at(one, "hosts"))});
  }
  if (!all.empty()) print(table.text());
  warn_of_silent_hosts(*answer);
  return !all.empty();
}

}  // namespace kith
