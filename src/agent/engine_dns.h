#pragma once

#include <string>
#include <vector>

namespace kith {

/// The `dns` setting of the Docker daemon that serves `socket`, from its command line or its
/// daemon.json. Docker's API does not tell it. Empty if there is none.
[[nodiscard]] std::vector<std::string> engine_dns_servers(const std::string& socket);

/// The same for a daemon with these arguments.
[[nodiscard]] std::vector<std::string> dns_servers_of(const std::vector<std::string>& arguments);

/// Whether that daemon is known to write firewall rules: it is dockerd, without `iptables: false`.
[[nodiscard]] bool engine_writes_firewall(const std::string& socket);

}  // namespace kith
