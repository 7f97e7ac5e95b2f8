#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "io/http_client.h"
#include "io/timer.h"
#include "overlay/plan/floating.h"
#include "overlay/plan/host_events.h"
#include "state/network_doc.h"

namespace kith {

/// Creates the cluster's macvlan and ipvlan networks in this host's Docker, and removes those that
/// the cluster no longer has. A network of the same name that someone else created is used as it
/// is, unless it is Swarm's. Beside Swarm, which may bring any name, kith's gets a suffix.
class LanNetworks {
 public:
  static constexpr Duration kCheckEvery = std::chrono::seconds(5);

  using OnNames = std::function<void(const SuffixedLans&)>;

  LanNetworks(Loop& loop, std::string socket, OnNames on_names);

  void want(std::vector<LanNetwork> networks);
  void engine_up(const std::string& api_version);
  /// Docker's reason for each network that this host does not have, by name.
  [[nodiscard]] const std::map<std::string, std::string>& refused() const { return refused_; }
  [[nodiscard]] bool busy() const { return busy_; }

 private:
  struct Change {
    std::string name;
    HttpRequest request;
  };

  [[nodiscard]] HttpRequest request(const char* method, const std::string& path,
                                    std::string body) const;
  void list();
  void compare(const std::string& listed);
  void next_change();

  OnNames on_names_;
  std::set<std::string> suffixed_;
  HttpClient client_;
  Timer timer_;
  HttpCall call_;
  std::optional<std::string> prefix_;  ///< none until the engine is up
  std::optional<std::vector<LanNetwork>> wanted_;
  std::deque<Change> changes_;
  std::map<std::string, std::string> refused_;
  /// The config-only network of each one that has no label to recognise it by. If such a network is
  /// removed from the cluster while the agent is down, it stays in Docker.
  std::map<std::string, std::string> made_from_;
  bool busy_ = false;
  bool changed_ = false;  ///< something was sent since the last list
};

/// The body of POST /networks/create.
[[nodiscard]] std::string lan_create_body(const NetworkDoc& network, bool suffixed = false);

}  // namespace kith
