#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "placement/view.h"

namespace kith {

/// One of Docker's placement constraints, by swarmkit's rules: keys and values compare without
/// letter case, label names with it; an absent label has the value "".
struct Constraint {
  enum class Key : uint8_t {
    kNodeId,
    kHostname,
    kAddress,
    kRole,
    kOs,
    kArchitecture,
    kNodeLabel,
    kEngineLabel,
  };
  std::string expression;  ///< as written
  Key key = Key::kNodeId;
  std::string label;  ///< for the two label keys
  bool equal = true;  ///< `==`; else `!=`
  std::string value;
};

constexpr size_t kMaxConstraints = 256;  ///< of one service

/// `node.labels.disk == ssd`, `node.hostname!=a`; spaces around the operator are optional.
/// kInvalid names the expression and what is wrong with it.
[[nodiscard]] Result<Constraint> parse_constraint(std::string_view expression);
/// All of them or the first error; kTooLarge over kMaxConstraints.
[[nodiscard]] Result<std::vector<Constraint>> parse_constraints(
    const std::vector<std::string>& expressions);

/// As Docker's API shows it.
[[nodiscard]] std::string_view role_word(const NodeView& node);
/// In a cluster in which some node has kSwarmRoleLabel.
[[nodiscard]] NodeRole labelled_role(const NodeView& node);
/// For NodeView::name_taken. A host takes no name from itself, or from its reinstall.
[[nodiscard]] bool takes_name(const NodeView& other, const NodeView& node);

/// `node.id` takes the id as Docker's clients see it, or the key in hexadecimal; `node.ip` takes an
/// address or a subnet; `node.platform.arch` knows amd64 as x86_64 and arm64 as aarch64.
/// Without roles, every node is manager and worker at once: a constraint on either role, `==` or
/// `!=`, holds. An imported node also answers to the ID and the host name that it had under Swarm.
[[nodiscard]] bool matches(const Constraint& constraint, const NodeView& node);
/// The first that `node` does not meet, as written. One that cannot be read counts as met.
[[nodiscard]] std::optional<std::string> first_unmet(const std::vector<std::string>& expressions,
                                                     const NodeView& node);

/// "the node label db=true with `docker node update --label-add db=true h1`", with a command for
/// each of the first few `nodes` that lack only labels. Empty if there is none, or one lacks
/// nothing.
[[nodiscard]] std::string missing_labels(const std::vector<std::string>& expressions,
                                         std::vector<const NodeView*> nodes);

/// The node is of one of these platforms, as far as both say; any node, if there are none.
[[nodiscard]] bool fits_platform(const std::vector<Platform>& platforms, const NodeView& node);

/// Why `fits_networks` is false, with the fixes.
[[nodiscard]] std::string why_not_encrypted(OverlayUse use, const NodeView& node);
/// False if the node would have to encrypt such a service's traffic, and cannot.
[[nodiscard]] bool fits_networks(OverlayUse use, const NodeView& node);

/// A descriptor of a spread preference (`node.labels.zone`, `engine.labels.rack`) on a node: the
/// label's value, "" if absent. Other descriptors put all nodes in one group.
[[nodiscard]] std::string spread_value(std::string_view descriptor, const NodeView& node);

}  // namespace kith
