#include "history/incidents.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <set>
#include <tuple>

#include "base/json_fields.h"
#include "base/size_text.h"

namespace kith::history {
namespace {

/// In the order of Cause.
struct CauseWords {
  const char* code;
  const char* story;
};
constexpr std::array<CauseWords, 8> kCauseWords = {{
    {"move", "Containers were moved away from "},
    {"host_unfit", " could no longer run its containers"},
    {"docker_down", "Docker stopped on "},
    {"host_down", " went down"},
    {"partition", " was cut off from the network, or hung"},
    {"agent_down", "kith's agent stopped on "},
    {"reboot", " was rebooted or shut down"},
    {"all_down", " started again after no host had been up for an unknown time, as in a power cut"},
}};

void add_account(Account& incident, const Account& other) {
  const auto weight = [](const Outage& one) {
    return std::tuple(one.down_ms == 0, one.down_ms.has_value(),
                      // A witness that was away only knows when it saw the outage over.
                      one.lost_ms.has_value(), one.first_hand, -one.down_ms.value_or(0));
  };
  for (const auto& [name, outage] : other.outages)
    if (const auto own = incident.outages.find(name); own == incident.outages.end()) {
      if (incident.outages.size() < kMaxOutages) incident.outages[name] = outage;
    } else if (weight(outage) > weight(own->second)) {
      own->second = outage;
    }
  incident.cause = std::max(incident.cause, other.cause);
  incident.began = std::min(incident.began, other.began);
  incident.reach = std::max(incident.reach, other.reach);
  if (other.back && (!incident.back || other.back < incident.back)) incident.back = other.back;
}

std::vector<Account> merged(std::vector<Account> accounts) {
  std::ranges::sort(accounts, {}, [](const Account& one) {
    return std::tie(one.host, one.episode, one.began, one.witness);
  });
  std::vector<Account> out;
  for (Account& one : accounts)
    if (!out.empty() && out.back().same_incident(one))
      add_account(out.back(), one);
    else
      out.push_back(std::move(one));
  return out;
}

bool at_once(const Account& one, const Account& other) {
  return std::abs(one.began - other.began) <= kAtOnceMs;
}

/// Of two sides of equal size, the one that took something over was in service.
auto standing(const Account& one, const std::vector<Account>& accounts) {
  size_t taken = 0;
  size_t outages = 0;
  for (const Account& other : accounts)
    if (other.witness == one.witness && other.side == one.side && at_once(one, other))
      for (const auto& [name, outage] : other.outages) {
        ++outages;
        taken += !outage.ran_on.empty() && outage.ran_on != other.name ? 1 : 0;
      }
  return std::tuple(taken, outages, one.side, one.witness);
}

bool is_silence(const Account& one) {
  return one.cause == Cause::kHostDown || one.cause == Cause::kPartition;
}

/// Whether it was the witness that was cut off.
bool is_mistaken(const Account& one, const std::vector<Account>& accounts,
                 const std::vector<Account>& incidents) {
  if (!is_silence(one) || one.host == one.witness) return false;
  const auto outnumbers = [&](const Account& other) {
    return other.reach > one.reach && other.host == one.witness &&
           other.cause >= Cause::kHostDown && one.began >= other.began - kAtOnceMs &&
           (!other.back || one.began < *other.back);
  };
  const auto outranks = [&](const Account& other) {
    return at_once(one, other) && other.reach == one.reach && other.host == one.witness &&
           other.witness == one.host && is_silence(other) &&
           standing(other, accounts) > standing(one, accounts);
  };
  return std::ranges::any_of(incidents, outnumbers) || std::ranges::any_of(accounts, outranks);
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
    // That host may have started before its network.
    if (std::ranges::any_of(incidents, [&](const Account& other) {
          return other.explains_start(one.host, one.began);
        }))
      continue;
    if (!first || one.began > out[*first].began + kBootMs || names.contains(one.name)) {
      first = out.size();
      names.clear();
      out.push_back(one);
    }
    names.insert(one.name);
    Account& all = out[*first];
    all.name.clear();
    for (const std::string& name : names)
      all.name += (all.name.empty() ? "" : name == *names.rbegin() ? " and " : ", ") + name;
  }
  incidents = std::move(out);
}

/// A host hands its work over before it stops in order. That is one incident for a reader, but not
/// for a recorder, which would adopt the outages a second time.
std::vector<Account> with_handovers(std::vector<Account> incidents) {
  std::vector<Account> out;
  for (Account& one : incidents) {
    const auto stop = std::ranges::find_if(out, [&](const Account& later) {
      return one.cause <= Cause::kUnfit && later.host == one.host && at_once(one, later) &&
             (later.cause == Cause::kAgentDown || later.cause == Cause::kReboot) &&
             std::ranges::none_of(one.outages, [&](const auto& outage) {
               return later.outages.contains(outage.first);
             });
    });
    if (stop == out.end()) {
      out.push_back(std::move(one));
      continue;
    }
    one.back = stop->back;
    add_account(*stop, one);
  }
  return out;
}

std::string outage_name(const std::string& key) {
  return key.substr(key.find('/') + 1);
}

std::string summary_of(const Account& incident) {
  const auto span = [](int64_t ms) { return span_text(std::chrono::milliseconds(ms)); };
  const std::string story = kCauseWords.at(static_cast<size_t>(incident.cause)).story;
  std::string out = story.ends_with(' ') ? story + incident.name : incident.name + story;
  std::vector<std::string> over;
  std::vector<std::string> lasting;
  std::set<std::string> hosts;
  int64_t longest = 0;
  int64_t shortest = INT64_MAX;
  int64_t lost = 0;
  bool at_least = false;
  for (const auto& [key, outage] : incident.outages) {
    if (outage.down_ms == 0) continue;
    (outage.down_ms ? over : lasting).push_back(outage_name(key));
    if (outage.down_ms) hosts.insert(outage.ran_on);
    longest = std::max(longest, outage.down_ms.value_or(0));
    shortest = std::min(shortest, outage.down_ms.value_or(INT64_MAX));
    at_least = at_least || (outage.down_ms && outage.at_least);
    lost = std::max(lost, outage.lost_ms.value_or(0));
  }
  const auto subject = [](const std::vector<std::string>& names, const char* one,
                          const char* more) {
    if (names.size() == 1) return names[0] + one;
    return names[0] + " and " +
           (names.size() == 2 ? names[1] : std::to_string(names.size() - 1) + " others") + more;
  };
  if (!over.empty()) {
    out += "; " + subject(over, " was down for ", " were down for ");
    out += at_least ? span(shortest) + " or longer"
                    : (over.size() > 1 ? "up to " : "") + span(longest);
    if (hosts.size() == 1 && !hosts.begin()->empty()) out += " and came back on " + *hosts.begin();
    if (lost != 0) out += ", and up to " + span(lost) + " of writes may be lost";
  }
  if (!lasting.empty()) out += "; " + subject(lasting, " is still down", " are still down");
  return out + ".";
}

}  // namespace

