#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "api/error.h"
#include "api/filters.h"
#include "cluster/cluster.h"
#include "engine/api_version.h"

namespace kith {

/// An overlay network in Docker's JSON; `whole`: as inspected.
[[nodiscard]] std::string network_json(const NetworkEntry& network, bool whole);
/// The engine's list without what stands behind overlay networks, and those in its place. Nothing:
/// `engine` is no list.
[[nodiscard]] std::optional<std::string> merged_networks(std::string_view engine,
                                                         const std::vector<NetworkEntry>& networks);
[[nodiscard]] std::vector<NetworkEntry> filter_networks(std::vector<NetworkEntry> networks,
                                                        const Filters& filters);

/// What a prune may remove, if nobody uses it. None for filters that a prune has not: the engine
/// refuses those.
[[nodiscard]] std::vector<NetworkEntry> prunable_networks(std::vector<NetworkEntry> networks,
                                                          const Filters& filters, WallTime now);
struct LocalNetwork {
  std::string id;
  std::string name;
};
/// The same choice among the engine's list of unused networks. Never one behind an overlay network.
[[nodiscard]] Answer<std::vector<LocalNetwork>> prunable_local_networks(std::string_view unused,
                                                                        const Filters& filters,
                                                                        WallTime now);
/// The engine's answer to a prune, with the names of those that the cluster removed.
[[nodiscard]] std::string with_pruned(std::string engine, const std::vector<std::string>& names);

/// Whether the body of a /networks/create asks for an overlay network.
[[nodiscard]] bool asks_for_overlay(std::string_view body);
/// A refusal is in Docker's words where it has any; what kith has not is refused by name.
[[nodiscard]] Answer<NewNetwork> parse_new_network(std::string_view body);

/// A spec with the ids of the overlay networks that it names; in `local` what may name a local one.
struct NamedNetworks {
  std::string spec_json;
  std::vector<std::string> local;
};
[[nodiscard]] NamedNetworks name_networks(std::string_view spec_json,
                                          const std::vector<NetworkEntry>& networks);
/// A spec that names the network `name` where it had `target`.
[[nodiscard]] std::string with_target(std::string_view spec_json, std::string_view target,
                                      const std::string& name);

/// The body of a container's create, with the engine's names of macvlan and ipvlan networks.
[[nodiscard]] std::string with_lan_names(std::string body,
                                         const std::vector<NetworkEntry>& networks);

/// The engine's list of containers, or one as inspected, with the cluster's ids of overlay
/// networks.
[[nodiscard]] std::string with_network_ids(std::string engine,
                                           const std::vector<NetworkEntry>& networks);
/// Filters of a list of containers, for the engine: it knows overlay networks by name alone.
/// Nothing: they ask for no network.
[[nodiscard]] std::optional<std::string> with_network_names(
    std::string_view filters, const std::vector<NetworkEntry>& networks);

/// The networks in the body of a /containers/create for which `abbreviates_network` holds.
[[nodiscard]] std::set<std::string> abbreviated_networks(std::string_view body,
                                                         const std::vector<NetworkEntry>& networks);
/// What the body of a /containers/create (or /networks/{id}/connect, with `connect_to`) asks for of
/// overlay networks; empty: nothing. 403 for one that is not attachable.
[[nodiscard]] Answer<std::vector<AttachWish>> wished_networks(
    std::string_view body, const std::vector<NetworkEntry>& networks,
    const NetworkEntry* connect_to = nullptr);
/// The same body for the engine: with its names, and what was given.
[[nodiscard]] std::string with_attachments(std::string_view body,
                                           const std::vector<NetworkEntry>& networks,
                                           const std::vector<Attachment>& attachments, bool connect,
                                           ApiVersion request);

/// Of the network that backs it on this host.
[[nodiscard]] std::string name_in_engine(const NetworkEntry& network);

}  // namespace kith
