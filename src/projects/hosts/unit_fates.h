#pragma once

// What the fate of one part of a protected host means for its owner: docs/design/in-place.md.

#include <optional>
#include <string>
#include <string_view>

#include "projects/protection.h"
#include "state/copy_standing.h"

namespace kith {

constexpr const char* kFirstCopyObjection = "first_copy";
constexpr const char* kProjectLeft = "project_left";
constexpr const char* kProjectHeld = "project_held";
/// Only the primary knows it.
constexpr const char* kCopySlowed = "copy_slowed";

/// `protected`, `first_copy`, `too_old`, `unfit`, `held`, `left`
[[nodiscard]] std::string_view to_string(PartFate::State state);

/// An empty one if the host has published none.
[[nodiscard]] const CopiesDoc& copies_on(const ClusterView& view, const NodeId& host);

/// The host was removed, or another machine has taken its name.
[[nodiscard]] bool is_gone(const ClusterView& view, const NodeId& host);

/// It points into its arguments.
class PartVerdict {
 public:
  /// `part`: one of `host.set->fates`. `name`: one of its projects, or else its files.
  PartVerdict(const Project& host, const PartFate& part, std::string name, const ClusterView& view);

  /// Why it runs nowhere, with a command for each choice. Nothing unless it is left or held.
  [[nodiscard]] std::optional<Objection> outage() const;
  /// Why a failover would leave it, or lose more of it than usual. What concerns a standby as a
  /// whole is left to the host's verdict.
  [[nodiscard]] Objections risks() const;
  /// Of the standby's copy; of the primary's own if it is left. Known on the hosts that have it,
  /// and on all during a backlog.
  [[nodiscard]] std::optional<Duration> lag() const;
  [[nodiscard]] Backlog backlog() const;
  /// Known on the primary. Nothing while a fault holds the copy up, unless `stalled_too`.
  [[nodiscard]] std::optional<ProjectStatus::FirstCopy> copying(bool stalled_too = false) const;

 private:
  [[nodiscard]] Objection left() const;
  [[nodiscard]] Objection held() const;
  [[nodiscard]] Objections troubles(const NodeId& standby) const;
  [[nodiscard]] Objections risks_on(const NodeId& standby) const;
  [[nodiscard]] CopyStanding standing_on(const NodeId& node,
                                         const std::vector<StorageItem>& items) const;
  [[nodiscard]] std::vector<const CopyLink*> links_to(const NodeId& standby) const;
  [[nodiscard]] bool could_start_on_copy(const NodeId& node) const;
  [[nodiscard]] std::string other_copy() const;
  [[nodiscard]] std::string move_command(const NodeId& to, bool as_home = false) const;
  [[nodiscard]] std::string skip_command() const;

  const Project& host_;
  const CopySet& set_;
  const PartFate& part_;
  const std::string name_;
  const ClusterView& view_;
  const std::string primary_;
};

}  // namespace kith
