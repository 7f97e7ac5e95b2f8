#pragma once

#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "agent/config.h"
#include "base/instant.h"
#include "gossip/key_ring.h"

namespace kith::setup {

constexpr std::string_view kInvitationPrefix = "kith1-";
constexpr std::string_view kSingleUsePrefix = "kith2-";
constexpr std::string_view kForWitnessPrefix = "kith3-";
constexpr size_t kMaxInvitation = 16 * 1024;
constexpr size_t kMaxIssuerAddresses = 4;
/// Ends an error about an invitation.
constexpr const char* kGetAnother = "; run `kith invite` on a host of the cluster for a new one";

/// Holds no cluster key: the issuer gives a `kith1-` invitation for the token, once.
struct SingleUse {
  ClusterKey token;
  NodeId issuer;
  WallTime expires;                 ///< only for messages; the issuer's own timer decides
  std::vector<Endpoint> addresses;  ///< of the issuer. The last has the cluster's gossip port.
  std::string cluster;
  bool for_witness = false;  ///< `token` is a `witness_token`
  bool operator==(const SingleUse&) const = default;
};
using Invitation = std::variant<Config, SingleUse>;

/// A configuration file with the settings that `kith install` decides, where they are not defaults.
[[nodiscard]] std::string config_text(const Config& config);

/// One line with the key, `join` and the settings that all hosts share: docs/design/formats.md.
[[nodiscard]] std::string write_invitation(const Config& config);
[[nodiscard]] std::string write_invitation(const SingleUse& invitation);
/// `prefix`, then `payload` and its checksum in base64.
[[nodiscard]] std::string invitation_line(std::string_view prefix, const std::string& payload);
/// Ignores blanks and line breaks, which terminals add. No error repeats the text.
[[nodiscard]] Result<Invitation> read_invitation(std::string_view text);

}  // namespace kith::setup
