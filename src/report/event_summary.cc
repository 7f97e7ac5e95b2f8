#include "report/event_summary.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "state/subject.h"

namespace kith {
namespace {

/// `%` stands for the name, `@` for the host, and `#` for the data.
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
    {"cluster", "kept", "@ no longer uses its copy of #, and keeps it"},
    {"service", "create", "", "the protection of %'s projects was set up"},
    {"service", "update", "", "%'s projects or their settings have changed"},
    {"service", "remove", "", "%'s projects are no longer protected"},
    {"task", "move", "", "@ takes over %'s projects"},
    {"task", "starting", "% is starting on @", "@ prepares to run %'s projects"},
    {"task", "running", "% is running on @", "@ is in charge of %'s projects now"},
    {"task", "complete", "% has finished on @", "%'s projects have stopped on @"},
    {"task", "shutdown", "% has stopped on @", "%'s projects have stopped on @"},
});

/// By Swarm's name for the state of an update.
constexpr auto kUpdateWords = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"updating", " is being updated"},
    {"paused", "'s update has failed, and is paused"},
    {"completed", "'s update has finished"},
    {"rollback_started", " is being rolled back"},
    {"rollback_paused", "'s rollback has failed, and is paused"},
    {"rollback_completed", " has been rolled back"},
});

/// The configs and secrets in which kith keeps its own records, by the start of their names.
constexpr auto kOwnRecords = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"kith-project-", "a project's protection settings"},
    {"kith-drill-", "a drill's record"},
    {"kith-files-", "a project's files"},
    {"kith-alert-", "an alert receiver's settings"},
    {"kith-snapshots-", "the snapshot settings"},
});

}  // namespace

std::string event_summary(const ClusterEvent& event) {
  if (event.attributes.contains("shut_down"))
    return event.name + (event.action == "dead" ? " was shut down" : " is shutting down");
  if (event.type == "config" || event.type == "secret")
    for (const auto& [prefix, what] : kOwnRecords)
      if (event.name.starts_with(prefix))
        return std::string("kith has ") + (event.action == "remove" ? "removed" : "stored") +
               " a version of " + std::string(what);
  const auto* const row = std::ranges::find_if(kEventWords, [&](const EventWords& one) {
    return one.type == event.type && one.action == event.action;
  });
  if (row == kEventWords.end()) return event.text;
  const auto attribute = [&](const std::string& key) {
    return event.attributes.contains(key) ? event.attributes.at(key) : std::string();
  };
  const Subject subject =
      event.type == "node" ? Subject{Subject::Kind::kService, event.name} : Subject::of(event.name);
  for (const auto& [state, words] : kUpdateWords)
    if (!subject.is_host() && attribute("updatestate.new") == state)
      return subject.name + std::string(words);
  std::string out;
  for (const char letter : subject.is_host() ? row->of_host : row->words)
    out += letter == '%'   ? subject.name
           : letter == '@' ? attribute("node")
           : letter == '#' ? attribute("data")
                           : std::string(1, letter);
  if (out.empty()) return event.text;
  // A task that starts again still has the error of its last run.
  if (event.action == "starting" || event.action == "running") return out;
  if (const std::string error = attribute("error"); !error.empty()) out += ": " + error;
  if (const std::string retry = attribute("retry"); !retry.empty()) out += ", " + retry;
  return out;
}

}  // namespace kith