std::vector<Account> incidents_of(const std::vector<Account>& accounts) {
  const std::vector<Account> claimed = merged(accounts);
  std::vector<Account> credible;
  for (const Account& one : accounts)
    if (!is_mistaken(one, accounts, claimed)) credible.push_back(one);
  std::vector<Account> out = merged(std::move(credible));
  std::ranges::sort(out, {},
                    [](const Account& one) { return std::tie(one.began, one.host, one.episode); });
  join_starts(out);
  std::ranges::reverse(out);
  return out;
}

std::string history_json(const std::vector<Account>& incidents, int64_t now) {
  JsonList out;
  for (const Account& one : with_handovers(incidents)) {
    if (one.ended().value_or(now) < now - kKeptMs) continue;
    Json outages = Json::array();
    for (const auto& [key, outage] : one.outages)
      if (outage.down_ms != 0)
        outages.push_back({{"name", outage_name(key)},
                           {"began_ms", outage.began},
                           {"down_ms", json_fields::write(outage.down_ms)},
                           {"at_least", outage.at_least},
                           {"ran_on", outage.ran_on},
                           {"lost_ms", json_fields::write(outage.lost_ms)}});
    out.add({{"id", one.host.docker_id() + "-" + std::to_string(one.episode) + "-" +
                        std::to_string(one.began)},
             {"began_ms", one.began},
             {"ended_ms", json_fields::write(one.ended())},
             {"host", one.cause == Cause::kAllDown ? "" : one.name},
             {"cause", kCauseWords.at(static_cast<size_t>(one.cause)).code},
             {"planned", one.planned()},
             {"summary", summary_of(one)},
             {"outages", std::move(outages)}});
  }
  return out.finish();
}

}  // namespace kith::history
