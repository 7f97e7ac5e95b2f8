#include "alerts/mute.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>
#include <utility>

#include "base/json.h"
#include "state/json_read.h"
#include "state/service_spec.h"

namespace kith::alerts {
namespace {

/// A mute that begins later than this was set by a wrong clock, and could last for years.
constexpr int64_t kMuteClockSlackMs = 600'000;

std::optional<Mute> mute_in(const ActionRecord& record) {
  constexpr int64_t kLastMs = int64_t{1} << 43;
  const auto json = parse_object(record.body);
  const size_t slash = record.name.find('/', kMuteAction.size());
  if (!json || slash == std::string::npos) return std::nullopt;
  Mute out{record.name.substr(kMuteAction.size(), slash - kMuteAction.size()),
           record.name.substr(slash + 1)};
  json_read::Fault ignored;
  const json_read::Value top(&*json, "", ignored);
  if (!top["number"].read_number(out.number, 1, INT32_MAX) ||
      !top["from"].read_number(out.from.ms, 0, kLastMs) ||
      !top["until"].read_number(out.until.ms, 0, kLastMs) ||
      std::chrono::milliseconds(out.until.ms - out.from.ms) > kLongestMute)
    return std::nullopt;
  return out;
}

/// By the name of the record. Of two that did not know of each other, the one that ends first
/// counts.
std::map<std::string, Mute> last_mutes(std::span<const ActionRecord> records) {
  std::map<std::string, Mute> out;
  for (const ActionRecord& record : records)
    if (const auto one = mute_in(record)) {
      Mute& last = out[record.name];
      if (std::pair(one->number, last.until) > std::pair(last.number, one->until)) last = *one;
    }
  return out;
}

}  // namespace

Result<Duration> parse_mute_time(const std::string& text) {
  constexpr size_t kMaxLetters = 16;
  uint16_t days = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), days);
  const bool has_days = error == std::errc{} && *end == 'd';
  const std::string_view rest = has_days ? std::string_view(end + 1) : text;
  std::optional<Duration> out;
  if (text.size() <= kMaxLetters) out = rest.empty() ? Duration{} : duration_from(rest);
  if (out && has_days && *out <= kLongestMute) *out += std::chrono::days(days);
  if (out && *out >= std::chrono::seconds(1) && *out <= kLongestMute) return *out;
  return fail(ErrorCode::kInvalid,
              "--for: '" + text + "' is not a time from 1s to 30d, such as 45m, 2h or 3d");
}

std::vector<Mute> mutes_in_force(std::span<const ActionRecord> records, WallTime now) {
  std::vector<Mute> out;
  for (const auto& [name, one] : last_mutes(records))
    if (one.from < one.until && one.from.ms - kMuteClockSlackMs <= now.ms && now < one.until)
      out.push_back(one);
  return out;
}

Result<ActionRecord> mute_record(Mute mute, const NodeId& self,
                                 std::span<const ActionRecord> records, WallTime now) {
  const auto is_another = [&](const Mute& one) { return one.text() != mute.text(); };
  if (mute.from < mute.until &&
      std::cmp_greater_equal(std::ranges::count_if(mutes_in_force(records, now), is_another),
                             kMaxMutes))
    return fail(ErrorCode::kTooLarge, "there are " + std::to_string(kMaxMutes) +
                                          " mutes already. End one with `kith alerts unmute`");
  const std::string name = std::string(kMuteAction) + mute.kind + "/" + mute.name;
  mute.number = last_mutes(records)[name].number + 1;
  return ActionRecord{
      name, self,
      dump_sorted({{"number", mute.number}, {"from", mute.from.ms}, {"until", mute.until.ms}})};
}

std::vector<ActionRecord> spent_mutes(std::span<const ActionRecord> records, WallTime now) {
  std::set<std::string> needed;
  for (const ActionRecord& record : records)
    if (const auto one = mute_in(record); !one || now.ms < one->until.ms + kMuteClockSlackMs)
      needed.insert(record.name);
  std::vector<ActionRecord> out;
  for (const ActionRecord& record : records)
    if (!needed.contains(record.name)) out.push_back(record);
  return out;
}

bool Muted::covers(const Fault& fault) const {
  const auto of_host = [&](const Symptom& one) { return hosts.contains(one.host); };
  const auto is_muted = [&](const Symptom& one) {
    return of_host(one) || projects.contains(one.project) || services.contains(one.service);
  };
  const auto all_in = [](const std::vector<std::string>& names, const std::set<std::string>& set) {
    return std::ranges::all_of(names, [&](const std::string& one) { return set.contains(one); });
  };
  if (hosts.contains(fault.host)) return true;
  if (fault.symptoms.empty()) return false;
  return std::ranges::all_of(fault.symptoms, of_host) ||
         (std::ranges::all_of(fault.symptoms, is_muted) && all_in(fault.projects, projects) &&
          all_in(fault.services, services));
}

}  // namespace kith::alerts
