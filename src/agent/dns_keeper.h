#pragma once

// `kith dns-keeper` answers the containers' DNS queries while no agent does, from the last agent's
// zone: docs/design/overlay.md, "DNS".

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "io/handover.h"
#include "io/readable.h"
#include "io/timer.h"
#include "overlay/dns/dns_zone.h"

namespace kith {

constexpr const char* kDnsKeeperCommand = "dns-keeper";

/// The keeper's `main`.
int run_dns_keeper(const std::string& data_dir);

/// The agent's side. The keeper outlives this object.
class DnsKeeperLink {
 public:
  /// What the keeper needs besides the zone.
  struct Serving {
    std::vector<int> sockets;  ///< none: no keeper is wanted
    std::vector<std::string> upstream;
    bool operator==(const Serving&) const = default;
  };

  /// `zone` must outlive it. `path`: where keepers wait for the next agent.
  DnsKeeperLink(Loop& loop, const DnsZone& zone, const std::string& path, std::string data_dir,
                std::function<Serving()> serving);

  /// The sockets of the last agent's keeper, which answers until this agent has its own.
  [[nodiscard]] std::vector<BoundSocket> take_over();
  /// After each wake-up, once the agent answers queries itself.
  void refresh();
  /// Ends the keeper.
  void dismiss();
  /// Why there is no keeper although one is wanted; otherwise empty.
  [[nodiscard]] const std::string& fault() const { return fault_; }

 private:
  void update();
  [[nodiscard]] Status start();
  [[nodiscard]] Status send_zone(Serving serving) const;
  void dismiss_previous();
  void lost(std::string why);

  Loop& loop_;
  const DnsZone& zone_;
  std::string folder_;
  std::string name_;
  std::string data_dir_;
  std::function<Serving()> serving_;
  std::optional<std::pair<uint64_t, Serving>> sent_;  ///< with the zone's changes
  BoundSocket previous_;
  pid_t keeper_ = 0;
  BoundSocket link_;
  std::optional<Readable> watch_;
  Timer pause_;
  std::string fault_;
};

}  // namespace kith
