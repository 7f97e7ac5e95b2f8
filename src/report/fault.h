#pragma once

// What is wrong. Each part of kith reports its symptoms, and api/health/faults.h groups them.

#include <string>
#include <vector>

#include "base/instant.h"
#include "report/symptom.h"

namespace kith {

/// One cause, with all of its consequences.
struct Fault {
  /// The same on every host, for as long as the cause lasts: `host/nas`, `service/web`,
  /// `snapshot_failed/blog`. That of a local fault ends with `@` and the name of its host.
  std::string key;
  /// It can change under one key: `host_down`, then `standby_incomplete` once the host is back.
  std::string code;
  std::string title;                       ///< one sentence
  std::vector<Symptom> symptoms = {};      ///< the first may be what the title says
  std::string host = {};                   ///< the name of the host that is the cause, if any
  std::vector<std::string> services = {};  ///< that are down or degraded by it
  std::vector<std::string> projects = {};  ///< that are harmed or have lost their protection
  bool local = false;                      ///< only this host can know that it lasts or has ended
  Urgency urgency = Urgency::kLasting;
  /// The keys that its symptoms would have without this cause. Those faults have not ended.
  std::vector<std::string> absorbed = {};
  bool outage = false;  ///< a service or a project is down or degraded by it
  /// Not zero for planned work, such as a reboot or a move: it is no fault for that long.
  Duration planned = {};
  std::vector<std::string> down = {};  ///< of `services` and `projects`: not just degraded
};

}  // namespace kith
