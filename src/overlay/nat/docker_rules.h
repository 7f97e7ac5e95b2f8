#pragma once

namespace kith {

/// Follows a finding that Docker's rules are missing.
constexpr const char* kDockerRulesFix =
    "run `systemctl restart docker`, which restarts this host's containers. To prevent it, keep "
    "the firewall from flushing all rules, as `flush ruleset` in /etc/nftables.conf does";

/// Whether the rules that Docker writes at its start are gone, whichever firewall backend it uses.
/// Only Docker can restore them. False if that cannot be found out.
[[nodiscard]] bool docker_rules_missing();

}  // namespace kith
