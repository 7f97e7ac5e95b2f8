#include "history/entries.h"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "base/json_fields.h"
#include "history/incidents.h"

namespace kith::history {
namespace {

struct CodeAndWords {
  const char* code;
  const char* words;
};
/// In the order of Cause.
constexpr std::array<CodeAndWords, 8> kCauseWords = {{
    {"move", "Containers were moved away from "},
    {"host_unfit", " could no longer run its containers"},
    {"docker_down", "Docker stopped on "},
    {"host_down", " went down"},
    {"partition", " was cut off from the network, or hung"},
    {"agent_down", "kith's agent stopped on "},
    {"reboot", " was rebooted or shut down"},
    {"all_down", " started again after no host had been up for an unknown time, as in a power cut"},
}};
/// In the order of Action.
constexpr std::array<CodeAndWords, 7> kActionWords = {{
    {nullptr, "A move"},
    {"way_home", "The way home"},
    {"drain", "A drain"},
    {"move", "A user's move"},
    {"drill", "A drill"},
    {"restore", "A restore"},
    {"displacement", "A more important service took the room of containers on "},
}};
/// In the order of StartedBy.
constexpr std::array<CodeAndWords, 4> kStartWords = {{
    {nullptr, ""},
    {"on_copy", " on an older copy, with `kith start --on-copy`"},
    {"alone", " without a majority, with `kith start --alone`"},
    {"restore", " on the data of a snapshot"},
}};

template <class Enum, size_t kCount>
const CodeAndWords& words_of(const std::array<CodeAndWords, kCount>& table, Enum value) {
  return table.at(static_cast<size_t>(value));
}

Json code_json(const CodeAndWords& one) {
  return one.code == nullptr ? Json() : Json(one.code);
}

/// `key`: as in Account::outages.
bool selects(const Selection& selection, const std::string& key) {
  const std::string& name = selection.name;
  if (name.empty() || key == name) return true;
  if (const size_t slash = key.find('/'); slash != std::string::npos)
    return key.substr(slash + 1) == name || key.substr(0, slash) == selection.unit;
  const auto stack = selection.stacks.find(key);
  return stack != selection.stacks.end() ? stack->second == name : key.starts_with(name + "_");
}

bool is_of_host(const Account& incident, const Selection& selection) {
  return !selection.unit.empty() && incident.name == selection.name;
}

/// The incidents of one event, the oldest first. A drill has one for each way.
struct Entry {
  std::vector<Account> parts;

