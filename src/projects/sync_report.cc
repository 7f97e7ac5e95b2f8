#include "projects/sync_report.h"

#include <algorithm>
#include <ranges>

#include "base/listed.h"
#include "failover/copy_sets.h"
#include "state/copies.h"

namespace kith {
namespace {

/// What a user does to turn it on or off.
std::string sync_switch(const CopySet& set, const std::string& project, bool on) {
  if (set.policy.unit)
    return std::string("run `kith protect ") + (on ? "--sync" : "--no-sync") + " -p " + project +
           "` on its home";
  if (!set.policy.project.empty())
    return on ? "run `kith protect --sync` in its folder"
              : "run `kith protect --no-sync` in its folder";
  return std::string("give its service the label io.kith.volume-sync=") + (on ? "true" : "false");
}

/// Follows "asynchronous". Its command is for `project`.
std::string async_reason(const CopySet& set, const PublishedSync& state, const std::string& host,
                         const std::string& project) {
  const std::string anyway = ". To make replies wait anyway, " + sync_switch(set, project, true);
  switch (state.cause) {
    case AsyncCause::kOff:
      return " by choice";
    case AsyncCause::kStarting:
      return ", because containers or kith have just started or stopped";
    case AsyncCause::kNoCurrentCopy:
      return state.detail.empty() ? ", because it has no standby"
                                  : ", because the copy on " + state.detail + " is not current";
    case AsyncCause::kSlowRounds:
      return ", because copying is too slow for replies to wait for it. kith keeps trying. If "
             "that lasts, check the standby's disk and network";
    case AsyncCause::kDistant:
      return ", because " + state.detail + " is over " +
             std::to_string(kNearStandby / std::chrono::milliseconds(1)) + " ms away" + anyway;
    case AsyncCause::kSdCard:
      return ", to spare the SD card of " + state.detail + anyway;
    case AsyncCause::kTooMany:
      return ", because " + host + " has too many synchronous projects. For one that needs it " +
             "less, " + sync_switch(set, project, false);
    case AsyncCause::kUnsupported:
    case AsyncCause::kNone:
      break;
  }
  return " on " + host + (state.detail.empty() ? "" : ": " + state.detail);
}

/// The others are the owner's choice, end by themselves, or have a warning of their own.
bool owner_can_fix(AsyncCause cause) {
  using enum AsyncCause;
  return cause != kNone && cause != kOff && cause != kStarting && cause != kNoCurrentCopy;
}

}  // namespace

void report_sync(const CopySet& set, const CopiesDoc& primary,
                 const std::map<std::string, std::vector<StorageItem>>& projects,
                 StatusReport& report) {
  // The reason with the command for the first project, and all projects that have it.
  std::map<std::string, std::pair<std::string, std::vector<std::string>>> by_reason;
  std::vector<std::string> waiting;
  for (const auto& [project, items] : projects) {
    const auto state = std::ranges::find_first_of(primary.sync, items, {}, &PublishedSync::item);
    if (state == primary.sync.end()) continue;
    SyncEntry& entry = report.sync.emplace_back(SyncEntry{project, set.name(), *state});
    if (entry.synchronous()) {
      if (state->mostly_waits) waiting.push_back(project);
      continue;
    }
    const std::string reason = async_reason(set, *state, primary.name, project);
    entry.text = "Asynchronous" + reason;
    if (!owner_can_fix(state->cause)) continue;
    auto& [first, names] = by_reason[async_reason(set, *state, primary.name, {})];
    if (names.empty()) first = reason;
    names.push_back(project);
  }
  for (const auto& [reason, names] : by_reason | std::views::values)
    report.notes.push_back(listed(names) + (names.size() == 1 ? " is" : " are") + " asynchronous" +
                           reason);
  if (!waiting.empty())
    report.notes.push_back("the clients of " + listed(waiting) +
                           " wait for the standby most of the time. Put a client that commits "
                           "often into the same project as its database. Or, if a failover may "
                           "lose the last commits, " +
                           sync_switch(set, waiting.front(), false));
}

}  // namespace kith
