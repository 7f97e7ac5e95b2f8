#include "alerts/delivery/sync_alert.h"

#include <algorithm>
#include <map>

#include "base/listed.h"

namespace kith {
namespace {

constexpr const char* kStaysAsynchronous = "stays_asynchronous";

bool explains_missing_copy(const Fault& fault, const SyncEntry& entry) {
  const std::string service = entry.slot.substr(0, entry.slot.rfind('.'));
  const std::string& standby = entry.state.detail;
  return (!standby.empty() && fault.host == standby) ||
         std::ranges::count(fault.projects, entry.project) != 0 ||
         std::ranges::count(fault.symptoms, service, &Symptom::service) != 0;
}

}  // namespace

void add_sync_faults(std::span<const SyncEntry> entries, WallTime now, std::vector<Fault>& faults) {
  const int64_t before = now.ms - kLongAsynchronous / std::chrono::milliseconds(1);
  std::map<std::string, Fault> added;
  for (const SyncEntry& entry : entries) {
    const WallTime since = entry.state.lacking_since;
    if (since == WallTime{} || since.ms > before) continue;
    const std::string key = kStaysAsynchronous + ("/" + entry.slot);
    const auto cause = std::ranges::find_if(faults, [&](const Fault& one) {
      return entry.state.cause == AsyncCause::kNoCurrentCopy && explains_missing_copy(one, entry);
    });
    if (cause != faults.end()) {
      cause->absorbed.push_back(key);
      continue;
    }
    Fault& fault = added.try_emplace(key, Fault{key, kStaysAsynchronous, {}}).first->second;
    fault.projects.push_back(entry.project);
    const std::string text = entry.synchronous()
                                 ? "It keeps falling back. Check the standby's disk and network"
                                 : entry.text;
    if (std::ranges::count(fault.symptoms, text, &Symptom::text) == 0)
      fault.symptoms.push_back({.code = kStaysAsynchronous,
                                .subject = entry.project,
                                .text = text,
                                .project = entry.project});
  }
  for (auto& [key, fault] : added) {
    fault.title = listed(fault.projects) + (fault.projects.size() == 1 ? " has" : " have") +
                  " been asynchronous for most of the last hour, so a failover can lose the last "
                  "commits";
    faults.push_back(std::move(fault));
  }
}

}  // namespace kith