  [[nodiscard]] const Account& first() const { return parts.front(); }
  [[nodiscard]] bool is_restore() const {
    return first().cause == Cause::kMove && first().action == Action::kRestore;
  }
  [[nodiscard]] std::optional<int64_t> ended() const {
    std::optional<int64_t> out;
    for (const Account& part : parts) {
      if (!part.ended()) return std::nullopt;
      out = std::max(out, part.ended());
    }
    return out;
  }
  /// By the names that users know. Containers that have run on had no outage.
  [[nodiscard]] std::vector<std::pair<std::string, Outage>> outages(
      const Selection& selection = {}) const {
    std::vector<std::pair<std::string, Outage>> out;
    for (const Account& part : parts)
      for (const auto& [key, outage] : part.outages)
        if ((outage.down_ms != 0 || outage.has_loss()) &&
            (is_of_host(part, selection) || selects(selection, key)))
          out.emplace_back(key.substr(key.find('/') + 1), outage);
    return out;
  }
  [[nodiscard]] bool concerns(const Selection& selection) const {
    return selection.name.empty() || is_of_host(first(), selection) || !outages(selection).empty();
  }
  [[nodiscard]] bool has_moved() const {
    return std::ranges::any_of(first().outages, [&](const auto& one) {
      return !one.second.ran_on.empty() && one.second.ran_on != first().name;
    });
  }
  /// All that had stopped for a move runs where it was. A drain that ends has moved nothing either.
  [[nodiscard]] bool is_undone() const {
    const auto stayed = [&](const auto& one) { return one.second.ran_on == first().name; };
    return first().cause == Cause::kMove && first().action != Action::kDrain && !is_restore() &&
           !first().outages.empty() && std::ranges::all_of(first().outages, stayed);
  }
};

/// Whether a workload has run between its outages in the two. One incident has room for only one.
bool repeats_an_outage(const Account& first, const Account& later) {
  return std::ranges::any_of(first.outages, [&](const auto& one) {
    const auto again = later.outages.find(one.first);
    const Outage& earlier = one.second;
    return again != later.outages.end() && again->second.down_ms != 0 && earlier.down_ms &&
           earlier.began + *earlier.down_ms < again->second.began;
  });
}

/// Hosts that have started together are one incident, with all their names. The oldest is first.
void join_starts(std::vector<Account>& incidents) {
  std::vector<Account> out;
  std::optional<size_t> first;
  std::set<std::string> names;
  for (const Account& one : incidents) {
    if (one.cause != Cause::kAllDown) {
      out.push_back(one);
      continue;
    }
    if (!first || one.began > out[*first].began + kBootMs || names.contains(one.name) ||
        repeats_an_outage(out[*first], one)) {
      first = out.size();
      names.clear();
      out.push_back(one);
    }
    names.insert(one.name);
    Account& all = out[*first];
    add_account(all, one);
    all.name.clear();
    for (const std::string& name : names)
      all.name += (all.name.empty() ? "" : name == *names.rbegin() ? " and " : ", ") + name;
  }
  incidents = std::move(out);
}

/// A witness that has seen no handover gives the failure the number that the others gave to that.
bool is_same_failure(const Account& one, const Account& later) {
  const bool overlap =
      later.began < std::min(one.began + kToSeeMs, one.ended().value_or(INT64_MAX));
  return one.cause == later.cause && one.epoch == later.epoch &&
         (one.cause == Cause::kReboot || overlap);
}

/// A host hands its work over before it stops in order, and can fail in the middle of a handover.
bool leads_to(const Account& move, const Account& failure) {
  if ((move.cause > Cause::kUnfit && !is_same_failure(move, failure)) ||
      failure.cause <= Cause::kUnfit || failure.cause == Cause::kAllDown ||
      move.host != failure.host || !at_once(move, failure))
    return false;
  if (repeats_an_outage(move, failure)) return false;
  const bool in_order = failure.cause == Cause::kAgentDown || failure.cause == Cause::kReboot;
  return move.cause != Cause::kMove || (in_order && move.action == Action::kNone) ||
         (move.action != Action::kRestore && move.ended().value_or(failure.began) >= failure.began);
}

/// That is one incident for a reader, but not for a recorder, which would adopt the outages a
/// second time. The newest is first.
std::vector<Account> with_handovers(std::vector<Account> incidents) {
  std::vector<Account> out;
  for (Account& one : incidents) {
    const auto stop =
        std::ranges::find_if(out, [&](const Account& later) { return leads_to(one, later); });
    if (stop == out.end()) {
      out.push_back(std::move(one));
      continue;
    }
    one.back.reset();
    add_account(*stop, one);
  }
  return out;
}

/// The newest is first.
std::vector<Entry> entries_of(std::vector<Account> incidents) {
  std::ranges::reverse(incidents);
  join_starts(incidents);
  std::ranges::reverse(incidents);
  incidents = with_handovers(std::move(incidents));
  std::ranges::reverse(incidents);
  std::vector<Entry> out;
  for (Account& one : incidents) {
    const auto same = std::ranges::find_if(out, [&](const Entry& entry) {
      return one.operation != 0 && entry.first().operation == one.operation &&
             one.cause == Cause::kMove && entry.first().cause == Cause::kMove;
    });
    (same == out.end() ? out.emplace_back() : *same).parts.push_back(std::move(one));
  }
  std::ranges::reverse(out);
  return out;
}

std::string opening_of(const Entry& entry) {
  const Account& first = entry.first();
  if (first.cause == Cause::kUnfit && first.action == Action::kDisplacement)
    return words_of(kActionWords, first.action).words + first.name;
  if (first.cause != Cause::kMove || (first.action == Action::kNone && !entry.is_undone())) {
    const std::string story = words_of(kCauseWords, first.cause).words;
    return story.ends_with(' ') ? story + first.name : first.name + story;
  }
  const std::string action = words_of(kActionWords, first.action).words;
  if (entry.is_restore() && first.has_loss()) return action + " replaced data on " + first.name;
  const auto ran_on = [](const auto& one) { return one.second.down_ms == 0; };
  if (first.has_loss() && std::ranges::all_of(first.outages, ran_on))
    return action + " left data behind on " + first.name;
  if (!entry.has_moved())
    return action + " stopped containers on " + first.name +
           (entry.is_undone() ? " and was undone" : "");
  const bool returned = first.action == Action::kDrill && entry.parts.size() > 1;
  return action + " took containers away from " + first.name + (returned ? " and back" : "");
}

/// Each name once, in the order of its first outage.
struct Names {
  std::vector<std::string> all;

