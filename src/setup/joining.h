#pragma once

// From an invitation to a configuration, for `kith install` and `kith init`.

#include <functional>
#include <optional>
#include <string>

#include "cli/setup_hooks.h"
#include "setup/invitation.h"

namespace kith::setup {

constexpr const char* kEarlierConfig = "/etc/kith/kith.yaml.earlier";

struct Invited {
  Config shared;  ///< what all hosts of the cluster have in common
  bool used_up = false;
  /// For what goes wrong from now on.
  [[nodiscard]] Error explain(Error error) const;
};
/// Reads the invitation of `--join`. A witness redeems it only when its agent starts. Before a
/// single-use one is used up, `rehearse` must accept a stand-in for `Invited::shared`, whose key is
/// not the cluster's.
[[nodiscard]] Result<Invited> accept_invitation(
    const InstallOptions& options, const std::function<Status(const Config&)>& rehearse);

/// The first line of a configuration file.
[[nodiscard]] std::string privacy_comment(const Config& config);
/// `shared`, with this host's own settings.
[[nodiscard]] Result<Config> with_options(Config shared, const InstallOptions& options);
/// `own`: the address from which this host reaches the cluster.
void follow_address_family(const std::string& own, Config& config);

/// Moves the identity and state of a host whose agent is stopped to the folder `reason`-ID in
/// `data_dir`, which this returns. After a failure it can be repeated.
[[nodiscard]] Result<std::string> retire_identity(const std::string& data_dir,
                                                  const std::string& reason);

/// `text`, a valid configuration, with the cluster's name, key and `join` of `shared`. With
/// `all_shared` it gets its other shared settings too. Its comments are lost.
[[nodiscard]] Result<std::string> rejoined_config(const std::string& text, const Config& shared,
                                                  bool all_shared);

}  // namespace kith::setup
