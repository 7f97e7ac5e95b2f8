#pragma once

// Where each part of a unit is, and which hosts could take it over: docs/design/in-place.md.

#include <functional>
#include <optional>

#include "failover/storage_hosts.h"

namespace kith {

/// The host's record of the item, if it claims to have the primary copy.
using ClaimOf = std::function<const PublishedCopy*(uint32_t host, const StorageItem&)>;

/// For a set with fates whose anchor has that primary, if any. Fills `fates`, `elsewhere` and
/// `pending`, and takes what is left on other hosts out of `items`. The primary becomes the
/// contender if another host's claim outranks data that it serves.
void find_fates(const StorageHosts& hosts, std::optional<uint32_t> primary, const ClaimOf& claim_of,
                CopySet& set);

/// The lead of `whole`, and the parts that the host takes over without their primary's help.
/// `chosen`: by a user, who accepts copies that are as old as the anchor's.
[[nodiscard]] std::vector<StorageItem> inherited_items(const StorageHosts& hosts, uint32_t heir,
                                                       bool chosen, const CopySet& set,
                                                       const std::vector<StorageItem>& whole);

// A project's entry in CopiesDoc::unfit is a refusal or kNoVerdict. It has none once it is
// accepted.
constexpr const char* kNoVerdict = "";
constexpr const char* kProjectUnfit = "project_unfit";
/// The project's rounds wait for an image. That refuses a move, which needs the last writes. It is
/// no fate, because a failover takes the copy from before that image, as of any project that lags.
constexpr const char* kImageRefusal = "image_unavailable";
/// `[port_taken] TEXT`
[[nodiscard]] std::string refusal_entry(std::string_view code, const std::string& text);
/// Of such an entry.
[[nodiscard]] std::string refusal_text(const std::string& entry);

/// Why the part, as it is now, could not run on that host, whatever its copy there is like. Empty
/// if it could.
[[nodiscard]] std::string unfit_on(const HostUnit& unit, const PartFate& part,
                                   const CopiesDoc* theirs);
/// The code of the Objection to those projects, if they could not.
[[nodiscard]] std::string unfit_code(const HostUnit& unit, const std::set<std::string>& projects,
                                     const CopiesDoc& theirs);
/// Whether that host has yet to say if it could run the part. A failover then tries it all the
/// same, since the part would otherwise run nowhere. Nothing else counts on it.
[[nodiscard]] bool awaits_verdict(const HostUnit& unit, const PartFate& part,
                                  const CopiesDoc* theirs);
/// The same for any part that a user's move to that host would take.
[[nodiscard]] bool awaits_verdict(const CopySet& set, const CopiesDoc* theirs);
/// `unfit_on` for the first part that a user's move to that host would stop for good, apart from
/// those that the user `leaves`.
[[nodiscard]] std::string unfit_part(const CopySet& set, const CopiesDoc* theirs,
                                     const std::set<std::string>& leaves = {});
/// The projects of all such parts. Empty if no other project would run on that host.
[[nodiscard]] std::set<std::string> projects_to_leave(const CopySet& set, const CopiesDoc& theirs);
/// Whether the part has users, and all of them are among these.
[[nodiscard]] bool is_among(const PartFate& part, const std::set<std::string>& projects);
/// Whether the move that is under way goes on without the part: it is held, or its user leaves it.
[[nodiscard]] bool stays_in_move(const CopySet& set, const PartFate& part);

/// A part that is left or held, and that the project does not start without. Null if there is none.
[[nodiscard]] const PartFate* awaited_by(const CopySet& set, const std::string& reader);

/// Whether any project that is meant to run would do so on that standby after a failover.
[[nodiscard]] bool would_run_a_project(const CopySet& set, const NodeId& standby);

/// Whether the set has fates, and its home has that name. A reinstall changes a host's ID.
[[nodiscard]] bool is_home_of(const CopySet& set, const std::string& name);

/// The items whose copies stay at their own paths on that host. The programs of the home, and of
/// the host that the files came from, go on using what containers only read.
[[nodiscard]] std::vector<StorageItem> at_own_path(const CopySet& set, const NodeId& node,
                                                   const std::string& name);

}  // namespace kith