  void add(const std::string& name) {
    if (std::ranges::count(all, name) == 0) all.push_back(name);
  }
  [[nodiscard]] std::string text(const char* verb_of_one = "", const char* of_more = "") const {
    if (all.size() == 1) return all[0] + verb_of_one;
    return all[0] + " and " +
           (all.size() == 2 ? all[1] : std::to_string(all.size() - 1) + " others") + of_more;
  }
};

std::string downtime_of(const Entry& entry) {
  const auto span = [](int64_t ms) { return span_text(std::chrono::milliseconds(ms)); };
  Names over;
  size_t count = 0;
  std::set<std::string> hosts;
  int64_t longest = 0;
  int64_t shortest = INT64_MAX;
  bool at_least = false;
  for (const auto& [name, outage] : entry.outages()) {
    if (outage.down_ms.value_or(0) == 0) continue;
    over.add(name);
    ++count;
    hosts.insert(outage.ran_on);
    longest = std::max(longest, *outage.down_ms);
    shortest = std::min(shortest, *outage.down_ms);
    at_least = at_least || outage.at_least;
  }
  if (count == 0) return {};
  return "; " + over.text(" was down for ", " were down for ") +
         (at_least ? span(shortest) + " or longer" : (count > 1 ? "up to " : "") + span(longest)) +
         (hosts.size() == 1 && !hosts.begin()->empty() ? " and came back on " + *hosts.begin()
                                                       : "");
}

/// An outage that lasts has no loss yet, unless its data has been changed already.
std::string losses_of(const Entry& entry) {
  std::optional<WriteLoss> known;
  Names unknown;
  for (const auto& [name, outage] : entry.outages()) {
    const WriteLoss loss = outage.loss.value_or(WriteLoss{});
    if (loss.kind != WriteLoss::Kind::kUnknown)
      known = WriteLoss::worst(known.value_or(WriteLoss::none()), loss);
    else if (outage.loss || outage.down_ms)
      unknown.add(name);
  }
  if (unknown.all.empty()) return known ? ", and " + known->clause() : "";
  if (!known) return ", and " + WriteLoss{}.clause();
  return (known->is_none() ? std::string(", and") : ", and " + known->clause() + ";") +
         " it is unknown whether writes of " + unknown.text() + " were lost";
}

std::string summary_of(const Entry& entry) {
  std::string out = opening_of(entry) + downtime_of(entry) + losses_of(entry);
  Names lasting;
  std::map<StartedBy, Names> started;
  for (const auto& [name, outage] : entry.outages()) {
    if (!outage.down_ms) lasting.add(name);
    if (outage.started_by != StartedBy::kNone && !entry.is_restore())
      started[outage.started_by].add(name);
  }
  for (const auto& [by, names] : started)
    out += "; a user started " + names.text() + words_of(kStartWords, by).words;
  if (!lasting.all.empty()) out += "; " + lasting.text(" is still down", " are still down");
  return out + ".";
}

Json outage_answer(const std::string& name, const Outage& outage) {
  const WriteLoss loss = outage.loss.value_or(WriteLoss{});
  return {{"name", name},
          {"began_ms", outage.began},
          {"down_ms", json_fields::write(outage.down_ms)},
          {"at_least", outage.at_least},
          {"ran_on", outage.ran_on},
          {"loss", loss.code()},
          {"lost_ms", json_fields::write(loss.bound())},
          {"no_commit", loss.no_commit},
          {"loss_text", loss.text()},
          {"started_by", code_json(words_of(kStartWords, outage.started_by))}};
}

std::vector<Entry> selected_entries(const std::vector<Account>& incidents, int64_t now,
                                    const Selection& selection) {
  std::vector<Entry> out = entries_of(incidents);
  std::erase_if(out, [&](const Entry& entry) {
    return entry.ended().value_or(INT64_MAX) < std::max(selection.since, now - kKeptMs) ||
           !entry.concerns(selection);
  });
  return out;
}

/// Of the time that at least one of them covers. Each has its beginning and its end.
int64_t covered_ms(const std::multimap<int64_t, int64_t>& spans) {
  int64_t out = 0;
  int64_t reached = INT64_MIN;
  for (const auto& [from, to] : spans) {
    out += std::max(to, reached) - std::max(from, reached);
    reached = std::max(to, reached);
  }
  return out;
}

}  // namespace

bool mentions(const std::vector<Account>& incidents, const Selection& selection) {
  return std::ranges::any_of(entries_of(incidents),
                             [&](const Entry& entry) { return entry.concerns(selection); });
}

std::string downtime_json(const std::vector<Account>& incidents, int64_t now,
                          const Selection& selection) {
  const int64_t since = std::max(selection.since, now - kKeptMs);
  std::multimap<int64_t, int64_t> all;
  std::multimap<int64_t, int64_t> unplanned;
  size_t count = 0;
  bool at_least = false;
  bool lasts = false;
  for (const Entry& entry : selected_entries(incidents, now, selection)) {
    const size_t before = all.size();
    for (const auto& [name, outage] : entry.outages(selection)) {
      const int64_t from = std::max(outage.began, since);
      const int64_t to = outage.down_ms ? outage.began + *outage.down_ms : now;
      lasts = lasts || !outage.down_ms;
      if (to <= from) continue;
      all.emplace(from, to);
      if (!entry.first().planned()) unplanned.emplace(from, to);
      at_least = at_least || (outage.at_least && outage.began > since);
    }
    if (all.size() != before) ++count;
  }
  return dump({{"since_ms", since},
               {"down_ms", covered_ms(all)},
               {"planned_ms", covered_ms(all) - covered_ms(unplanned)},
               {"incidents", count},
               {"at_least", at_least},
               {"lasts", lasts}});
}

std::string history_json(const std::vector<Account>& incidents, int64_t now,
                         const Selection& selection) {
  JsonList out;
  for (const Entry& entry : selected_entries(incidents, now, selection)) {
    const Account& first = entry.first();
    Json outages = Json::array();
    for (const auto& [name, outage] : entry.outages(selection))
      outages.push_back(outage_answer(name, outage));
    out.add({{"id", first.host.docker_id() + "-" + std::to_string(first.episode) + "-" +
                        std::to_string(first.first_date())},
             {"began_ms", first.began},
             {"ended_ms", json_fields::write(entry.ended())},
             {"host", first.cause == Cause::kAllDown ? "" : first.name},
             {"cause", entry.is_restore() ? "restore" : words_of(kCauseWords, first.cause).code},
             {"action", code_json(words_of(kActionWords, first.action))},
             {"undone", entry.is_undone()},
             {"planned", first.planned()},
             {"summary", summary_of(entry)},
             {"outages", std::move(outages)}});
  }
  return out.finish();
}

}  // namespace kith::history
