#pragma once

// What a project needs of its hosts beside a current copy. The dry run of `kith protect`, status,
// the alerts and the drill all ask here: docs/design/projects.md.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/protection.h"
#include "state/records.h"
#include "state/storage.h"

namespace kith {

/// One reason why a project is not protected.
struct Objection {
  std::string code;  ///< a Reason's name, or one of docs/reference/http-api.md
  std::string text;  ///< with its fix
  bool passing = false;
  std::string host = {};  ///< the name of the host at fault, if known
  /// Of a protected host: the project that this is about, if that waits for its owner.
  std::string stuck = {};
};
using Objections = std::vector<Objection>;

struct ProjectNeeds {
  std::string name;
  std::vector<ServiceSpec> specs = {};
  std::set<std::string> companions = {};  ///< its own services, and those that fail over with it
  std::map<std::string, Ipv4Prefix> overlays = {};  ///< subnets, by the name of their network
  std::vector<StorageItem> copied = {};
  bool planned = false;  ///< kith does not run it yet, and will replace Compose's containers
};

struct CheckedHost {
  std::string name;
  const StorageAnswer& answer;  ///< with its containers and HostFacts
  std::vector<HostRoute> routes = {};
};

constexpr const char* kNetworkMissing = "network_missing";
/// What would break on the primary, or in a takeover by the standby.
[[nodiscard]] Objections check_takeover(const ProjectNeeds& needs, const CheckedHost& primary,
                                        const CheckedHost& standby);
/// The containers that keep a host from putting a copy into place. For the primary, they matter
/// when the project is to come back.
[[nodiscard]] Objections check_data_users(const ProjectNeeds& needs, const CheckedHost& host);

constexpr const char* kHostUnconfirmed = "host_unconfirmed";
constexpr Duration kEvidenceLasts = std::chrono::seconds(25);
/// `awaited_since`: the first question that the host has left unanswered, or kNever.
[[nodiscard]] Objections check_silence(const std::string& host, Instant answered,
                                       Instant awaited_since, Instant now);
/// By the lag itself, which can be known before the primary has published that the standby lags.
[[nodiscard]] Objections check_lag(const std::string& standby, Duration lag, Duration interval);
[[nodiscard]] Objections check_services_exist(const std::string& project, const Protection& setting,
                                              const std::set<std::string>& existing);

/// The host where the project was protected, if it runs on another; else empty.
[[nodiscard]] std::string deserted_home(const Protection& setting, const std::string& primary,
                                        const std::vector<std::string>& standbys);
[[nodiscard]] std::string away_warning(const std::string& project, const std::string& primary,
                                       const std::string& home);

}  // namespace kith
