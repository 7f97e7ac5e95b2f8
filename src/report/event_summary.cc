#include "report/event_summary.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "state/subject.h"

namespace kith {
namespace {

/// `%` stands for the name, and `@` for the host.
struct EventWords {
  std::string_view type;
  std::string_view action;
  std::string_view words;            ///< empty: the event's text
  std::string_view of_host = words;  ///< if the subject is a protected host
};

constexpr auto kEventWords = std::to_array<EventWords>({
    {"node", "join", "% is in the cluster"},
    {"node", "return", "% is back"},
    {"node", "restart", "kith has restarted on %"},
    {"node", "suspect", "% does not answer"},
    {"node", "alive", "% answers again"},
    {"node", "dead", "% is down or unreachable"},
    {"node", "left", "% has left the cluster"},
    {"node", "update", "the labels or the availability of % have changed"},
    {"node", "remove", "% was removed from the cluster"},
    {"service", "create", "", "the protection of %'s projects was set up"},
    {"service", "update", "", "kith has noted a change in %'s projects"},
    {"service", "remove", "", "%'s projects are no longer protected"},
    {"task", "starting", "% is starting on @", "@ prepares to run %'s projects"},
    {"task", "running", "% is running on @", "@ is in charge of %'s projects now"},
    {"task", "complete", "% has finished on @", "%'s projects have stopped on @"},
    {"task", "shutdown", "% has stopped on @", "%'s projects have stopped on @"},
});

}  // namespace

std::string event_summary(const ClusterEvent& event) {
  if (event.attributes.contains("shut_down"))
    return event.name + (event.action == "dead" ? " was shut down" : " is shutting down");
  const auto* const row = std::ranges::find_if(kEventWords, [&](const EventWords& one) {
    return one.type == event.type && one.action == event.action;
  });
  if (row == kEventWords.end()) return event.text;
  const auto attribute = [&](const std::string& key) {
    return event.attributes.contains(key) ? event.attributes.at(key) : std::string();
  };
  const Subject subject =
      event.type == "node" ? Subject{Subject::Kind::kService, event.name} : Subject::of(event.name);
  std::string out;
  for (const char letter : subject.is_host() ? row->of_host : row->words)
    out += letter == '%'   ? subject.name
           : letter == '@' ? attribute("node")
                           : std::string(1, letter);
  if (out.empty()) return event.text;
  if (const std::string error = attribute("error"); !error.empty()) out += ": " + error;
  if (const std::string retry = attribute("retry"); !retry.empty()) out += ", " + retry;
  return out;
}

}  // namespace kith
